/** Checkpoints of the store on a disk that loses power, rots and fills up, and on their way to a peer. */
import { expect, test, vi } from 'vitest'
import { seededRandom } from '../../../src/base/random.js'
import { finish } from '../../../src/base/steps.js'
import type { SnapshotMeta } from '../../../src/consensus/contract.js'
import { encodeFeatures } from '../../../src/consensus/features.js'
import { NO_CONFIGURATION } from '../../../src/consensus/raft/state.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../../src/machine/kv/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { nativeHasher } from '../../../src/node/directory/storage.js'
import { MachineQueue } from '../../../src/replica/machine-queue.js'
import { Scrubber } from '../../../src/replica/scrubber.js'
import type { SnapshotSource } from '../../../src/replica/snapshots/outgoing.js'
import type { SnapshotSink } from '../../../src/replica/snapshots/sink.js'
import { Snapshots } from '../../../src/replica/snapshots.js'
import { SMALL_PAGES } from '../../../src/sim/limits.js'
import { readSnapshot, type SentSnapshot, storeSnapshot } from '../../../src/sim/snapshot-stream.js'
import { SNAPSHOT_HEADER_BYTES } from '../../../src/wal/snapshot-file.js'
import { SnapshotReader } from '../../../src/wal/snapshot-reader.js'
import { SnapshotStore } from '../../../src/wal/snapshot-store.js'
import { simulatedSurroundings } from '../../support/surroundings.js'
import { speak } from '../machine/helpers.js'

const ALL = { key: '\0', rangeEnd: '\0' }
const WRITE = { bytes: 2_048, ms: 3 }
const LIMITS = { write: WRITE, awaitedWrite: WRITE, fullPauseMs: 10, fullPeerPauseMs: 10 }

/** A node's machine and snapshots. With the surroundings of another one it is a restart. */
function node(t = simulatedSurroundings(), verifiedBytesMax = 0) {
  const kv = new KvMachine({ ...KV_LIMITS, ...SMALL_PAGES, snapshotChunkBytes: 512 })
  const machine = new SessionMachine(kv)
  const options = { newHasher: nativeHasher, soon: t.around.clock.soon, verifiedBytesMax }
  const store = new SnapshotStore(t.disk, 'snap', options)
  const received: SnapshotMeta[] = []
  const status = () => ({ commitIndex: 0, missing: 0, snapshotIndex: 0 })
  const owner = { status, received: (_: string, meta: SnapshotMeta) => received.push(meta) }
  const snapshots = new Snapshots({ ...t.around, store, owner, mayHavePages: true, limits: LIMITS })
  const queue = new MachineQueue(machine, snapshots, t.around)
  const talk = speak(kv)
  const outcome = <T>(act: (done: (result: T) => void) => void): T | undefined => {
    let result: T | undefined
    act((given) => {
      result = given
    })
    t.run(5_000)
    return result
  }
  const begin = (index: number, done: (meta: SnapshotMeta | null) => void) => {
    const meta = { index, term: 1, time: 1, configuration: NO_CONFIGURATION, digest: '', bytes: 0 }
    queue.takeSnapshot(meta, done)
  }
  return {
    ...{ t, kv, machine, store, snapshots, received, queue, outcome, begin },
    enable() {
      const command = encodeFeatures(['checkpoints'])
      const request = { session: 0, seq: 1, ackedThrough: 0, command, enables: true } as const
      finish(machine.applyInSteps({ index: 1, time: 1, requests: [request] }))
      return this
    },
    write(round: number, keys = 40) {
      for (let i = 0; i < keys; i++) talk.put({ key: `k${(i * round) % 97}`, value: `${round}` })
      if (round % 3 === 0) talk.compact(kv.revision)
    },
    save: (index: number) => outcome<SnapshotMeta | null>((done) => begin(index, done))!,
    restore: (meta: SnapshotMeta) => outcome((done) => queue.restore(meta, () => done(true))),
    content: () => [kv.hash(), ...talk.list(ALL)],
    pageFiles: () => t.disk.paths().filter((path) => path.includes('pages-')),
  }
}

function restarted(t: ReturnType<typeof simulatedSurroundings>, meta: SnapshotMeta): string[] {
  const next = node(t)
  expect([next.restore(meta), t.failures]).toEqual([true, []])
  return next.content()
}

function rot({ t, pageFiles }: ReturnType<typeof node>): void {
  t.disk.alter(pageFiles()[0]!, SNAPSHOT_HEADER_BYTES + 30, (bytes) => {
    bytes[0]! ^= 1
  })
}

test('snapshots are whole until every member can read checkpoints', () => {
  const one = node()
  one.write(1)
  one.save(1)
  expect(one.pageFiles()).toEqual([])
  one.enable().save(2)
  expect(one.pageFiles()).toHaveLength(1)
})

test('the last complete checkpoint opens after a power loss at each step of the next one', {
  tags: 'slow',
}, () => {
  let [steps, completed] = [0, 0]
  for (let isOver = false; !isOver; steps++) {
    const one = node().enable()
    const { t } = one
    one.write(1)
    one.save(1)
    one.write(2)
    let last = { meta: one.save(2), content: one.content() }
    one.write(3)
    const content = one.content()
    one.begin(3, (meta) => {
      last = { meta: meta!, content }
      completed++
      one.store.removeBelow(3, () => {
        isOver = true
      })
    })
    for (let i = 0; i < steps && !isOver; i++) {
      t.world.step()
      one.write(4 + i, 1)
    }
    t.disk.crash(seededRandom(steps))
    const next = simulatedSurroundings()
    next.disk.restoreImage(t.disk.snapshotImage())
    expect(restarted(next, last.meta), `after ${steps} steps`).toEqual(last.content)
  }
  expect([steps > 40, completed > 5]).toEqual([true, true])
})

test('no page is read ahead while the log after a checkpoint is applied', () => {
  const one = node().enable()
  one.write(1, 200)
  const meta = one.save(1)
  const clock = { ...one.t.around.clock, slice: () => () => true }
  const next = node({ ...one.t, around: { ...one.t.around, clock } })
  const reads = vi.spyOn(SnapshotReader.prototype, 'readUnverified')
  const entries = Array.from({ length: 500 }, (_, i) => ({ index: i + 2, time: 1, requests: [] }))
  let readsMeanwhile = -1
  next.queue.restore(meta, () => {})
  for (const entry of entries)
    next.queue.apply([entry], () => {
      readsMeanwhile = reads.mock.calls.length
    })
  one.t.run(5_000)
  expect([readsMeanwhile, reads.mock.calls.length > 0]).toEqual([0, true])
  reads.mockRestore()
})

test('files of pages are deleted with the last snapshot that lists them', () => {
  const one = node().enable()
  for (let index = 1; index <= 30; index++) {
    one.write(index)
    const saved = { meta: one.save(index), content: one.content() }
    one.snapshots.files.removeBelow(index)
    one.t.run()
    expect(one.pageFiles().length).toBeLessThan(6)
    expect(restarted(one.t, saved.meta)).toEqual(saved.content)
  }
})

test('a checkpoint that found no space leaves nothing behind, and the next one has its changes', () => {
  const one = node().enable()
  one.write(1, 200)
  one.save(1)
  one.write(2, 3)
  const paths = one.t.disk.paths()
  const ended: unknown[] = []
  one.begin(2, (meta) => ended.push(meta))
  while (one.pageFiles().length < 2) one.t.world.step()
  one.t.faults.write = 'ENOSPC'
  one.t.run()
  expect([ended, one.t.disk.paths()]).toEqual([[null], paths])
  one.t.faults.write = undefined
  const meta = one.save(3)
  expect(restarted(one.t, meta)).toEqual(one.content())
})

test('a damaged page stops the node, and the next start takes its snapshot for lost', () => {
  const one = node().enable()
  one.write(1)
  const meta = one.save(1)
  rot(one)
  const read = (at: ReturnType<typeof node>) =>
    at.outcome((done) => at.store.read(meta, (error) => done(error?.code ?? 'intact')))
  // A small store is verified at once.
  expect(read(node(one.t, 1_000_000))).toBe('SNAPSHOT_CORRUPT')
  expect(read(one)).toBe('intact')
  node(one.t).restore(meta)
  expect(one.t.failures).toMatchObject([{ exitCode: 8 }])
  expect(read(one)).toBe('SNAPSHOT_CORRUPT')
})

test('the operator learns if the damaged file cannot be set aside', () => {
  const one = node().enable()
  one.write(1)
  const meta = one.save(1)
  rot(one)
  one.t.faults.rename = 'EROFS'
  node(one.t).restore(meta)
  expect(one.t.failures.map(({ message }) => message).join()).toMatch(/cannot be set aside .*EROFS/)
})

function sent(from: ReturnType<typeof node>, meta: SnapshotMeta): SentSnapshot | null {
  return from.outcome<SentSnapshot | null>((done) => readSnapshot(from.snapshots, meta, done))!
}

function leaderWithFiles() {
  const leader = node().enable()
  leader.write(1, 200)
  leader.save(1)
  leader.write(2, 3)
  const meta = leader.save(2)
  expect(leader.pageFiles()).toHaveLength(2)
  return { leader, meta }
}

test('a peer receives a checkpoint with its files, in chunks of any size', () => {
  const { leader, meta } = leaderWithFiles()
  const whole = sent(leader, meta)!
  const bytes = Buffer.concat(whole.chunks)
  for (const size of [97, 5_000, bytes.length]) {
    const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
      bytes.subarray(i * size, (i + 1) * size),
    )
    const peer = node()
    const store = (done: (ok: boolean) => void) =>
      storeSnapshot(peer.snapshots, 'n1', { ...whole, chunks }, done)
    expect([peer.outcome(store), peer.received]).toEqual([true, [meta]])
    peer.t.disk.crash(seededRandom(size))
    expect(restarted(peer.t, meta)).toEqual(leader.content())
  }
})

test('a transfer that is cut or damaged leaves only complete files, and stops nobody', () => {
  const { leader, meta } = leaderWithFiles()
  const whole = sent(leader, meta)!
  const bytes = Buffer.concat(whole.chunks)
  for (const at of [1, 20, meta.bytes - 1, meta.bytes + 10, bytes.length - 1]) {
    const flipped = Buffer.from(bytes)
    flipped[at]! ^= 1
    for (const chunk of [flipped, bytes.subarray(0, at)]) {
      const peer = node()
      const store = (done: (ok: boolean) => void) =>
        storeSnapshot(peer.snapshots, 'n1', { ...whole, chunks: [chunk] }, done)
      const kept = chunk.length === bytes.length - 1 ? leader.pageFiles().slice(0, 1) : []
      expect([peer.outcome(store), peer.t.failures, peer.t.disk.paths()]).toEqual([false, [], kept])
    }
  }
})

test.each(['written', 'received'])(
  'a checkpoint keeps its files if sweeps run while it is %s',
  (how) => {
    const { leader, meta } = leaderWithFiles()
    const whole = sent(leader, meta)!
    const one = how === 'written' ? leader : node()
    const stored = one.received
    if (how === 'written') {
      one.write(4)
      one.begin(3, (next) => stored.push(next!))
    } else storeSnapshot(one.snapshots, 'n1', whole, () => {})
    for (let ms = 0; ms < 5_000 && stored.length === 0; ms++) {
      one.store.pages.sweep(() => {})
      one.t.run(1)
    }
    one.t.run()
    expect(stored).toHaveLength(1)
    expect(restarted(one.t, stored[0]!)).toEqual(leader.content())
  },
)

/** Returns whether the snapshot has arrived, and how many files were left out. */
function transfer(snapshot: SentSnapshot, to: ReturnType<typeof node>) {
  let skipped = 0
  const store = (done: (ok: boolean) => void) =>
    storeSnapshot(to.snapshots, 'n1', snapshot, done, () => skipped++)
  return [to.outcome(store), skipped]
}

/** The peer has the first file of the leader's checkpoint, and the leader has written the next. */
function afterTransfer(end: 'complete' | 'cut') {
  const { leader, meta } = leaderWithFiles()
  const peer = node()
  const first = sent(leader, meta)!
  const chunks = end === 'cut' ? first.chunks.slice(0, -1) : first.chunks
  expect(transfer({ ...first, chunks }, peer)).toEqual([end === 'complete', 0])
  leader.write(2, 3)
  return { leader, peer, next: leader.save(3) }
}

test.each(['complete', 'cut'] as const)('a file of a %s transfer is not sent again', (end) => {
  const { leader, peer, next } = afterTransfer(end)
  const shared = peer.pageFiles().slice(0, 1)
  const [isDelivered, skipped] = transfer(sent(leader, next)!, peer)
  expect([isDelivered, Number(skipped) > 0]).toEqual([true, true])
  peer.snapshots.files.removeBelow(3)
  peer.t.run()
  expect(peer.pageFiles()).toEqual(expect.arrayContaining(shared))
  peer.t.disk.crash(seededRandom(1))
  expect(restarted(peer.t, next)).toEqual(leader.content())
})

test("a file is sent again if the peer's copy is damaged", () => {
  const { leader, peer, next } = afterTransfer('cut')
  rot(peer)
  expect(transfer(sent(leader, next)!, peer)).toEqual([true, 0])
  expect(restarted(peer.t, next)).toEqual(leader.content())
})

test('a leader of 0.3.0 sends every file, also those that the peer has', () => {
  const { leader, peer, next } = afterTransfer('cut')
  const { meta, bytesTotal, chunks } = sent(leader, next)!
  const sink = peer.snapshots.incoming.receive('n1', meta, bytesTotal) as SnapshotSink
  expect(peer.outcome((done) => sink.chunk(0, Buffer.concat(chunks), done))).toBe(true)
  expect(peer.outcome((done) => sink.finish(done))).toBeNull()
  expect(restarted(peer.t, next)).toEqual(leader.content())
})

test('the files of a cut transfer are deleted when the peer goes on without it', () => {
  const { peer } = afterTransfer('cut')
  expect(peer.pageFiles()).toHaveLength(1)
  peer.save(5)
  expect(peer.pageFiles()).toEqual([])
})

test('a source reads the file after one that is skipped', () => {
  const { leader, meta } = leaderWithFiles()
  const last = sent(leader, meta)!.chunks.at(-1)!
  const source = leader.outcome<SnapshotSource | null>((done) =>
    leader.snapshots.outgoing.openToSend(meta, done),
  )!
  const offset = source.bytesTotal - last.length
  expect(leader.outcome((done) => source.read(offset, last.length, done))).toEqual(last)
})

test('a file that is being sent outlives the snapshots that list it', () => {
  const { leader, meta } = leaderWithFiles()
  const source = leader.outcome<SnapshotSource | null>((done) =>
    leader.snapshots.outgoing.openToSend(meta, done),
  )!
  for (let round = 3; round < 9; round++) leader.write(round, 97)
  leader.save(9)
  leader.snapshots.files.removeBelow(9)
  leader.t.run()
  expect(leader.pageFiles()).toHaveLength(3)
  source.close()
  leader.snapshots.files.removeBelow(9)
  leader.t.run()
  expect(leader.pageFiles()).toHaveLength(1)
})

test('a damaged file is not sent, and the next checkpoint replaces it from memory', () => {
  const { leader, meta } = leaderWithFiles()
  rot(leader)
  expect(sent(leader, meta)).toBeNull()
  const next = leader.save(3)
  expect(sent(leader, next)).not.toBeNull()
  expect(restarted(leader.t, next)).toEqual(leader.content())
})

const codeOfStart = (at: ReturnType<typeof node>, meta: SnapshotMeta) =>
  at.outcome((done) => at.store.read(meta, (error) => done(error?.code ?? 'intact')))

test('an unreadable sector stops one start only, and its file counts again once it is readable', () => {
  const one = node().enable()
  one.write(1, 200)
  const meta = one.save(1)
  one.t.disk.spoil(one.pageFiles()[0]!, 5_000, 1)
  expect(codeOfStart(node(one.t, 1_000_000), meta)).toBe('SNAPSHOT_CORRUPT')
  node(one.t).restore(meta)
  expect(one.t.failures.splice(0)).toMatchObject([{ exitCode: 8 }])
  expect(codeOfStart(one, meta)).toBe('SNAPSHOT_CORRUPT')
  one.t.disk.mend()
  expect(restarted(one.t, meta)).toEqual(one.content())
})

/** A node with a scrubber, and as much of a core as that needs. */
function scrubbed(limits = { partMs: 100, passMs: 1_000 }) {
  const one = node().enable()
  one.write(1, 200)
  one.save(1)
  one.write(2, 3)
  const core = { newest: one.save(2), isTaking: false }
  const scrubber = new Scrubber({
    ...{ ...one.t.around, store: one.store, snapshots: one.snapshots.files, limits },
    newest: () => core.newest,
    replace: ({ index }) => {
      if (core.isTaking) return
      core.isTaking = true
      one.begin(index, (meta) =>
        Object.assign(core, { newest: meta ?? core.newest, isTaking: false }),
      )
    },
  })
  const pass = (ms: number) => {
    for (let left = ms; left > 0; left -= 20) {
      scrubber.advance()
      one.t.run(20)
    }
  }
  return { ...one, core, scrubber, pass }
}

type Disk = ReturnType<typeof simulatedSurroundings>['disk']
const flip = (disk: Disk, path: string, at: number) =>
  disk.alter(path, at, (bytes) => bytes.fill(bytes[0]! ^ 1, 0, 1))
const DAMAGES: Record<string, (disk: Disk, path: string) => void> = {
  'a wrong header': (disk, path) => flip(disk, path, 20),
  'wrong content': (disk, path) => flip(disk, path, 200),
  'a wrong table': (disk, path) => flip(disk, path, disk.content(path)!.length - 1),
  'no end': (disk, path) => disk.overwrite(path, disk.content(path)!.slice(0, 200)),
  'an unreadable sector': (disk, path) => disk.spoil(path, 600, 1),
  'no name': (disk, path) => disk.remove(path),
}

test.each(Object.keys(DAMAGES))('an idle node replaces a file with %s, once', (how) => {
  for (const nth of [0, 1, 3]) {
    const one = scrubbed()
    one.pass(2_000)
    DAMAGES[how]!(one.t.disk, one.t.disk.paths()[nth]!)
    one.pass(5_000)
    expect(one.scrubber.counts).toMatchObject({ damaged: 1, repaired: 1 })
    expect(restarted(one.t, one.core.newest)).toEqual(one.content())
  }
})

test('a repair waits for space, and is reported as open until then', () => {
  const one = scrubbed()
  rot(one)
  one.t.faults.write = 'ENOSPC'
  one.pass(3_000)
  expect(one.scrubber.damagedFiles).toBe(1)
  one.t.faults.write = undefined
  one.pass(1_000)
  expect([one.scrubber.damagedFiles, one.scrubber.counts.damaged]).toEqual([0, 1])
  expect(restarted(one.t, one.core.newest)).toEqual(one.content())
})

test('a file that cannot be opened for another reason is not taken for damaged', () => {
  const one = scrubbed()
  one.t.faults.open = 'EMFILE'
  one.pass(3_000)
  expect([one.scrubber.counts.damaged, one.t.failures]).toEqual([0, []])
})

test('an idle node reads one part at a time, and a checkpoint adds the files that it keeps', () => {
  const one = scrubbed({ partMs: 1e6, passMs: 1e6 })
  one.pass(5_000)
  const firstFile = one.t.disk.content(one.pageFiles()[0]!)!
  expect(one.scrubber.counts.bytes).toBe(firstFile.length - SNAPSHOT_HEADER_BYTES - 4)
  rot(one)
  one.write(2, 1)
  one.core.newest = one.save(3)
  one.pass(1_000)
  expect(one.scrubber.counts).toMatchObject({ damaged: 1, repaired: 1 })
})
