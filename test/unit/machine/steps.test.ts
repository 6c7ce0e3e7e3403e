/** Calls that concern many keys are done in steps, between which a node does other things. */
import { expect, test } from 'vitest'
import type { Steps } from '../../../src/base/steps.js'
import { CommandTag } from '../../../src/machine/kv/commands.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../../src/machine/kv/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { command, compare, del, op, outcome, put, range, speak, txn } from './helpers.js'

const KEYS = 200
const STEP_KEYS = 10
const STEPS_MIN = KEYS / STEP_KEYS - 1
const LEASE = '7'
const all = { key: 'k', rangeEnd: 'l' }

/** A store with keys of one lease, each of which was changed twice. */
function filled(stepKeys = STEP_KEYS, collectedBytesMax = KV_LIMITS.collectedBytesMax) {
  const limits = { ...KV_LIMITS, stepKeys, collectedBytesMax, snapshotChunkBytes: 256 }
  const talk = speak(new KvMachine(limits))
  talk.apply(command.grant(LEASE, 1_000))
  for (let i = 0; i < 2 * KEYS; i++)
    talk.put({ key: `k${String(i % KEYS).padStart(3, '0')}`, value: `${i % 7}`, lease: LEASE })
  return talk
}

function counted<T>(work: T | Steps<T>): { result: T; steps: number } {
  if (work instanceof Uint8Array) return { result: work as T, steps: 1 }
  const generator = work as Steps<T>
  for (let steps = 1; ; steps++) {
    const { done, value } = generator.next()
    if (done === true) return { result: value, steps }
  }
}

const reads = {
  'all keys': command.range(range(all)),
  'all keys of an older revision': command.range(range({ ...all, revision: KEYS + 20 })),
  'keys sorted by value': command.range(range({ ...all, limit: 3, sortOrder: 1, sortTarget: 4 })),
  'keys changed since a revision': command.range(range({ ...all, minModRevision: KEYS })),
  'keys in a transaction': command.txn(txn({ success: [op.range(all), op.range(all)] })),
  'keys that are compared': command.txn(
    txn({
      compare: [compare({ ...all, target: 4, targetUnion: { $case: 'lease', value: LEASE } })],
    }),
  ),
}

test.each(Object.entries(reads))('a query of %s takes steps', (_, query) => {
  const { machine } = filled()
  const { result, steps } = counted(machine.queryInSteps(query))
  expect(steps).toBeGreaterThanOrEqual(STEPS_MIN)
  expect(result).toEqual(filled(10 * KEYS).machine.query(query))
})

test.each([
  ['a page', { limit: 5 }],
  ['the last page', { limit: 5, sortOrder: 2 } as const],
  ['a count', { countOnly: true }],
])('%s takes one step, as it visits no other keys', (_, fields) => {
  const { machine } = filled()
  const query = command.range(range({ ...all, ...fields }))
  expect(machine.queryInSteps(query)).toBeInstanceOf(Uint8Array)
})

test.each([
  ['DeleteRange', command.del(del({ ...all, prevKv: true }))],
  ['a transaction', command.txn(txn({ success: [op.put({ key: 'a' }), op.del(all)] }))],
  ['the end of a lease', command.revoke(LEASE)],
])('%s deletes many keys in steps, and nobody sees a part of it', (_, bytes) => {
  const { machine } = filled()
  const { revision } = machine
  const work = machine.applyInSteps(bytes, { index: 1_000, time: 1_000 }) as Steps<Uint8Array>
  let steps = 0
  let ended = work.next()
  for (; ended.done !== true; ended = work.next(), steps++) {
    expect(machine.revision).toBe(revision)
    expect(machine.eventsSince(revision + 1, 1)).toEqual([])
    let keys = 0
    machine.browse('k', (_key, version) => (version === null ? true : ++keys > 0))
    expect(keys).toBe(KEYS)
  }
  expect(steps).toBeGreaterThanOrEqual(STEPS_MIN)
  const atOnce = filled(10 * KEYS).machine
  expect(ended.value).toEqual(atOnce.apply(bytes, { index: 1_000, time: 1_000 }))
  expect(machine.hash()).toBe(atOnce.hash())
  expect(machine.revision).toBe(revision + 1)
})

test('a query sees none of the changes that are made before its last step', () => {
  for (const [name, query] of Object.entries(reads)) {
    const { machine, put: write, del: remove, compact } = filled()
    const wanted = machine.query(query)
    const work = machine.queryInSteps(query) as Steps<Uint8Array>
    let ended = work.next()
    for (let i = 0; ended.done !== true; ended = work.next(), i++) {
      write({ key: `k${String((i * 37) % KEYS).padStart(3, '0')}`, value: 'new' })
      write({ key: `k-new-${i}` })
      remove({ key: `k${String((i * 53) % KEYS).padStart(3, '0')}` })
      if (i % 5 === 4) compact(machine.revision)
      while (machine.collect(100)) {}
    }
    expect(ended.value, name).toEqual(wanted)
    // What was kept for the query is freed now.
    while (machine.collect(100)) {}
    expect(machine.eventsHeld).toBeLessThan(20)
  }
})

test('a query that is dropped at any step unpins its revision, and is not counted', () => {
  const { machine } = filled()
  const query = reads['keys in a transaction']
  const before = { ...machine.counts }
  for (const count of [0, 1, KEYS / STEP_KEYS + 5]) {
    const work = machine.queryInSteps(query) as Steps<Uint8Array>
    for (let left = count; left > 0; left--) expect(work.next().done).toBe(false)
    expect(machine.pins).toBe(1)
    work.return(query)
    expect([machine.pins, machine.counts]).toEqual([0, before])
  }
  machine.query(query)
  expect(machine.counts).toEqual({ ...before, ranges: before.ranges + 2, txns: before.txns + 1 })
})

test('a transaction checks its revisions against the store of its first step', () => {
  const { machine, compact } = filled()
  const lease = compare({ ...all, target: 4, targetUnion: { $case: 'lease', value: LEASE } })
  const query = command.txn(txn({ compare: [lease], success: [op.range({ ...all, revision: 9 })] }))
  const wanted = machine.query(query)
  const work = machine.queryInSteps(query)
  compact(machine.revision)
  expect(counted(work).result).toEqual(wanted)
})

test('a list of leases keeps the order of its first step', () => {
  const { machine, apply } = filled()
  for (let id = 10; id < 60; id++) apply(command.grant(String(id), 100))
  const wanted = machine.query(command.leases())
  const work = machine.queryInSteps(command.leases())
  machine.apply(command.keepAlive('30'), { index: 999, time: 9_000 })
  expect(machine.query(command.leases())).not.toEqual(wanted)
  expect(counted(work).result).toEqual(wanted)
})

test.each([
  ...Object.entries(reads),
  ['keys backwards', command.range(range({ ...all, sortOrder: 2 }))],
  ['a page', command.range(range({ ...all, limit: 77, keysOnly: true }))],
  ['a page backwards', command.range(range({ ...all, limit: 77, sortOrder: 2 }))],
])('a query that only measures and then rereads returns the same: %s', (_, query) => {
  const { machine, put: write, del: remove, compact } = filled(STEP_KEYS, 300)
  const work = machine.queryInSteps(query) as Steps<Uint8Array>
  let ended = work.next()
  for (let i = 0; ended.done !== true; ended = work.next(), i++) {
    write({ key: `k${i}-new` })
    remove({ key: `k${String((i * 53) % KEYS).padStart(3, '0')}` })
    compact(machine.revision)
    while (machine.collect(100)) {}
  }
  expect(ended.value).toEqual(filled().machine.query(query))
})

test('a query sees nothing of a command that is executed at the same time', () => {
  const counts = command.txn(
    txn({ success: [op.range(all), op.range({ ...all, countOnly: true })] }),
  )
  for (const [name, query] of Object.entries({ ...reads, counts })) {
    const { machine } = filled()
    const wanted = machine.query(query)
    const reading = machine.queryInSteps(query) as Steps<Uint8Array>
    const deleting = machine.applyInSteps(command.del(del(all)), {
      index: 1_000,
      time: 1_000,
    }) as Steps<Uint8Array>
    let read = reading.next()
    let deleted = deleting.next()
    while (read.done !== true) {
      if (deleted.done !== true) deleted = deleting.next()
      read = reading.next()
    }
    expect(read.value, name).toEqual(wanted)
  }
})

test('a snapshot is restored in steps, and the old state can be read until the last', () => {
  const machine = new SessionMachine(filled().machine)
  const pieces = Array.from(machine.snapshot(), (piece) => new Uint8Array(piece))
  const other = new KvMachine({ ...KV_LIMITS, stepKeys: STEP_KEYS })
  const restored = new SessionMachine(other)
  other.apply(command.put(put({ key: 'old' })), { index: 1, time: 1 })
  const work = restored.restoreInSteps(pieces)
  let steps = 0
  while (work.next().done !== true) {
    steps++
    expect(other.revision).toBe(2)
  }
  expect(steps).toBeGreaterThanOrEqual(STEPS_MIN)
  expect(restored.fullHash()).toBe(machine.fullHash())
  expect(outcome(CommandTag.RANGE, other.query(command.range(range(all))))).toMatchObject({
    count: KEYS,
  })
})

test.each([
  [2, 1],
  [100, 13],
])('a transaction of %i Puts takes %i steps', (puts, wanted) => {
  const success = Array.from({ length: puts }, (_, i) => op.put({ key: `k${i}`, value: 'v' }))
  const work = new KvMachine().applyInSteps(command.txn(txn({ success })), { index: 1, time: 1 })
  expect(counted(work).steps).toBe(wanted)
})
