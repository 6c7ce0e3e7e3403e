import type { X509Certificate } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import type { MemberRemoveRequest } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { AUTH_ERRORS } from '../../../src/machine/auth/errors.js'
import type { PeerAuth } from '../../../src/node/config.js'
import {
  type ForwardedChanges,
  forwardedChangesRoute,
  forwardToLeader,
} from '../../../src/node/members/forwarded-changes.js'
import { etcdCluster } from '../../../src/rpc/etcd-services.js'
import { PEER_PORT_LIMITS } from '../../../src/rpc/limits.js'
import { createServer } from '../../../src/rpc/server.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { type CallContext, unary } from '../../../src/rpc/types.js'
import { authError } from '../../../src/server/etcd/errors.js'
import { AuditTrail } from '../../../src/server/etcd/users/trail.js'
import { nodeOf, type RaftParts } from '../../support/fake-node.js'

const SECRET: PeerAuth = { secret: new Uint8Array(32).fill(1), mode: null }
const ANOTHER: PeerAuth = { secret: new Uint8Array(32).fill(2), mode: null }

const NONE: PeerAuth = { secret: null, mode: null }

const TOKENS: ReadonlyMap<string | undefined, string> = new Map([['of root', 'root']])

interface Scenario {
  readonly leader?: PeerAuth
  readonly configuredAt?: number
  readonly applied?: number
  /** Whether the leader's release has the call. */
  /** As the follower has identified it. */
  readonly user?: string
  /** The client's. */
  readonly token?: string
  /** Whether users are on. */
  readonly enabled?: boolean
  /** False until a new cluster has its first users. */
  readonly serves?: boolean
  /** The status with which the leader ends the call after the change. */
  readonly endsWith?: Code
}

/** Sends a removal from the follower n2 to the leader n1, which answers as if it had made it. */
async function passOn(follower: PeerAuth, scenario: Scenario = {}) {
  const { leader = SECRET, configuredAt = 7, applied = 9 } = scenario
  const { user = 'root', token, enabled = true, serves = true } = scenario
  const removed: string[] = []
  const audit: object[] = []
  const replicaOf = (name: string, at: number, address = '') => {
    const place = { isLearner: false, hasJoined: true }
    const replica: RaftParts = {
      ...{ name, clusterId: 'c', configuredAt: at, appliedIndex: () => applied },
      leader: 'n1',
      list: [{ ...place, id: 'n1', name: 'n1', peerUrls: [`http://${address}`] }],
    }
    return nodeOf(replica)
  }
  const removal = unary(etcdCluster.memberRemove, ({ ID }: MemberRemoveRequest) => {
    removed.push(ID)
    if (scenario.endsWith !== undefined) throw new RpcError(scenario.endsWith, 'ended')
    return { header: undefined, members: [] }
  })
  const admitRootNamed = (name: string | undefined) =>
    name === 'root' || !enabled ? Promise.resolve() : Promise.reject(authError(AUTH_ERRORS.denied))
  const users: ForwardedChanges['users'] = {
    enabled,
    serves,
    nameOf: ({ metadata }) => TOKENS.get(metadata('token')) ?? '',
    untilKnown: () => null,
    admitRoot: ({ metadata }) => admitRootNamed(TOKENS.get(metadata('token'))),
    admitRootNamed,
  }
  const trail = new AuditTrail({
    info: ({ user: by, address, subject }) => audit.push({ by, address, subject }),
    warn: ({ reason }) => audit.push({ reason }),
  })
  const changes = { routes: [removal], users }
  const route = forwardedChangesRoute(replicaOf('n1', 7), changes, {
    port: { peerAuth: leader, clusterToken: 'token' },
    trail,
  })
  const server = createServer({ routes: [route], limits: PEER_PORT_LIMITS })
  const { port } = await server.listen('127.0.0.1', 0)
  try {
    const send = forwardToLeader(replicaOf('n2', configuredAt, `127.0.0.1:${port}`), {
      ...{ peerAuth: follower, toPeers: {}, users: { nameOf: () => user } },
    })
    const metadata = (key: string) => (key === 'token' ? token : undefined)
    const call: Partial<CallContext> = { metadata, certificate: null as X509Certificate | null }
    const answer = await send(etcdCluster.memberRemove, { ID: '5' }, call as CallContext, 5_000)
    return { answer, removed, audit }
  } catch (error) {
    return { error: error instanceof Error ? error.message : '', removed, audit }
  } finally {
    await server.close(0)
  }
}

it('the leader makes the change that a follower passes on, and logs who made it', async () => {
  const subject = { ID: '5' }
  expect(await passOn(SECRET)).toEqual({
    answer: expect.objectContaining({ members: [] }),
    removed: ['5'],
    audit: [{ by: 'root', address: '127.0.0.1', subject }],
  })
})

it('a follower passes changes on after a restart, when it only knows the members from its snapshot', async () => {
  expect(await passOn(SECRET, { configuredAt: 8 })).toMatchObject({ removed: ['5'] })
})

it.each([Code.DEADLINE_EXCEEDED, Code.CANCELLED])(
  'a follower does not relay the status %i, after which a client may resend the change',
  async (endsWith) => {
    expect(await passOn(SECRET, { endsWith })).toMatchObject({
      error: 'etcdserver: request timed out',
      removed: ['5'],
    })
  },
)

describe('without proof of membership', () => {
  const leader = NONE

  it('the leader checks the token of the user itself', async () => {
    const audit = [{ by: 'root', address: '127.0.0.1', subject: { ID: '5' } }]
    for (const user of ['root', ''])
      expect(await passOn(NONE, { leader, user, token: 'of root' })).toMatchObject({
        removed: ['5'],
        audit,
      })
  })

  it('anybody may change the members while users are off', async () => {
    expect(await passOn(NONE, { leader, enabled: false })).toMatchObject({ removed: ['5'] })
  })
})

it.each<[string, PeerAuth, Scenario, string]>([
  ['without the secret', NONE, {}, 'only for members of this cluster'],
  ['with another secret', ANOTHER, {}, 'only for members of this cluster'],
  ['for a user without rights', SECRET, { user: 'eve' }, 'permission denied'],
  ['with the name of root alone', NONE, { leader: NONE }, 'send the request to the leader'],
  ['with another token', NONE, { leader: NONE, token: 'of eve' }, 'permission denied'],
])('a change is refused %s, and logged', async (_, follower, scenario, reason) => {
  expect(await passOn(follower, scenario)).toEqual({
    error: expect.stringContaining(reason),
    removed: [],
    audit: [{ reason: expect.stringContaining(reason) }],
  })
})

it.each<[string, Scenario, string]>([
  ['after another change', { applied: 6 }, 'etcdserver: no leader'],
  ['before the first users exist', { enabled: false, serves: false }, 'etcdserver: no leader'],
])('a change is refused %s', async (_, scenario, reason) => {
  expect(await passOn(SECRET, scenario)).toMatchObject({
    error: expect.stringContaining(reason),
    removed: [],
  })
})
