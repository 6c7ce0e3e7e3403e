import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { concat } from '../../../../src/base/bytes.js'
import { utf8Decode, utf8Encode } from '../../../../src/base/utf8.js'
import { Reader } from '../../../../src/base/varint.js'
import type { Input, Request } from '../../../../src/consensus/contract.js'
import { DEFAULT_OPTIONS, type Message, pbft } from '../../../../src/consensus/pbft/index.js'
import { nodeSuite } from '../../../../src/crypto/node.js'
import { Decoder } from '../../../../src/diagnostics/incident/decoder.js'
import { Encoder } from '../../../../src/diagnostics/incident/encoder.js'
import {
  decodeFrames,
  FRAME,
  type Frame,
  type Header,
} from '../../../../src/diagnostics/incident/format.js'
import {
  describeReplay,
  openIncident,
  UnreadableError,
} from '../../../../src/diagnostics/incident/incident.js'
import { recordablePbft } from '../../../../src/diagnostics/incident/pbft.js'
import { Recorder } from '../../../../src/diagnostics/incident/recorder.js'
import { IncidentPlayer } from '../../../../src/sim/play/incident/player.js'
import { RecordedCluster } from './cluster.js'
import { fileOf } from './support.js'

const SEEDED = { seed: 1, numRuns: 40 }

function busyCluster(bytes: number, puts: number): RecordedCluster {
  const cluster = new RecordedCluster(bytes)
  for (let i = 0; i < puts; i++) {
    cluster.put()
    if (i % 10 === 0) cluster.run(20)
  }
  return cluster
}

function withHeader(bytes: Uint8Array, changes: Partial<Header>): Uint8Array {
  const changed = (frame: Frame): Frame => {
    const header = { ...JSON.parse(utf8Decode(frame.payload)), ...changes }
    return { ...frame, payload: utf8Encode(JSON.stringify(header)) }
  }
  return fileOf(decodeFrames(bytes).map((one) => (one.kind === FRAME.header ? changed(one) : one)))
}

describe('a recording', () => {
  it('of Raft is the same whatever commands, users, tokens and snapshots contain', () => {
    const recorded = (secret: string) => {
      const cluster = new RecordedCluster()
      const { leader } = cluster
      cluster.put({ command: utf8Encode(secret), user: secret })
      const change = { type: 'SetJoinToken', id: 'n1', tokenHash: secret } as const
      cluster.give(leader, { type: 'ChangeMembers', number: 1, change, initialUrls: new Map() })
      const { configuration } = leader.core.status()
      const snapshot = { index: 1, term: 1, time: 0, configuration, digest: secret, bytes: 1 }
      cluster.give(leader, { type: 'SnapshotFailed', snapshot, peer: 'n9' })
      cluster.run(200)
      return cluster.files
    }
    expect(recorded('one secret')).toEqual(recorded('two SECRET'))
  })

  it('of PBFT is the same whatever commands, signatures and digests contain', {
    tags: 'slow',
  }, () => {
    const recorded = (secret: number) => {
      const filled = (length: number) => new Uint8Array(length).fill(secret)
      const ids = ['n1', 'n2', 'n3', 'n4']
      const crypto = { digest: nodeSuite.digest, sign: () => filled(64) }
      const options = { ...DEFAULT_OPTIONS, checkpointInterval: 2, crypto, clusterId: `${secret}` }
      const formed = pbft.bootstrap(ids.map((id) => ({ id, uid: id })))
      const nodes = ids.map((id) => {
        const self = { id, seed: 1, incarnation: 1 }
        const { core } = pbft.recover([formed], self, options)
        const recorder = new Recorder<Message, unknown>({
          ...{ self, core: recordablePbft(core), bytes: 2 ** 20, release: '' },
          ...{ clock: { now: () => 1, wall: () => 1 }, connected: () => true },
          timing: { heartbeatMs: 100, electionTimeoutMs: 1_000 },
          triggered: () => {},
          failed: (error) => expect.unreachable(String(error)),
        })
        return { id, core, recorder }
      })
      const auth = concat([new Uint8Array(32), filled(20)])
      for (let seq = 1; seq <= 30; seq++) {
        const request: Request = { session: 1, seq, ackedThrough: 0, command: filled(9) }
        const requests = [{ ...request, auth, manifest: filled(96) }]
        const due: [string, Input<Message>][] = [['n1', { type: 'Propose', requests }]]
        for (const [id, input] of due) {
          const { core, recorder } = nodes[ids.indexOf(id)]!
          recorder.input(input)
          for (const one of core.step(input)) {
            if (one.type === 'Persist') due.push([id, { type: 'Persisted', batch: one.batch }])
            if (one.type === 'Send')
              due.push([one.to, { type: 'Receive', from: id, message: one.message }])
            if (one.type === 'TakeCheckpoint')
              due.push([id, { type: 'CheckpointTaken', index: one.index, digest: `${secret}` }])
          }
        }
      }
      expect(nodes.map(({ core }) => core.state.stable.index)).toEqual([30, 30, 30, 30])
      return nodes.map(({ id, recorder }) => ({ name: id, bytes: fileOf(recorder.capture()) }))
    }
    const files = recorded(1)
    expect(files).toEqual(recorded(2))
    for (const track of openIncident(files).tracks)
      expect(describeReplay(track)).toContain('replayed to the recorded state')
  })

  it.each([0, 300, 20_000])('of Raft replays commands of %i bytes on every node', (bytes) => {
    const cluster = new RecordedCluster()
    cluster.put({ command: new Uint8Array(bytes) })
    cluster.run(200)
    const replayed = expect.stringContaining('replayed to the recorded state')
    expect(openIncident(cluster.files).tracks.map(describeReplay)).toEqual([
      replayed,
      replayed,
      replayed,
    ])
  })

  it('keeps within its memory, and replays from its oldest state', () => {
    const { file } = busyCluster(32_768, 500).leader
    const blocks = decodeFrames(file.bytes).slice(1, -2)
    expect(blocks[0]?.number).toBeGreaterThan(0)
    expect(blocks.reduce((sum, { payload }) => sum + payload.length, 0)).toBeLessThan(32_768)
    expect(describeReplay(openIncident([file]).tracks[0]!)).toMatch(
      /^\d+ steps replayed to the recorded/,
    )
  })

  it('says so if a state is too large for its memory', () => {
    const { caveats } = openIncident([busyCluster(4_096, 50).leader.file])
    expect(caveats.join()).toContain('too large for --recorder-bytes')
  })

  it('covers twelve to fourteen minutes of an idle node', () => {
    const cluster = new RecordedCluster()
    for (let minute = 0; minute < 30; minute++) {
      cluster.nowMs += 60_000
      cluster.run(20)
    }
    const minutes = (cluster.nowMs - cluster.leader.recorder.fromMs) / 60_000
    expect(Math.abs(minutes - 13)).toBeLessThan(1.1)
  })

  it('ends where the recorder failed, and the core goes on', () => {
    const cluster = busyCluster(65_536, 100)
    const { leader } = cluster
    cluster.put({ ackedThrough: 0.5 })
    cluster.put()
    expect(leader.failures).toHaveLength(1)
    expect(leader.core.state.commitIndex).toBe(leader.core.status().lastIndex)
    expect(openIncident([leader.file]).tracks[0]?.survey.replayedInputs).toBeGreaterThan(100)
  })

  it('has the input at which the core threw, and the replay throws there', () => {
    const cluster = new RecordedCluster()
    expect(() => cluster.give(cluster.leader, { type: 'Persisted', batch: 99 })).toThrow()
    expect(openIncident(cluster.files).caveats).toEqual([
      expect.stringMatching(/the core stops at .*only what was emitted can be on disk/),
    ])
  })

  it('has plain data as it was', () => {
    const values = fc.anything({ withMap: true, withSet: true, maxDepth: 3 })
    const property = fc.property(values, fc.maxSafeNat(), (value, number) => {
      const e = new Encoder(new Map())
      e.plain([value, number])
      const d = new Decoder([])
      d.r = new Reader(e.w.copy())
      expect(d.plain()).toEqual([value, number])
    })
    fc.assert(property, SEEDED)
  })
})

describe('opening recordings', () => {
  const cluster = busyCluster(65_536, 300)
  cluster.leader.isCutOff = true
  cluster.run(3_000)
  const { files } = cluster
  const { bytes } = files[0]!
  const open = (changed: Uint8Array) => openIncident([{ name: 'f', bytes: changed }])

  it('replays what is left of a file that is cut off', () => {
    const { caveats, tracks } = open(bytes.subarray(0, bytes.length / 2))
    expect(caveats.join()).toMatch(/f is truncated: it lacks the last \d+ of its \d+ blocks/)
    expect(tracks[0]?.survey.replayedInputs).toBeGreaterThan(100)
  })

  it('goes on at the next state after damage, also without the first header', () => {
    const damaged = bytes.slice().fill(0xff, 20, 30).fill(0xff, 4_000, 4_001)
    const { caveats, tracks, episodes } = open(damaged)
    expect(caveats.join()).toMatch(/f is damaged: it lacks 1 of its \d+ blocks.*After a gap/)
    expect(describeReplay(tracks[0]!)).toMatch(/^\d+ of \d+ steps replayed to the recorded/)
    expect(episodes.map(({ text }) => text)).toEqual(open(bytes).episodes.map(({ text }) => text))
  })

  it('tells the same from another build without running it, unless asked to', () => {
    const changes = { build: 'other', release: '7.0.0' }
    const others = files.map((one) => ({ ...one, bytes: withHeader(one.bytes, changes) }))
    const incident = openIncident(others)
    expect(incident.caveats.join()).toContain('n1 was recorded by another build (Quorate 7.0.0')
    expect(incident.tracks.map(describeReplay)).toEqual(Array(3).fill('not replayed'))
    expect(incident.episodes[0]?.text).toBe(openIncident(files).episodes[0]?.text)
    const player = new IncidentPlayer(incident)
    player.seek(incident.toMs)
    const leader = player.moment.scene.nodes.find(({ id }) => id === cluster.leader.id)
    expect(leader?.core).toMatchObject({ role: 'leader', term: 3, log: [] })
    const [replayed] = openIncident(others, { replaysAll: true }).tracks
    expect(describeReplay(replayed!)).toContain('replayed to the recorded')
  })

  it('notices a replay that leads to another state', () => {
    const frames = decodeFrames(bytes)
    const states = frames.filter(({ kind }) => kind === FRAME.state)
    const last = states.at(-1)!
    const wrong = frames.map((one) =>
      one === last ? { ...one, payload: states[0]!.payload } : one,
    )
    expect(describeReplay(open(fileOf(wrong)).tracks[0]!)).toContain('to another state')
  })

  it.each([
    [new Uint8Array(0), 'f is empty'],
    [utf8Encode('{"level":"info"}'), 'f is not a Quorate recording'],
    [bytes.subarray(0, 40), 'f is damaged or truncated, and has no header left'],
    [
      withHeader(bytes, { format: 99, release: '7.0.0' }),
      'Quorate 7.0.0 in a format that this release cannot read',
    ],
    [withHeader(bytes, { heartbeatMs: -1 }), 'f has an invalid header'],
  ])('says why a file cannot be read, and shows the others (%#)', (unreadable, words) => {
    expect(() => open(unreadable)).toThrow(words)
    const { caveats, tracks } = openIncident([{ name: 'f', bytes: unreadable }, files[1]!])
    expect([caveats[0], tracks.length]).toEqual([expect.stringContaining(words), 1])
  })

  it('leaves out a file of another cluster', () => {
    const foreign = { ...new RecordedCluster(65_536, 'other').leader.file, name: 'f' }
    expect(openIncident([files[0]!, foreign]).caveats[0]).toBe(
      'f is from a different cluster than n1, and is left out.',
    )
  })

  it('survives any change of a block whose checksum is right', () => {
    const frames = decodeFrames(new RecordedCluster().leader.file.bytes)
    const property = fc.property(fc.nat(), fc.nat(), fc.nat(255), (which, at, byte) => {
      const frame = frames[which % frames.length]!
      const payload = frame.payload
        .slice()
        .fill(byte, at % frame.payload.length, (at % frame.payload.length) + 1)
      try {
        open(fileOf(frames.map((one) => (one === frame ? { ...one, payload } : one))))
      } catch (error) {
        if (!(error instanceof UnreadableError)) throw error
      }
    })
    fc.assert(property, { ...SEEDED, numRuns: 50 })
  })
})
