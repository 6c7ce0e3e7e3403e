/** What a follower sends with a change that it passes on, and which answers and callers are believed. */
import type { X509Certificate } from 'node:crypto'
import { expect, it, onTestFinished } from 'vitest'
import { uriOf } from '../../../src/crypto/certificate-names.js'
import type { PeerAuth } from '../../../src/node/config.js'
import { CallProof, callerTrustOf } from '../../../src/node/members/call-proof.js'
import {
  forwardedChangesRoute,
  forwardToLeader,
  NO_USERS,
} from '../../../src/node/members/forwarded-changes.js'
import { etcdCluster } from '../../../src/rpc/etcd-services.js'
import { PEER_PORT_LIMITS } from '../../../src/rpc/limits.js'
import { createServer } from '../../../src/rpc/server.js'
import { type CallContext, unary } from '../../../src/rpc/types.js'
import { AuditTrail } from '../../../src/server/etcd/users/trail.js'
import { nodeOf } from '../../support/fake-node.js'

const SECRET: PeerAuth = { secret: new Uint8Array(32).fill(1), mode: null }
const OPTIONAL: PeerAuth = { ...SECRET, mode: 'optional' }
const NONE: PeerAuth = { secret: null, mode: null }
const PLACE = { id: 'n1', name: 'n1', isLearner: false, hasJoined: true }

interface Scenario {
  readonly follower?: PeerAuth
  readonly leader?: PeerAuth
  readonly clusterId?: string
  readonly knownLeader?: string | null
  /** Whether the follower's own program asks, and no client. */
  readonly isOwn?: boolean
  readonly hasRoute?: boolean
}

/** Passes a removal on. Resolves with the token and the user that the leader has seen. */
async function passOn(scenario: Scenario) {
  const { follower = SECRET, leader = SECRET, clusterId = 'c', knownLeader = 'n1' } = scenario
  const seen: { token?: string | undefined; user?: string | undefined } = {}
  const removal = unary(etcdCluster.memberRemove, (_, context) => {
    seen.token = context.metadata('token')
    return { header: undefined, members: [] }
  })
  const admitRootNamed = async (user: string | undefined) => void Object.assign(seen, { user })
  const route = forwardedChangesRoute(
    nodeOf({ name: 'n1', clusterId: 'c', configuredAt: 1, list: [] }),
    {
      routes: scenario.hasRoute === false ? [] : [removal],
      users: { ...NO_USERS, admitRootNamed },
    },
    {
      port: { peerAuth: leader, clusterToken: 'token' },
      trail: new AuditTrail({ info: () => {}, warn: () => {} }),
    },
  )
  const server = createServer({ routes: [route], limits: PEER_PORT_LIMITS })
  const { port } = await server.listen('127.0.0.1', 0)
  onTestFinished(() => server.close(0))
  const list = [{ ...PLACE, peerUrls: [`http://127.0.0.1:${port}`] }]
  const node = nodeOf({ name: 'n2', clusterId, leader: knownLeader, list, appliedIndex: () => 1 })
  const send = forwardToLeader(node, {
    peerAuth: follower,
    toPeers: {},
    users: { nameOf: () => 'ann' },
  })
  const call = { metadata: (key: string) => (key === 'token' ? 'of ann' : undefined) }
  await send(
    etcdCluster.memberRemove,
    { ID: '5' },
    scenario.isOwn ? null : (call as CallContext),
    5_000,
  )
  return seen
}

it.each<[string, Scenario, object]>([
  ["keeps the client's token from a leader that shares its secret", {}, { user: 'ann' }],
  [
    'sends the token while the leader may have no secret yet',
    { follower: OPTIONAL, leader: NONE },
    { token: 'of ann' },
  ],
  ['names root for its own program', { isOwn: true }, { user: 'root' }],
  ['has no token for its own program', { isOwn: true, follower: NONE, leader: NONE }, {}],
])('a follower %s', async (_, scenario, seen) => {
  expect(await passOn(scenario)).toEqual(seen)
})

it.each<[string, Scenario, string]>([
  [
    'the answer comes from a node without the secret',
    { leader: NONE },
    'does not have the cluster',
  ],
  ['the leader is that of another cluster', { clusterId: 'other' }, 'only for members'],
  ['no leader is known', { knownLeader: null }, 'no leader'],
  ['the leader does not know that change', { hasRoute: false }, 'unknown method'],
])('a change that is passed on fails if %s', async (_, scenario, why) => {
  await expect(passOn(scenario)).rejects.toThrow(why)
})

it('a node without a secret accepts the calls of one that has got it already', () => {
  const bytes = Uint8Array.of(1)
  const proof = new CallProof(SECRET.secret, 'a purpose').of(bytes)
  expect(new CallProof(null, 'a purpose').isGood(bytes, proof)).toBe(true)
})

it('a certificate that names a member proves it, whichever hosts it lists', () => {
  const subjectAltName = `URI:${uriOf({ role: 'member', cluster: 'token', name: 'n1' })}`
  const caller = { certificate: { subjectAltName } as X509Certificate, isSealed: false }
  const port = { peerAuth: NONE, clusterToken: 'token' }
  expect(callerTrustOf(caller, port, [{ ...PLACE, peerUrls: [] }])).toBe('member')
})
