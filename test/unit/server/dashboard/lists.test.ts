/** The dashboard's lists of leases, locks and changes, from a real store. */

import { expect, it } from 'vitest'
import { latin1Encode } from '../../../../src/base/latin1.js'
import { NO_FEATURES } from '../../../../src/consensus/features.js'
import { LeaseGrantRequest, PutRequest } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, encodeCommand } from '../../../../src/machine/kv/commands.js'
import { KvMachine } from '../../../../src/machine/kv/kv-machine.js'
import type { Version } from '../../../../src/machine/kv/version.js'
import { listChanges } from '../../../../src/server/dashboard/change-list.js'
import { listLeases } from '../../../../src/server/dashboard/lease-list.js'

const LEASES = ['100', '200', '300'] as const
/** Lease ids in hex. */
const [A, B, C] = ['64', 'c8', '12c'] as const

function newStore() {
  const store = new KvMachine()
  let index = 0
  const apply = (tag: CommandTag, bytes: Uint8Array) =>
    store.apply(encodeCommand(tag, bytes), { index: ++index, time: 1_000, features: NO_FEATURES })
  const put = (key: string, value: string, lease = '0') =>
    apply(
      CommandTag.PUT,
      PutRequest.encode({
        ...{ key: latin1Encode(key), value: latin1Encode(value), lease },
        ...{ prevKv: false, ignoreValue: false, ignoreLease: false },
      }).finish(),
    )
  const grant = (ID: string, TTL: string) =>
    apply(CommandTag.LEASE_GRANT, LeaseGrantRequest.encode({ ID, TTL }).finish())
  return { store, put, grant }
}

const text = (base64: string) => Buffer.from(base64, 'base64').toString()

it('names the holder of a lock or an election, its remaining time, and how many wait', () => {
  const { store, put, grant } = newStore()
  for (const id of LEASES) grant(id, '60')
  put(`jobs/${B}`, '', '200')
  put(`jobs/${A}`, '', '100')
  put(`chief/${C}`, 'worker-7', '300')
  put('session/anna', 'online', '300')
  const { leases, leasesTotal, claims } = listLeases(store, 11_000, () => true)
  expect(leasesTotal).toBe(3)
  expect(leases.map(({ id, leftSeconds }) => [id, leftSeconds])).toEqual([
    [A, 50],
    [B, 50],
    [C, 50],
  ])
  expect(claims.map((one) => ({ ...one, name: text(one.name), value: text(one.value) }))).toEqual([
    { name: 'jobs', value: '', lease: B, leftSeconds: 50, waiting: 1 },
    { name: 'chief', value: 'worker-7', lease: C, leftSeconds: 50, waiting: 0 },
  ])
})

it('shows a limited user only the leases whose keys it may all read', () => {
  const { store, put, grant } = newStore()
  for (const id of [...LEASES, '400']) grant(id, '60')
  for (let i = 0; i < 7; i++) put(`mine/${i}`, '', '100')
  for (let i = 0; i < 7; i++) put(`mine/shared/${i}`, '', '200')
  put('other/a', '', '200')
  put(`other/${C}`, '', '300')
  expect(listLeases(store, 0, ({ key }) => key.startsWith('mine/'))).toMatchObject({
    ...{ leasesTotal: 1, seesAll: false, claims: [] },
    leases: [{ id: A, keysTotal: 7 }],
  })
})

it('lists the newest changes below a prefix once, and reports whether there were more', () => {
  const { store, put } = newStore()
  put('a/1', 'one')
  put('b/1', 'other')
  put('a/1', 'two')
  const first = listChanges(store, 'a/', 0)
  expect(first.changes.map(({ key, value }) => [text(key), text(value)])).toEqual([
    ['a/1', 'two'],
    ['a/1', 'one'],
  ])
  expect(listChanges(store, 'a/', first.revision)).toMatchObject({ changes: [], isComplete: true })
  for (let i = 0; i < 60; i++) put(`a/${i}`, 'more')
  const next = listChanges(store, 'a/', first.revision)
  expect(next).toMatchObject({ isComplete: false, revision: store.revision })
  expect(next.changes).toHaveLength(50)
  expect(text(next.changes[0]?.key ?? '')).toBe('a/59')
})

it('lists the newest changes, however many came shortly before them', () => {
  const { store, put } = newStore()
  for (let i = 0; i < 100; i++) put(`a/${i}`, 'v')
  // Revision 50 has more changes than are searched.
  const eventsSince = (revision: number, eventsMax: number) => {
    const found = store.eventsSince(revision, eventsMax) ?? []
    const bulk = revision > 50 ? [] : new Array<Version>(eventsMax).fill(found[0] as Version)
    return [...bulk, ...found].slice(0, eventsMax)
  }
  const { revision, compactRevision } = store
  const { changes } = listChanges({ revision, compactRevision, eventsSince }, '', 0)
  expect(text(changes[0]?.key ?? '')).toBe('a/99')
})

it('reads a limited number of keys, however many of them the caller may not see', {
  tags: 'slow',
}, () => {
  const { store, put, grant } = newStore()
  grant('100', '60')
  for (let i = 0; i < 10_500; i++) put(`secret/${i}`, '', '100')
  let asked = 0
  const { leases } = listLeases(store, 0, () => {
    asked++
    return false
  })
  expect(leases).toEqual([])
  // One more call asks for the range of all keys.
  expect(asked).toBe(10_001)
})
