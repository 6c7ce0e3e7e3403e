/** Where the frames of a whole snapshot end. PBFT's replicas certify these bytes. */
import { createHash } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { concat } from '../../../src/base/bytes.js'
import { encodeFeatures, featuresUpTo } from '../../../src/consensus/features.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../../src/machine/kv/limits.js'
import { MACHINE_LIMITS } from '../../../src/machine/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { command, speak } from './helpers.js'

const LIMITS = { ...KV_LIMITS, snapshotChunkBytes: 1_024, snapshotChunkKeys: 25 }

/** A store with 500 leases, 500 keys below its compact revision, and 500 events of one key. */
function filled() {
  const store = speak(new KvMachine(LIMITS))
  for (let i = 1; i <= 500; i++) {
    store.apply(command.grant(`${i}`, 1_000))
    store.put({ key: `key/${i}`, value: 'v'.repeat(i % 50) })
  }
  store.compact(501)
  for (let i = 0; i < 500; i++) store.put({ key: 'hot', value: `${i}` })
  const machine = new SessionMachine(store.machine, MACHINE_LIMITS, featuresUpTo('0.6.0'))
  return { store, machine }
}

function keyed() {
  const { store, machine } = filled()
  const request = { session: 0, seq: 1, ackedThrough: 0, command: encodeFeatures(['keyedFrames']) }
  machine.applyEntry({ index: 1, time: 1, requests: [{ ...request, enables: true }] })
  return { store, machine }
}

type Store = ReturnType<typeof speak>

const copied = (pieces: Iterable<Uint8Array>) => Array.from(pieces, (piece) => piece.slice())
const hashOf = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex').slice(0, 16)
const digestOf = (pieces: Iterable<Uint8Array>) => hashOf(concat(copied(pieces)))

it('writes the bytes of 0.6.0 until the feature is enabled', () => {
  expect(digestOf(filled().machine.snapshot())).toBe('db3fdf5dd466f623')
})

describe('with keyedFrames, a snapshot', () => {
  it('has fixed bytes from the enabling entry on, also after a restore', () => {
    const { machine } = keyed()
    const restored = new SessionMachine(new KvMachine(LIMITS))
    restored.restore(copied(machine.snapshot()))
    expect(digestOf(machine.snapshot())).toBe('820d0dfa0e1dc589')
    expect(digestOf(restored.snapshot())).toBe('820d0dfa0e1dc589')
  })

  it('does not depend on keys that are added while it is written', () => {
    const { store, machine } = keyed()
    const expected = digestOf(machine.snapshot())
    const open = machine.snapshot()
    for (let i = 0; i < 100; i++)
      for (const key of [`a/${i}`, `key/${i}/new`, `z/${i}`]) store.put({ key })
    expect(digestOf(open)).toBe(expected)
  })

  it('pauses while it scans keys that yield no bytes', () => {
    const { store, machine } = keyed()
    for (let i = 0; i < 500; i++) store.put({ key: `a/${i}` })
    const pauses = copied(machine.snapshot()).filter(({ length }) => length === 0)
    expect(pauses.length).toBeGreaterThanOrEqual(500 / LIMITS.snapshotChunkKeys)
  })

  it.each<[string, (store: Store) => void]>([
    ['a compaction of its first events', (store) => store.compact(510)],
    ['the end of its first lease', (store) => store.apply(command.revoke('1'))],
    [
      'a new first key',
      (store) => {
        for (const key of ['a', 'hot']) store.put({ key, value: 'v'.repeat(100) })
        store.compact(store.machine.revision)
      },
    ],
  ])('keeps almost all of its frames after %s', (_, change) => {
    const { store, machine } = keyed()
    const before = new Set(Array.from(machine.snapshot(), hashOf))
    change(store)
    const changed = copied(machine.snapshot()).filter((frame) => !before.has(hashOf(frame)))
    expect(concat(changed).length).toBeLessThan(1.5 * LIMITS.snapshotChunkBytes)
  })
})
