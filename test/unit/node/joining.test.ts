import { createHash, type X509Certificate } from 'node:crypto'
import { expect, it } from 'vitest'
import type { AnyChange, ChangeRefusal } from '../../../src/consensus/member-change.js'
import { type Role, uriOf } from '../../../src/crypto/certificate-names.js'
import type { NodeConfig } from '../../../src/node/config.js'
import { joinRoute } from '../../../src/node/members/joining.js'
import { Code } from '../../../src/rpc/status.js'
import type { CallContext, Route } from '../../../src/rpc/types.js'
import { nodeOf, type RaftParts } from '../../support/fake-node.js'

const CLUSTER = { clusterId: 'c', etcdClusterId: '7', clusterToken: 'token', initialToken: 'token' }
const NEW = { id: '9@2', name: '', peerUrls: ['http://n4:1'], isLearner: false, hasJoined: false }
const UID = 'ab'.repeat(16)
const REQUEST = { name: 'n4', peerUrls: ['http://n4:1'], uid: UID, nonce: new Uint8Array() }

/** The leader n1 of a cluster to which `9@2` was added. */
function joining({
  leader = 'n1',
  isDeposed = false,
  secret = null as Uint8Array | null,
  refusal = 'busy' as ChangeRefusal,
} = {}) {
  const asked: AnyChange[] = []
  const replica: RaftParts = {
    name: 'n1',
    leads: leader === 'n1',
    list: [NEW],
    uidOf: () => '',
    read: (_, done) => done(isDeposed ? { type: 'NotLeader', leader: null } : { type: 'Ready' }),
    changeMembers: (change) => {
      asked.push(change)
      return Promise.resolve({ type: 'Refused', refusal })
    },
  }
  const config = { peerAuth: { secret, mode: null }, clusterToken: 'token' }
  const route = joinRoute(
    nodeOf(replica),
    () => CLUSTER,
    config as Partial<NodeConfig> as NodeConfig,
  ) as Route & { kind: 'unary' }
  const call = async (given: object = {}, subjectAltName?: string) => {
    const certificate = subjectAltName === undefined ? null : { subjectAltName }
    const context = { certificate: certificate as X509Certificate | null }
    const request = {
      ...REQUEST,
      proof: new Uint8Array(),
      token: new Uint8Array(),
      clusterId: '',
      ...given,
    }
    return await route.handler(request, context as Partial<CallContext> as CallContext)
  }
  return { asked, call }
}

function certificateOf(role: Role, name: string, cluster = 'token'): string {
  return `DNS:n4, URI:${uriOf({ role, cluster, name })}`
}

it('a new member joins under the id that was added with its URL', async () => {
  for (const names of [undefined, 'DNS:n4', certificateOf('member', 'n4')]) {
    const { asked, call } = joining()
    await expect(call({}, names)).rejects.toMatchObject({ code: Code.UNAVAILABLE })
    expect(asked).toEqual([{ type: 'Join', id: '9@2', uid: UID, name: 'n4' }])
  }
})

it('a follower refuses a node that nobody has added, and leaves an added one to the leader', async () => {
  const { asked, call } = joining({ leader: 'n2' })
  await expect(call({ peerUrls: ['http://n5:1'] })).rejects.toMatchObject({ code: Code.NOT_FOUND })
  await expect(call()).rejects.toMatchObject({ code: Code.UNAVAILABLE })
  expect(asked).toEqual([])
})

it('a leader that is busy with another change has the new member ask again', async () => {
  const { call } = joining({ refusal: 'busy' })
  await expect(call()).rejects.toMatchObject({ code: Code.UNAVAILABLE })
})

it('the leader learns the hash of a join token', async () => {
  const { asked, call } = joining()
  await expect(call({ token: new Uint8Array([1]) })).rejects.toMatchObject({
    code: Code.UNAVAILABLE,
  })
  const tokenHash = createHash('sha256').update('\x01').digest('hex')
  expect(asked).toEqual([{ type: 'Join', id: '9@2', uid: UID, name: 'n4', tokenHash }])
})

it.each([
  ['another member', certificateOf('member', 'n3')],
  ['a client', certificateOf('client', 'n4')],
  ['another cluster', certificateOf('member', 'n4', 'other')],
])('rejects a joining member with the certificate of %s', async (_, names) => {
  const { asked, call } = joining()
  await expect(call({}, names)).rejects.toMatchObject({ code: Code.FAILED_PRECONDITION })
  expect(asked).toEqual([])
})

it('rejects a joining member without the secret or with an unknown URL, and does not join through a follower', async () => {
  const secret = new Uint8Array(32)
  await expect(joining({ secret }).call()).rejects.toMatchObject({
    code: Code.FAILED_PRECONDITION,
  })
  const elsewhere = { peerUrls: ['http://n5:1'] }
  await expect(joining().call(elsewhere)).rejects.toMatchObject({ code: Code.NOT_FOUND })
  await expect(joining({ leader: 'n2' }).call()).rejects.toMatchObject({ code: Code.UNAVAILABLE })
})

it('rejects a joining member whose data directory has no id', async () => {
  const { asked, call } = joining()
  for (const uid of ['', 'u'.repeat(32), 'ab'.repeat(17)])
    await expect(call({ uid, peerUrls: ['http://n5:1'] })).rejects.toThrow('malformed')
  expect(asked).toEqual([])
})

it('a deposed leader does not end a member whose addition it has missed', async () => {
  const asked = joining({ isDeposed: true }).call({ peerUrls: ['http://n5:1'] })
  await expect(asked).rejects.toMatchObject({ code: Code.UNAVAILABLE })
})
