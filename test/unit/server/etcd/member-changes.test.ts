import { describe, expect, it } from 'vitest'
import type {
  ChangeOutcome,
  ChangeRefusal,
  MemberChange,
} from '../../../../src/consensus/member-change.js'
import { Code, RpcError } from '../../../../src/rpc/status.js'
import type { CallContext, Route } from '../../../../src/rpc/types.js'
import { Headers } from '../../../../src/server/etcd/header.js'
import {
  type ForwardToLeader,
  memberChangeRoutes,
} from '../../../../src/server/etcd/member-changes.js'

const LISTED = [{ ID: '7', name: '', peerURLs: ['http://n4:1'], clientURLs: [], isLearner: true }]
const CONFIGURATION = {
  ...{ members: [], voters: [], votersOutgoing: [], learners: [], learnersNext: [] },
  autoLeave: false,
}
const DONE: ChangeOutcome = { type: 'Changed', id: '9@2', configuration: CONFIGURATION }

/** Member 7 has the id `9@2`. */
function routes(
  outcome: ChangeOutcome,
  { leads = true, deposed = 0, passOn = null as ForwardToLeader | null } = {},
) {
  const asked: MemberChange[] = []
  const all = memberChangeRoutes({
    changes: {
      isLeader: () => leads,
      isChanging: () => false,
      passOn,
      change: (change) => {
        asked.push(change)
        const isDeposed = asked.length <= deposed
        return Promise.resolve(isDeposed ? { type: 'NotLeader', leader: null } : outcome)
      },
    },
    headers: new Headers({ cluster: '1', member: '2' }, () => 3),
    ids: {
      cluster: '1',
      memberOf: (id) => (id === '9@2' ? '7' : '0'),
      nameOf: (id) => (id === '7' ? '9@2' : null),
    },
    members: () => LISTED,
  })
  const call = (name: string, request: object) => {
    const route = all.find(({ method }) => method.path.endsWith(name)) as Route & { kind: 'unary' }
    const context = { remainingMs: () => 60_000 }
    return Promise.resolve(route.handler(request, context as Partial<CallContext> as CallContext))
  }
  return { asked, call }
}

const ADDING = { peerURLs: ['http://n4:1'], isLearner: false }

describe('a change of the members', () => {
  it('is passed on as requested, and the answer has all members', async () => {
    const { asked, call } = routes(DONE)
    expect(await call('MemberAdd', ADDING)).toMatchObject({ member: LISTED[0], members: LISTED })
    await call('MemberRemove', { ID: '7' })
    await call('MemberPromote', { ID: '7' })
    await call('MemberUpdate', { ID: '7', peerURLs: ['http://n5:1'] })
    expect(asked).toEqual([
      { type: 'Add', name: '', peerUrls: ['http://n4:1'], promotes: true, replaces: null },
      { type: 'Remove', id: '9@2' },
      { type: 'Promote', id: '9@2' },
      { type: 'Readdress', id: '9@2', peerUrls: ['http://n5:1'] },
    ])
  })

  it.each<[ChangeRefusal, Code, string]>([
    ['not-found', Code.NOT_FOUND, 'member not found'],
    ['address-taken', Code.FAILED_PRECONDITION, 'Peer URLs already exists'],
    ['behind', Code.FAILED_PRECONDITION, 'which is in sync with leader'],
    ['no-quorum', Code.FAILED_PRECONDITION, 'due to not enough started members'],
  ])('that fails as %s has the code and text of etcd', async (refusal, code, text) => {
    const { call } = routes({ type: 'Refused', refusal })
    const error = await call('MemberPromote', { ID: '7' }).catch((thrown: RpcError) => thrown)
    expect(error).toMatchObject({ code, message: expect.stringContaining(text) })
  })

  it('is rejected for an unknown member, and for URLs without a port', async () => {
    const { asked, call } = routes(DONE)
    await expect(call('MemberRemove', { ID: '8' })).rejects.toMatchObject({ code: Code.NOT_FOUND })
    const request = { ...ADDING, peerURLs: ['http://n4'] }
    await expect(call('MemberAdd', request)).rejects.toMatchObject({ code: Code.INVALID_ARGUMENT })
    expect(asked).toEqual([])
  })

  it('is tried again when no leader has taken it up', async () => {
    const passOn: ForwardToLeader = () => Promise.reject(new Error('this member leads'))
    const { asked, call } = routes(DONE, { deposed: 1, passOn })
    expect(await call('MemberAdd', ADDING)).toMatchObject({ member: LISTED[0] })
    expect(asked).toHaveLength(2)
  })

  it('is passed on to the leader, and not a second time', async () => {
    const passed: unknown[] = []
    const passOn: ForwardToLeader = async ({ path }, request) => {
      passed.push([path, request])
      throw new RpcError(Code.NOT_FOUND, 'etcdserver: member not found')
    }
    const { asked, call } = routes(DONE, { leads: false, passOn })
    await expect(call('MemberAdd', ADDING)).rejects.toMatchObject({ code: Code.NOT_FOUND })
    expect(passed).toEqual([['/etcdserverpb.Cluster/MemberAdd', ADDING]])
    const last = routes(DONE, { leads: false })
    await expect(last.call('MemberAdd', ADDING)).rejects.toThrow('etcdserver: no leader')
    expect([...asked, ...last.asked]).toEqual([])
  })
})
