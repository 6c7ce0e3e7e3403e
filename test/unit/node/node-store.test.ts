/** When tables may read the store of their node without a further question. */
import { describe, expect, it } from 'vitest'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { NodeStore } from '../../../src/node/embedded/node-store.js'
import type { Node } from '../../../src/node/node.js'

function storeOf(
  {
    voters = ['a'],
    votersOutgoing = [],
    applied = 5,
    type = '',
    isPending = false,
    ...status
  } = {},
  principal?: Uint8Array,
  kv = new KvMachine(),
) {
  const core = {
    ...{ role: 'leader', leader: 'a', term: 2, commitIndex: 5, settled: { index: 5, term: 2 } },
    ...{ configuration: { voters, votersOutgoing }, ...status },
  }
  const replica = { kv, core, appliedIndex: () => applied }
  const ask = async () => ({ type })
  const client = { commandTimeoutMs: 1_000, read: ask, submit: ask, caughtUp: () => true }
  const protocol = { submitting: { requestSigner: principal && { principal } } }
  const requests = { users: {}, client, raise: { isPending } }
  return NodeStore.of({ replica, protocol, requests } as unknown as Node)
}

it('is current as the only voter', () => {
  expect(storeOf()?.isCurrent).toBe(true)
})

it.each<[string, object]>([
  ['there are other voters', { voters: ['a', 'b'] }],
  ['the only voter is another', { voters: ['b'] }],
  ['the former voters still count', { votersOutgoing: ['a', 'b'] }],
  ['it is a learner', { role: 'learner', leader: 'b', voters: ['b'] }],
  ['no entry of its term is committed', { settled: { index: 5, term: 1 } }],
  ['a committed entry is not applied', { applied: 4 }],
  ['a revision raise is pending', { isPending: true }],
])('is not current if %s', (_, state) => {
  expect(storeOf(state)?.isCurrent).toBe(false)
})

it('is confirmed only by a read that is ready', async () => {
  const types = ['Ready', 'Indeterminate', 'NotLeader', 'Overloaded', 'Unsupported']
  const confirmed = await Promise.all(types.map((type) => storeOf({ type })?.confirm(100)))
  expect(confirmed).toEqual([true, false, false, false, false])
})

describe('over PBFT', () => {
  const KEY = Uint8Array.of(0xab)

  it('needs the result of an ordered query, even as the only replica', async () => {
    const types = ['Result', 'Indeterminate', 'NotLeader', 'Overloaded']
    const confirmed = await Promise.all(types.map((type) => storeOf({ type }, KEY)?.confirm(100)))
    expect(confirmed).toEqual([true, false, false, false])
    expect(storeOf({}, KEY)?.isCurrent).toBe(false)
  })

  it('has the rights of its key', () => {
    const kv = new KvMachine()
    kv.permitWatch = (caller, { key }) =>
      caller?.type === 'User' && caller.name === key ? null : { code: 7, message: 'denied' }
    const store = storeOf({}, KEY, kv)
    expect(['ab', 'cd'].map((key) => store?.mayRead({ key, end: '' }))).toEqual([true, false])
  })

  it('takes a new reader when the rights change', () => {
    const auth = { enabled: false, revision: 1 }
    const store = storeOf({}, KEY, Object.assign(new KvMachine(), { auth }))
    const readers = [{}, {}, { enabled: true }, { revision: 2 }].map((change) => {
      Object.assign(auth, change)
      return store?.applied()
    })
    expect(readers.map((reader) => readers.indexOf(reader))).toEqual([0, 0, 2, 3])
  })
})
