/** The store in pages, beside the one in objects. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { concat } from '../../../src/base/bytes.js'
import { chance, nextInt, pick, type RandomState, seededRandom } from '../../../src/base/random.js'
import { finish } from '../../../src/base/steps.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../../src/machine/kv/limits.js'
import type { Version } from '../../../src/machine/kv/version.js'
import { PageError, type PageFile, type StoredPages } from '../../../src/machine/pages/files.js'
import { Pages } from '../../../src/machine/pages/pages.js'
import { ReferenceVersions } from '../../../src/sim/etcd/reference-versions.js'
import { piecesOf } from '../../support/snapshot.js'
import { command, del, op, put, range, speak, txn } from './helpers.js'

const SMALL = {
  ...KV_LIMITS,
  ...{ pageBytes: 256, pageFileBytes: 4_096, slabValuesMax: 4, snapshotChunkBytes: 512 },
  ...{ stepKeys: 5, blockEvents: 3, collectPerCommand: 2 },
}
const ALL = { key: '\0', rangeEnd: '\0' }
const SEEDS = Number(process.env.QUORATE_PAGE_SEEDS ?? 8)

/** Files in memory. Reads in the background wait until `readAhead` is called. */
class Disk {
  readonly files = new Map<string, Uint8Array>()
  list: PageFile[] = []
  chunks: Uint8Array[] = []
  reads = 0
  damaged = 0
  isOpen = false
  #next: (() => void) | null = null

  /** `between` runs before each chunk, and abandons the checkpoint by returning false. */
  save(machine: KvMachine, between = () => true, unreadable = new Set<string>()): number {
    const { pages, chunks } = machine.checkpointPages(unreadable)
    const parts: Uint8Array[] = []
    for (let next = pages.content.next(); next.done !== true; next = pages.content.next()) {
      parts.push(next.value.slice())
      if (between()) continue
      pages.end(null)
      return 0
    }
    const content = concat(parts)
    const file = { index: 1, digest: String(this.files.size), bytes: content.length }
    this.files.set(file.digest, content)
    this.list = [...pages.kept, file]
    this.chunks = piecesOf(chunks)
    pages.end(file)
    return content.length
  }

  open(limits = SMALL): KvMachine {
    const readNow: StoredPages['readNow'] = ({ digest }, at, length) => {
      this.reads++
      return this.files.get(digest)!.slice(at, at + length)
    }
    const machine = new KvMachine(limits)
    this.isOpen = true
    finish(
      machine.restorePages(this.chunks, {
        files: this.list,
        readNow,
        read: (file, at, length, done) => {
          this.#next = () => done(readNow(file, at, length)!)
        },
        damaged: () => this.damaged++,
        close: () => {
          this.isOpen = false
        },
      }),
    )
    return machine
  }

  readAhead(): boolean {
    const next = this.#next
    this.#next = null
    next?.()
    return next !== null
  }
}

function drawCommand(r: RandomState, { revision, compactRevision }: KvMachine): Uint8Array {
  const key = () => {
    const name = `k${nextInt(r, 0, nextInt(r, 0, 400))}`
    // Longer than a page, and with long prefixes in common.
    if (chance(r, 0.03)) return `${name.slice(0, 2)}${'l'.repeat(pick(r, [40, 300, 900]))}${name}`
    return chance(r, 0.03) ? `${name}${pick(r, ['\0', '\0\0', '\xff'])}` : name
  }
  const value = () =>
    `${revision}\xfe`.repeat(chance(r, 0.05) ? nextInt(r, 0, 300) : nextInt(r, 0, 6))
  const lease = () => pick(r, ['1', '12', '-1'])
  const keys = () => ({ key: key(), rangeEnd: pick(r, ['', '\0', key(), key()]) })
  const some = () => {
    const first = key()
    return { key: first, rangeEnd: chance(r, 0.9) ? '' : `${first}\xff` }
  }
  const old = () => nextInt(r, Math.max(0, compactRevision), revision)
  const kind = nextInt(r, 0, 99)
  if (kind < 45) return command.put(put({ key: key(), value: value() }))
  if (kind < 55)
    return command.put(put({ key: key(), value: value(), lease: lease(), prevKv: true }))
  if (kind < 65) return command.del(del({ ...some(), prevKv: true }))
  if (kind < 67) return command.compact(old())
  if (kind < 70) return command.grant(lease(), 100)
  if (kind < 71) return command.revoke(lease())
  if (kind < 73) return command.timeToLive(lease(), true)
  if (kind < 74) {
    const [from, other] = [chance(r, 0.9) ? 'k9' : key(), op.put({ key: `k9${key()}` })]
    return command.txn(txn({ success: [other, op.del({ key: from, rangeEnd: '\0' })] }))
  }
  if (kind < 80)
    return command.txn(txn({ success: [op.put({ key: key() }), op.del(some()), op.range(keys())] }))
  const order = {
    sortOrder: pick(r, [0, 1, 2] as const),
    sortTarget: pick(r, [0, 0, 3, 4] as const),
  }
  return command.range(range({ ...keys(), ...order, limit: pick(r, [0, 1, 7]), revision: old() }))
}

const plain = (version: Version | null): unknown =>
  version && [
    version.key,
    version.mod,
    version.sub,
    version.create,
    version.lease,
    ...version.value,
  ]

function versionsOf(machine: KvMachine): string {
  const frozen = machine.freeze()
  // Every other time with the garbage still there.
  if (machine.revision % 2 === 0) while (frozen.gather());
  const all = JSON.stringify([...frozen.versions()].map(plain))
  frozen.close()
  return all
}

function seenByWatches(machine: KvMachine, revision: number): string {
  const { compactRevision } = machine
  const events = machine.eventsSince(revision, 6) ?? []
  return JSON.stringify([
    events.map((one) => [plain(one), one.mod > compactRevision ? plain(one.before) : null]),
    machine.partOf(revision, 1, 2).map(plain),
    machine.changesOf(revision),
    machine.hashAt(revision),
    machine.quietUntil({ key: 'k1', end: 'k2' }, revision),
    machine.quietUntil({ key: 'k0', end: '' }, revision),
    machine.keys,
  ])
}

function same(seen: string | Uint8Array, wanted: string | Uint8Array, what: string): void {
  if (Buffer.from(seen).equals(Buffer.from(wanted))) return
  expect(seen, what).toEqual(wanted)
}

test.each(Array.from({ length: SEEDS }, (_, i) => i + 1))(
  'pages give the answers and hashes of objects, through checkpoints and restarts: seed %i',
  { tags: 'slow' },
  (seed) => {
    const r = seededRandom(seed)
    const reference = new KvMachine(KV_LIMITS, () => new ReferenceVersions())
    const disk = new Disk()
    let machine = new KvMachine(SMALL)
    /** The commands since the last checkpoint, with their indices. */
    let log: [Uint8Array, number][] = []
    let index = 0
    const step = (): void => {
      const bytes = drawCommand(r, machine)
      const context = { index: ++index, time: 1 }
      log.push([bytes, index])
      same(machine.apply(bytes, context), reference.apply(bytes, context), `answer ${index}`)
      same(machine.hash(), reference.hash(), `hash ${index}`)
      const revision = nextInt(r, Math.max(1, machine.compactRevision), machine.revision)
      same(seenByWatches(machine, revision), seenByWatches(reference, revision), `events ${index}`)
    }
    while (index < 1_200) {
      for (let left = nextInt(r, 1, 60); left > 0; left--) step()
      if (chance(r, 0.3)) disk.readAhead()
      if (chance(r, 0.2)) while (machine.collect(7));
      const event = nextInt(r, 0, 19)
      if (event < 10) {
        const [before, failure] = [log.length, chance(r, 0.2) ? 0.2 : 0]
        const between = () => {
          if (chance(r, 0.3)) step()
          return !chance(r, failure)
        }
        if (disk.save(machine, between) > 0) log = log.slice(before)
      } else if (event < 16 && disk.list.length > 0) {
        machine = disk.open()
        for (const [bytes, at] of log) machine.apply(bytes, { index: at, time: 1 })
      } else if (event < 18) same(versionsOf(machine), versionsOf(reference), `backup ${index}`)
      else {
        const chunks = piecesOf(machine.snapshot())
        machine = new KvMachine(SMALL)
        machine.restore(chunks)
      }
    }
    expect(disk.reads).toBeGreaterThan(100)
    expect(disk.damaged).toBe(0)
    // Nothing is left behind.
    const { del: remove, compact, put: write } = speak(machine)
    remove(ALL)
    write({ key: 'last' })
    compact(machine.revision)
    while (machine.collect(50));
    const unreadable = new Set(disk.files.keys())
    expect(disk.save(machine, undefined, unreadable)).toBeLessThan(120)
    expect(machine.bytesHeld).toBeLessThan(100)
  },
)

function filled(keys: number): ReturnType<typeof speak> {
  const kv = speak(new KvMachine())
  for (let i = 0; i < keys; i++) kv.put({ key: `k${(i * 7919) % keys}`, value: 'v'.repeat(100) })
  return kv
}

test('a checkpoint writes what has changed, and a start reads what is needed', {
  tags: 'slow',
}, () => {
  const disk = new Disk()
  const kv = filled(10_000)
  const all = disk.save(kv.machine)
  kv.put({ key: 'k5', value: 'new' })
  expect(all).toBeGreaterThan(1_500_000)
  expect(disk.save(kv.machine)).toBeLessThan(6 * KV_LIMITS.pageBytes)
  const started = speak(disk.open(KV_LIMITS))
  expect(started.list({ key: 'k5' })).toEqual(['k5=new'])
  expect(started.query({ ...ALL, countOnly: true }).count).toBe(10_000)
  expect(disk.reads).toBeLessThan(10)
  while (disk.readAhead());
  const { reads } = disk
  expect([reads < 20, disk.isOpen]).toEqual([true, false])
  expect(started.list(ALL)).toEqual(kv.list(ALL))
  expect(disk.reads).toBe(reads)
})

test('the files of a checkpoint stay few and mostly alive, and none stays for ever', {
  tags: 'slow',
}, () => {
  const r = seededRandom(1)
  const disk = new Disk()
  const kv = speak(new KvMachine({ ...KV_LIMITS, pageBytes: 1_024, pageFileBytes: 16_384 }))
  for (let i = 0; i < 1_000; i++) kv.put({ key: `quiet${i}`, value: 'v'.repeat(100) })
  disk.save(kv.machine)
  for (let round = 0; round < 300; round++) {
    for (let i = 0; i < 10; i++) kv.put({ key: `k${nextInt(r, 0, 300)}`, value: 'v'.repeat(100) })
    if (round % 10 === 0) kv.compact(kv.machine.revision)
    disk.save(kv.machine)
    const bytes = disk.list.reduce((sum, file) => sum + file.bytes, 0)
    expect(bytes).toBeLessThan(1.7 * kv.machine.bytesHeld)
    expect(disk.list.length).toBeLessThan(15)
  }
  expect(disk.list.map(({ digest }) => digest)).not.toContain('0')
})

test('a checkpoint writes the pages of an unreadable file again', () => {
  const disk = new Disk()
  const kv = filled(1_000)
  disk.save(kv.machine)
  disk.save(kv.machine, undefined, new Set(['0']))
  disk.files.get('0')!.fill(0)
  expect(speak(disk.open()).list(ALL)).toEqual(kv.list(ALL))
})

test('after a damaged page the store answers nothing, and writes no checkpoint', () => {
  const disk = new Disk()
  disk.save(filled(1_000).machine)
  const content = disk.files.get('0')!
  content[content.length >> 1]! ^= 1
  const kv = speak(disk.open())
  expect(() => kv.list(ALL)).toThrow(PageError)
  expect(disk.damaged).toBe(1)
  expect(() => kv.put({ key: 'a' })).toThrow(PageError)
  expect(() => disk.save(kv.machine)).toThrow(PageError)
})

test('damage is found in the background, before anybody needs the page', () => {
  const disk = new Disk()
  disk.save(filled(1_000).machine)
  const content = disk.files.get('0')!
  content[content.length >> 1]! ^= 1
  disk.open()
  while (disk.readAhead());
  expect(disk.damaged).toBe(1)
})

test('a compaction gives memory back to the system', { tags: 'slow' }, () => {
  setFlagsFromString('--expose-gc')
  const gc: () => void = runInNewContext('gc')
  // The memory of buffers is released concurrently, but before the next collection ends.
  const held = () => [gc(), gc(), process.memoryUsage().arrayBuffers][2]!
  const MIB = 1024 * 1024
  const kv = speak(new KvMachine())
  const before = held()
  for (let i = 0; i < 64; i++) {
    kv.put({ key: 'a', value: new Uint8Array(MIB) })
    // Survivors in every slab.
    kv.put({ key: `b${i}`, value: new Uint8Array(20_000) })
  }
  expect(held() - before).toBeGreaterThan(64 * MIB)
  kv.compact(kv.machine.revision)
  while (kv.machine.collect(1_000));
  expect(kv.machine.bytesHeld).toBeLessThan(3 * MIB)
  expect(held() - before).toBeLessThan(8 * MIB)
})

test('a long list of small keys is the same as its pages', () => {
  const kv = filled(1_000)
  const pages = ['k0', 'k2', 'k4', 'k6', 'k8'].flatMap((key, i) =>
    kv.list({ key, rangeEnd: i === 4 ? 'l' : `k${2 * i + 2}` }),
  )
  expect(kv.list(ALL)).toEqual(pages)
  expect(kv.del({ ...ALL, prevKv: true }).prevKvs).toHaveLength(1_000)
})

test('pages leave no objects for the collector to visit', { tags: 'slow' }, () => {
  setFlagsFromString('--expose-gc')
  const gc: () => void = runInNewContext('gc')
  const heap = () => [gc(), process.memoryUsage().heapUsed][1]!
  const PAGES = 100_000
  const pages = new Pages({ ...KV_LIMITS, pageBytes: 256 })
  const before = heap()
  for (let i = 0; i < PAGES; i++) pages.add(0)
  // Each is copied.
  pages.checkpoint(new Set())
  for (let id = 0; id < PAGES; id++) pages.change(pages.get(id))
  expect((heap() - before) / (2 * PAGES)).toBeLessThan(40)
  expect(pages.get(PAGES - 1).count).toBe(0)
})

test('reading ahead pauses among thousands of pages that are in memory already', {
  tags: 'slow',
}, () => {
  const disk = new Disk()
  const first = new KvMachine(SMALL)
  const talk = speak(first)
  for (let i = 0; i < 5_000; i++) talk.put({ key: `k${i}`, value: 'v'.repeat(150) })
  disk.save(first)
  speak(disk.open()).list(ALL)
  let pauses = 0
  while (disk.readAhead()) pauses++
  expect([pauses > 4, pauses < 20, disk.isOpen]).toEqual([true, true, false])
})
