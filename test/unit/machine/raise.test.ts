import { describe, expect, test, vi } from 'vitest'
import { utf8Encode } from '../../../src/base/utf8.js'
import type { Request } from '../../../src/consensus/contract.js'
import { featureSet } from '../../../src/consensus/features.js'
import { raiseRequest } from '../../../src/consensus/raise-command.js'
import { requestProblem } from '../../../src/consensus/request-validation.js'
import { decodeAnswer } from '../../../src/machine/answers.js'
import {
  customMachineSnapshot,
  machineSnapshot,
} from '../../../src/machine/backup/machine-snapshot.js'
import { exportMachine, importMachine } from '../../../src/machine/backup/own-machine.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { Store } from '../../../src/machine/kv/store.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import {
  decodeRaiseState,
  encodeRaiseState,
  type PendingRaise,
} from '../../../src/machine/raise.js'
import { raiseOf } from '../../../src/node/restore/restore.js'
import { newJournal } from '../../../src/self-test/nodes/archive/instance.js'
import { speak } from './helpers.js'

const NOW_MS = Date.UTC(2030, 0, 1)
const NOW_US = NOW_MS * 1_000
const OPEN: Request = { session: 0, seq: 1, ackedThrough: 0, command: new Uint8Array() }
const raise = (clockUs: number) => raiseRequest({ type: 'Raise', clockUs }, 1)
const REQUIRE = raiseRequest({ type: 'RequireRaise' }, 1)

/** A store at revision 2, whose key has a lease that expires at 2 s of agreed time. */
function leasedStore(revision = 2): Store {
  const store = new Store()
  const span = { bytes: utf8Encode('k'), from: 0, to: 1 }
  store.leases.add({ id: '7', ttl: 2, deadline: 2_000 })
  store.put(span, span, '7')
  store.commit()
  store.revision = revision
  return store
}

function restored(pending: PendingRaise | null, store = leasedStore()) {
  const kv = new KvMachine()
  const machine = new SessionMachine(kv)
  machine.restore(machineSnapshot(store, 1, featureSet(['upgrade']), pending))
  const apply = (time: number, ...requests: Request[]) =>
    machine.applyEntry({ index: machine.appliedIndex + 1, time, requests }).map(decodeAnswer)
  return { kv, machine, apply }
}

describe('a raise by command', () => {
  const pending = { clock: 'Command', revisionMin: 0 } as const

  test('precedes every request and every expiry', () => {
    const { kv, machine, apply } = restored(pending)
    expect(apply(5_000, OPEN)).toEqual([{ type: 'Overloaded' }])
    expect([kv.revision, kv.keys, machine.nextDeadline()]).toEqual([2, 1, null])
    apply(5_000, raise(NOW_US))
    expect([kv.revision, kv.compactRevision, kv.keys]).toEqual([NOW_US, NOW_US, 1])
    apply(5_000)
    expect([kv.revision, kv.keys]).toEqual([NOW_US + 1, 0])
  })

  test('happens once, although two leaders send it', () => {
    const { kv, apply } = restored(pending)
    apply(0, raise(NOW_US))
    apply(0, raise(NOW_US + 1e6))
    expect(kv.revision).toBe(NOW_US)
  })

  test('gives two restores of one backup different session ids', () => {
    const [a, b] = [NOW_US, NOW_US + 1e6].map((clockUs) =>
      restored(pending).apply(0, raise(clockUs), OPEN),
    )
    expect(a![1]).toMatchObject({ type: 'SessionOpened' })
    expect(a![1]).not.toEqual(b![1])
  })

  test.for([
    ['before the release', 1e15, 2],
    ['not above the revision', NOW_US, NOW_US],
  ] as const)('stays pending with a clock that is %s', ([, clockUs, revision]) => {
    const { kv, machine, apply } = restored(pending, leasedStore(revision))
    apply(0, raise(clockUs))
    expect([kv.revision, machine.raise.pending]).toEqual([revision, pending])
  })

  test.for([
    [1e9, NOW_US],
    [NOW_US + 5, NOW_US + 5],
  ])('with the minimum %d reaches %d', ([revisionMin, expected]) => {
    const { kv, apply } = restored({ ...pending, revisionMin: revisionMin! })
    apply(0, raise(NOW_US))
    expect(kv.revision).toBe(expected)
  })

  test('of a forced cluster enables its feature, and survives a snapshot', () => {
    const { machine, apply } = restored(null)
    apply(0, raise(NOW_US), REQUIRE)
    expect(machine.features).toContain('revisionRaise')
    for (const state of [
      { raisedTo: 0, pending },
      { raisedTo: NOW_US, pending: null },
    ]) {
      const copy = new SessionMachine(new KvMachine())
      copy.restore(machine.snapshot())
      expect([copy.raise, copy.fullHash()]).toEqual([state, machine.fullHash()])
      apply(0, raise(NOW_US))
    }
  })

  test('cannot be sent by a client or a replica', () => {
    for (const request of [raise(NOW_US), REQUIRE]) expect(requestProblem(request)).not.toBeNull()
  })
})

describe('a raise by the agreed time', () => {
  const pending = { clock: 'AgreedTime', revisionMin: 0 } as const

  test('asks an idle primary for a batch, and precedes the requests of that batch', () => {
    const { kv, machine, apply } = restored(pending, new Store())
    expect(machine.nextDeadline()).toBe(0)
    expect(apply(NOW_MS, OPEN)).toEqual([{ type: 'SessionOpened', session: NOW_US + 1 }])
    expect([kv.revision, machine.nextDeadline()]).toEqual([NOW_US, null])
  })

  test('is no change for an archive, so that a late replica restores the same backup', () => {
    const { kv, apply } = restored(pending, new Store())
    const before = kv.hash()
    apply(NOW_MS)
    expect([kv.hashIgnoringRaise(), kv.hash() === before]).toEqual([before, false])
    speak(kv).put({ key: 'k', value: '' })
    expect(kv.hashIgnoringRaise()).toBe(kv.hash())
  })

  test("does not take the time of a custom machine's backup", () => {
    const old = new SessionMachine(newJournal())
    old.applyEntry({ index: 1, time: NOW_MS, requests: [] })
    const bytes = Buffer.concat([...exportMachine(old, 'old')])
    const read = (at: number, length: number) => bytes.subarray(at, at + length)
    const machine = new SessionMachine(newJournal())
    const first = customMachineSnapshot(importMachine({ bytes: bytes.length, read }), 0, pending)
    machine.restore(Array.from(first, (chunk) => chunk.slice()))
    machine.applyEntry({ index: 1, time: 0, requests: [] })
    machine.applyEntry({ index: 2, time: NOW_MS + 9, requests: [] })
    expect(machine.raise.raisedTo).toBe(NOW_US + 9_000)
  })

  test('ignores the null batch of a view change, which has no time', () => {
    const { kv, machine, apply } = restored(pending)
    apply(0)
    expect([kv.revision, machine.raise.pending]).toEqual([2, pending])
  })
})

test('the record of a raise rejects other bytes', () => {
  const bytes = encodeRaiseState({ raisedTo: 9, pending: { clock: 'Command', revisionMin: 300 } })
  for (const wrong of [bytes.subarray(0, -1), Uint8Array.of(...bytes, 0), Uint8Array.of(9, 2, 0)])
    expect(decodeRaiseState(wrong)).toBeNull()
})

describe('a restore', () => {
  const target = { owner: { clusterId: 'c', nodeId: 'n1', protocol: 'raft' } } as const
  const ahead = (Date.now() + 3_600_000) * 1_000

  test('keeps the revisions only with an explicit 0', () => {
    expect(raiseOf(leasedStore(), target, { bumpRevision: 0 })).toBeNull()
    expect(raiseOf(leasedStore(), target, {})).toEqual({ clock: 'Command', revisionMin: 0 })
    expect(raiseOf(leasedStore(), target, { bumpRevision: 5 })?.revisionMin).toBe(7)
  })

  test.for([
    ['the backup', ahead, 0],
    ['another branch of the archive', 2, ahead],
  ] as const)('exits with 1 if %s is ahead of the clock', ([, revision, archived]) => {
    expect(() => raiseOf(leasedStore(revision), target, {}, archived)).toThrow(
      expect.objectContaining({ exitCode: 1, message: expect.stringContaining("machine's clock") }),
    )
  })

  test('accepts a backup that is ahead of the clock with a bump, and warns', () => {
    const options = { bumpRevision: 5, warn: vi.fn() }
    expect(raiseOf(leasedStore(ahead), target, options)?.revisionMin).toBe(ahead + 5)
    expect(options.warn).toHaveBeenCalledOnce()
  })
})
