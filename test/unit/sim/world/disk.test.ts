import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.js'
import { utf8Encode } from '../../../../src/base/utf8.js'
import { raft } from '../../../../src/consensus/raft/index.js'
import { DISK_FAILED, type NodeError } from '../../../../src/replica/errors.js'
import type { Storage } from '../../../../src/replica/storage.js'
import type { Consensus } from '../../../../src/replica/surroundings.js'
import { FaultAtlas } from '../../../../src/sim/atlas.js'
import type { Corruption } from '../../../../src/sim/disk/corruption.js'
import { SimDisk } from '../../../../src/sim/disk/disk.js'
import { Membership } from '../../../../src/sim/membership.js'
import { World } from '../../../../src/sim/world.js'
import { simulatedSurroundings } from '../../../support/surroundings.js'

const members = new Membership(['n1'])
const ANYTHING = new FaultAtlas(1, { members, hopeless: true, committed: () => 0 })
const NOTHING = new FaultAtlas(1, { members, hopeless: false, committed: () => 1_000 })

/** A record is the first byte of its batch: 0 at the beginning of a segment. Null stands for lost ones. */
const BYTES = {
  protocol: {
    ...raft,
    decodeRecords: ([first]: Uint8Array) => [{ first }],
    lost: () => ({ first: null }),
  },
} as unknown as Consensus<never, { first: number | null }>

type Wal = Storage<unknown>['wal']

function disk(seed = 1) {
  const world = new World(seed)
  const injected: string[] = []
  const refusals: string[] = []
  const failures: string[] = []
  const one = new SimDisk(world, {
    nodeId: 'n1',
    syncMs: () => 1,
    segmentBytes: 4_096,
    onInjected: (kind) => injected.push(kind),
    awake: (task) => task(),
  })
  const run = () => {
    while (world.step());
  }
  /** The result of a start, or null if it did not complete. */
  const open = () => {
    const { around } = simulatedSurroundings(world)
    const failed = ({ exitCode, message }: NodeError) =>
      (exitCode === DISK_FAILED ? failures : refusals).push(message)
    const found: Storage<{ first: number | null }>[] = []
    one.open(BYTES, { ...around, events: { ...around.events, failed } }, false, (storage) =>
      found.push(storage),
    )
    run()
    const [storage] = found
    if (storage === undefined) return null
    const firsts = storage.records.map(({ first }) => first)
    const batches = firsts.flatMap((first) => (first === null || first === 0 ? [] : [first]))
    return { ...storage, batches, lost: firsts.filter((first) => first === null).length }
  }
  /** Writes batches with one byte each, synced one by one. */
  const write = (wal: Wal, from: number, to: number) => {
    let synced = 0
    for (let batch = from; batch <= to; batch++) {
      const payload = new Uint8Array(200).fill(batch)
      const shape = utf8Encode(`shape ${batch}`)
      wal.append(batch, payload, { lastIndex: batch, shape, stateRecord: () => new Uint8Array(8) })
      wal.sync((covered) => {
        synced = covered
      })
      run()
    }
    return synced
  }
  return { world, disk: one, open, write, run, injected, refusals, failures }
}

/** A disk with sixty batches of a process that has ended. */
function written(seed = 1) {
  const t = disk(seed)
  const opened = t.open()
  if (opened === null) throw new Error('an empty disk was not opened')
  expect(t.write(opened.wal, 1, 60)).toBe(60)
  t.disk.crash('process')
  return t
}

const ALL = Array.from({ length: 60 }, (_, i) => i + 1)

describe('a disk in use', () => {
  it('keeps synced data over every loss of power', () => {
    const t = written()
    t.disk.crash('power')
    expect(t.open()?.batches).toEqual(ALL)
  })

  it('fails the n-th call once, and reports it', () => {
    const t = disk()
    const opened = t.open()
    t.disk.faults.breakAfter(5)
    expect(t.disk.faults.willFail).toBe(true)
    if (opened !== null) t.write(opened.wal, 1, 20)
    expect(t.injected).toEqual(['disk-error'])
    expect(t.failures).toHaveLength(1)
    expect(t.disk.faults.willFail).toBe(false)
  })

  it('becomes full with a short write, and has space again later', () => {
    const t = disk()
    const opened = t.open()
    t.disk.faults.limit(700)
    const synced = opened === null ? 0 : t.write(opened.wal, 1, 20)
    expect(synced).toBeGreaterThan(0)
    expect(synced).toBeLessThan(20)
    expect(t.injected[0]).toBe('disk-full')
    expect(t.failures[0]).toContain('ENOSPC')
    t.disk.crash('process')
    t.disk.faults.limit(null)
    const again = t.open()
    expect(again?.batches.length).toBeGreaterThanOrEqual(synced)
    if (again !== null) expect(t.write(again.wal, again.wal.lastBatch + 1, 30)).toBe(30)
  })

  it('delays calls during a stall without an error', () => {
    const t = disk()
    const opened = t.open()
    t.disk.faults.stallUntil(t.world.now + 10_000)
    const began = t.world.now
    expect(opened === null ? 0 : t.write(opened.wal, 1, 1)).toBe(1)
    expect(t.world.now - began).toBeGreaterThanOrEqual(10_000)
    expect(t.failures).toEqual([])
  })

  it('cannot read a damaged sector until it is repaired', () => {
    const t = written()
    expect(t.disk.spoilSectors(seededRandom(3))).not.toBeNull()
    expect(t.open()).toBeNull()
    expect(t.failures[0]).toContain('EIO')
    expect(t.refusals).toEqual([])
    t.disk.crash('process')
    t.disk.repair()
    expect(t.open()?.batches).toEqual(ALL)
  })

  it('restored from a backup has its old contents, and a new one is empty', () => {
    const t = disk()
    const opened = t.open()
    if (opened === null) throw new Error('not opened')
    t.write(opened.wal, 1, 20)
    const image = t.disk.image()
    t.write(opened.wal, 21, 60)
    t.disk.crash('power')
    t.disk.restoreImage(image)
    expect(t.open()?.batches).toEqual(ALL.slice(0, 20))
    t.disk.crash('power')
    t.disk.wipe()
    expect(t.open()?.batches).toEqual([])
  })

  it('still knows the commit mark of its last start when its own contents are put back', () => {
    const t = disk()
    const opened = t.open()
    if (opened === null) throw new Error('not opened')
    t.write(opened.wal, 1, 20)
    opened.commitFile.write({ index: 12, term: 1, shown: 12 })
    opened.commitFile.tick(1_000)
    t.run()
    t.disk.crash('process')
    const image = t.disk.image()
    t.open()
    t.disk.crash('process')
    t.disk.restoreImage(image)
    expect(t.disk.durableCommitIndex).toBe(12)
  })
})

describe('damage to stored data', () => {
  const kinds: readonly Corruption[] = ['bit-rot', 'stale-sector', 'misdirected-write']
  for (const how of kinds) {
    it(`${how} is found at the next start, and what is given out is what was written`, {
      tags: 'slow',
    }, () => {
      let found = 0
      for (let seed = 1; seed <= 60; seed++) {
        const t = written(seed)
        expect(t.disk.corrupt(how, ANYTHING, seededRandom(seed))).not.toBeNull()
        const opened = t.open()
        // The disk itself checks that the log never ends before a synced batch.
        if (opened === null) {
          expect(t.refusals).toHaveLength(1)
          found++
          continue
        }
        expect(ALL).toEqual(expect.arrayContaining(opened.batches))
        expect(opened.batches).toEqual([...opened.batches].sort((a, b) => a - b))
        // A gap is reported. A lost state or shape may not be.
        if (opened.batches.length < ALL.length) expect(opened.lost).toBeGreaterThan(0)
        expect(opened.batches).toContain(60)
        if (opened.lost > 0) found++
      }
      expect(found).toBeGreaterThan(20)
    })

    it(`${how} strikes nothing where the atlas leaves no copy to spare`, () => {
      const t = written()
      expect(t.disk.corrupt(how, NOTHING, seededRandom(1))).toBeNull()
      expect(t.open()?.batches).toEqual(ALL)
    })
  }

  it('always leaves a log that continues after it', () => {
    const t = written()
    for (let i = 1; i <= 10; i++) {
      t.disk.corrupt('bit-rot', ANYTHING, seededRandom(i))
      const opened = t.open()
      if (opened === null) return expect(t.refusals).toHaveLength(1)
      expect(opened.wal.lastBatch).toBe(59 + i)
      expect(t.write(opened.wal, 60 + i, 60 + i)).toBe(60 + i)
      t.disk.crash('power')
    }
  })
})
