/** A store written as a file of etcd and read back. test/suites/interop reads such files with etcd's own tools. */
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { BackupError } from '../../../src/machine/backup/bolt-reader.js'
import { importStore } from '../../../src/machine/backup/import.js'
import { machineSnapshot } from '../../../src/machine/backup/machine-snapshot.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../../src/machine/kv/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { commands } from '../machine/arbitrary.js'
import { command, speak } from '../machine/helpers.js'
import { backupOf, machineOf, readerOf, restored } from './helpers.js'

/** Everything that a client can read, except for the remaining time of leases. */
function factsOf(machine: KvMachine) {
  const { revision, compactRevision } = machine
  const hashes: number[] = []
  for (let at = Math.max(1, compactRevision); at <= revision; at++) hashes.push(machine.hashAt(at))
  const events = machine.eventsSince(compactRevision, 1_000_000) ?? []
  const leases = speak(machine).apply<{ leases: { ID: string }[] }>(command.leases()).leases
  return {
    revision,
    compactRevision,
    hashes,
    events: events.map(({ key, mod, sub, deleted }) => [key, mod, sub, deleted]),
    leases: leases.map(({ ID }) => ID).sort(),
  }
}

describe('a store written as a file of etcd', () => {
  test('is read with the same keys, revisions, history and leases', { tags: 'slow' }, () => {
    fc.assert(
      fc.property(fc.array(commands, { maxLength: 60, size: 'max' }), (all) => {
        const machine = new KvMachine()
        const { apply } = speak(machine)
        for (const one of all) apply(one)
        expect(factsOf(restored(backupOf(machine)))).toEqual(factsOf(machine))
      }),
      { numRuns: 50 },
    )
  })

  test('has the same bytes at each replica, whatever it has collected or restored', () => {
    const some = fc.array(commands, { maxLength: 60, size: 'max' })
    fc.assert(
      fc.property(some, fc.nat(10), some, (before, kept, during) => {
        const limits = { ...KV_LIMITS, collectPerCommand: 0 }
        const [tidy, untidy, fetched] = [new KvMachine(), new KvMachine(limits), new KvMachine()]
        // An earlier reader keeps all its garbage.
        untidy.freeze()
        for (const { apply, compact, machine } of [tidy, untidy].map(speak)) {
          for (const one of before) apply(one)
          compact(Math.max(1, machine.revision - kept))
        }
        fetched.restore(Array.from(untidy.snapshot(), (chunk) => chunk.slice()))
        const file = Buffer.from(backupOf(tidy))
        const goOn = () => during.splice(0, 3).forEach(speak(untidy).apply)
        expect(file.equals(backupOf(untidy, goOn))).toBe(true)
        expect(file.equals(backupOf(fetched))).toBe(true)
      }),
      { numRuns: 20 },
    )
  })

  test('contains the state at which it was begun, whatever is written and compacted meanwhile', {
    tags: 'slow',
  }, () => {
    const machine = new KvMachine({ ...KV_LIMITS, snapshotChunkKeys: 50 })
    const { put, del, compact } = speak(machine)
    for (let i = 0; i < 3_000; i++) put({ key: `k${i % 900}`, value: 'v'.repeat(i % 300) })
    compact(2_000)
    while (machine.collect(1_000));
    for (let i = 0; i < 100; i++) del({ key: `k${7 * i}` })
    const before = factsOf(machine)
    let n = 0
    const file = backupOf(machine, () => {
      put({ key: `k${n % 1_000}`, value: `${n}` })
      del({ key: `k${(n + 450) % 1_000}` })
      if (++n % 20 === 0) compact(machine.revision - 5)
    })
    expect(n).toBeGreaterThan(20)
    expect(factsOf(restored(file))).toEqual(before)
    // Versions that were kept for the backup can be collected again.
    while (machine.collect(1_000));
    expect(machine.eventsHeld).toBeLessThan(50)
  })

  test('contains values of many pages, and more keys than one page can index', () => {
    const machine = new KvMachine()
    const { put } = speak(machine)
    put({ key: 'large', value: new Uint8Array(1_500_000).fill(1) })
    for (let i = 0; i < 300; i++) put({ key: `k${i}`, value: 'x'.repeat(3_000) })
    put({ key: 'last', value: new Uint8Array(40_000).fill(2) })
    const again = restored(backupOf(machine))
    expect(again.hashAt(again.revision)).toBe(machine.hashAt(machine.revision))
  })
})

describe('a restored store', () => {
  const machine = new KvMachine()
  const { put, apply } = speak(machine)
  put({ key: 'a', value: '1' })
  apply(command.grant('7', 60))
  put({ key: 'a', value: '2', lease: '7' })
  const file = backupOf(machine)

  test('keeps its revision and history without a raise', () => {
    const later = restored(file)
    expect(speak(later).put({ key: 'b' })).toMatchObject({ header: { revision: 4 } })
    expect(speak(later).list({ key: 'a', revision: 2 })).toEqual(['a=1'])
  })

  test('continues from the raised revision, and has no readable history', () => {
    const later = restored(file)
    later.raiseRevision(1_003, 1)
    expect([later.revision, later.compactRevision]).toEqual([1_003, 1_003])
    expect(later.eventsSince(1_002, 1)).toBeNull()
    expect(speak(later).list({ key: 'a' })).toEqual(['a=2'])
    expect(speak(later).list({ key: 'a', revision: 3 })).toEqual([
      '11 etcdserver: mvcc: required revision has been compacted',
    ])
    expect(speak(later).put({ key: 'b' })).toMatchObject({ header: { revision: 1_004 } })
  })

  test('restarts the TTL of each lease', () => {
    const later = restored(file)
    later.advance({ index: 1, time: 59_000 })
    expect(speak(later).list({ key: 'a' })).toEqual(['a=2'])
    later.advance({ index: 2, time: 60_000 })
    expect(speak(later).list({ key: 'a' })).toEqual([])
  })

  test('with paused leases starts their TTL with the first entry, whatever it contains', () => {
    const resting = new SessionMachine(new KvMachine())
    const store = importStore(readerOf(file), { leasesRest: true })
    resting.restore(machineSnapshot(store, 0))
    expect(resting.features).toEqual(new Set(['upgrade', 'restingLeases']))
    const now = 1_800_000_000_000
    resting.applyEntry({ index: 1, time: now, requests: [] })
    expect(resting.nextDeadline()).toBe(now + 60_000)
    const begun = new SessionMachine(new KvMachine())
    begun.restore(machineSnapshot(importStore(readerOf(file)), 1))
    expect(begun.features.size).toBe(0)
  })
})

describe('a damaged file', () => {
  const machine = new KvMachine()
  const { put, compact } = speak(machine)
  for (let i = 0; i < 400; i++) put({ key: `key${i % 150}`, value: `${i}`.repeat(20) })
  compact(200)
  const whole = backupOf(machine)

  test.each([
    ['is empty', () => new Uint8Array(0), /^it is empty$/],
    [
      'is cut off',
      () => whole.slice(0, whole.length - 5_000),
      /^it is truncated: it has \d+ bytes of/,
    ],
    ['is cut off at its start', () => whole.slice(0, 60), /^it is too short for/],
    ['is another one', () => new Uint8Array(20_000).fill(0x41), /^it is not a bbolt file$/],
  ])('that %s is rejected, and the error names the cause', (_, make, problem) => {
    expect(() => readerOf(make())).toThrow(problem)
  })

  test('is read by its second meta page if the first is damaged', () => {
    const bytes = whole.slice()
    bytes[20] = 0xff
    expect(restored(bytes).revision).toBe(machine.revision)
  })

  test('with any flipped bit is rejected or has another value, but causes no other error', {
    tags: 'slow',
  }, () => {
    fc.assert(
      fc.property(fc.nat(whole.length - 1), fc.integer({ min: 1, max: 255 }), (at, flip) => {
        const bytes = whole.slice()
        bytes[at] = (bytes[at] ?? 0) ^ flip
        try {
          machineOf(importStore(readerOf(bytes)))
        } catch (error) {
          expect(error).toBeInstanceOf(BackupError)
        }
      }),
      { numRuns: 100 },
    )
  })
})
