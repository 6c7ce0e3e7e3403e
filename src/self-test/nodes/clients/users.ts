/** Callers that exceed their permissions. Every member must deny them at all times. */
import { EMPTY } from '../../../base/bytes.js'
import { utf8Encode } from '../../../base/utf8.js'
import type { EtcdClient } from '../../../client/etcd/client.js'
import type { User } from '../../../client/etcd/login.js'
import * as etcd from '../../../client/etcd/methods.js'
import { encodePut, putRequest } from '../../../client/kv.js'
import { SUBMIT_COMMAND } from '../../../client/methods.js'
import { decodeAnswer } from '../../../machine/answers.js'
import { peer } from '../../../rpc/services.js'
import { Code } from '../../../rpc/status.js'
import type { CallOptions, Channel } from '../../../rpc/types.js'
import { check } from '../../../sim/checkers/violation.js'
import { attempt, type Cluster, ROOT } from '../cluster.js'
import { type Member, PEER_PORT } from '../member.js'
import { write } from './keys.js'

const BOB: User = { name: 'bob', password: 'his' }
const OWN_KEY = '/bob/key'
const READWRITE = 2
const QUICK = { timeoutMs: 2_000 }

/** Retries a change of users or roles until this or an earlier attempt has applied it. */
function ensure(cluster: Cluster, what: string, change: () => Promise<unknown>): Promise<true> {
  return cluster.until(what, async () => {
    const answer = await attempt(change)
    if (answer instanceof Error && !answer.message.includes('already exists')) throw answer
    return true
  })
}

/** Logs in at one member, and calls `use` with a channel to it and the user's token. */
async function as(
  cluster: Cluster,
  user: User,
  use: (channel: Channel, options: CallOptions, member: Member) => Promise<void>,
): Promise<void> {
  const member = cluster.one(...cluster.members)
  const channel = cluster.dialFrom(user.name)(member.endpoint)
  await attempt(async () => {
    const { token } = await channel.unary(etcd.AUTHENTICATE, user, QUICK)
    await use(channel, { ...QUICK, metadata: { token } }, member)
  })
  channel.close()
}

/** Sends forbidden requests as a user who owns only `/bob/`, and without a login. */
export async function sendForbiddenRequests(cluster: Cluster, root: EtcdClient): Promise<void> {
  const own = {
    permType: READWRITE,
    key: utf8Encode('/bob/'),
    rangeEnd: utf8Encode('/bob0'),
  } as const
  await ensure(cluster, 'bob is added', () => root.userAdd(BOB.name, BOB.password))
  await ensure(cluster, 'his role is added', () => root.roleAdd('bobs'))
  await ensure(cluster, 'it gets its keys', () => root.roleGrantPermission('bobs', own))
  await ensure(cluster, 'bob gets it', () => root.userGrantRole(BOB.name, 'bobs'))
  const bob = cluster.etcd('bob', BOB)
  const nobody = cluster.etcd('bob', null)
  while (await cluster.pause(500)) {
    await write(cluster, OWN_KEY, (value) => bob.put(OWN_KEY, value))
    const client = cluster.one(bob, nobody)
    const forbidden = cluster.one<() => Promise<unknown>>(
      () => client.put('/k/a', 'stolen'),
      () => client.get('/k/a', { serializable: cluster.world.chance(0.5) }),
      () => client.userGrantRole(BOB.name, ROOT.name),
      () => client.memberAdd({ peerURLs: ['http://bob:1'], isLearner: true }),
    )
    const answer = await attempt(forbidden)
    check(answer instanceof Error, 'rights', () => 'a caller without the right is served')
    cluster.mark('right-denied')
    if (cluster.world.chance(0.5)) await useSessionOfRoot(cluster)
  }
}

async function useSessionOfRoot(cluster: Cluster): Promise<void> {
  const submit = async (channel: Channel, options: CallOptions, session: number, seq: number) => {
    const command = session === 0 ? EMPTY : encodePut(putRequest(OWN_KEY, 'bobs'))
    const request = { command: { session, seq, ackedThrough: 0, command, timeoutMs: 0 } }
    return decodeAnswer((await channel.unary(SUBMIT_COMMAND, request, options)).answer)
  }
  await as(cluster, ROOT, async (channel, ofRoot) => {
    const opened = await submit(channel, ofRoot, 0, cluster.world.int(1, 2 ** 30))
    if (opened?.type !== 'SessionOpened') return
    const { token } = await channel.unary(etcd.AUTHENTICATE, BOB, QUICK)
    const answer = await submit(channel, { ...QUICK, metadata: { token } }, opened.session, 1)
    check(answer?.type !== 'Ok', 'own-session', () => `bob uses root's session ${opened.session}`)
    cluster.mark('session-denied')
  })
}

/** Checks that a password change invalidates an administrator's token for all kinds of requests. */
export async function changePasswords(cluster: Cluster, root: EtcdClient): Promise<void> {
  let ann: User = { name: 'ann', password: '0' }
  await ensure(cluster, 'ann is added', () => root.userAdd(ann.name, ann.password))
  await ensure(cluster, 'ann becomes root', () => root.userGrantRole(ann.name, ROOT.name))
  for (let round = 1; await cluster.pause(2_000); round++)
    await as(cluster, ann, async (channel, old, { machine }) => {
      // Cut only the member's incoming links, so that it learns late but can forward requests.
      if (cluster.plan.faults.length > 0)
        for (const other of cluster.members)
          cluster.world.after(600, cluster.network.cut(other.machine, machine))
      const password = String(round)
      await ensure(cluster, 'a password changes', () => root.userChangePassword('ann', password))
      ann = { ...ann, password }
      const answer = await attempt(
        cluster.one<() => Promise<unknown>>(
          () => channel.unary(etcd.ROLE_ADD, { name: `role${round}` }, old),
          () => channel.unary(etcd.PUT, putRequest('/ann', 'late'), old),
        ),
      )
      check(answer instanceof Error, 'token-ends', () => "a token outlives its user's password")
      cluster.mark('token-ended')
    })
}

/** Requests a membership change as root on the peer port, without being a member. */
export async function poseAsMember(cluster: Cluster): Promise<void> {
  const change = { peerURLs: ['http://stranger:1'], isLearner: true }
  const request = {
    ...{ clusterId: cluster.id, appliedIndex: 2 ** 40, nonce: EMPTY, proof: EMPTY, user: 'root' },
    method: etcd.MEMBER_ADD.path,
    request: etcd.MEMBER_ADD.request.encode(change),
  }
  while (await cluster.pause(1_500)) {
    const { machine } = cluster.one(...cluster.members)
    const channel = cluster.dialFrom('stranger')(`${machine}:${PEER_PORT}`)
    const answer = await attempt(() => channel.unary(peer.changeMembers, request, QUICK))
    channel.close()
    check(answer instanceof Error, 'member-proof', () => 'a stranger has changed the members')
    if (answer instanceof Error && answer.code === Code.PERMISSION_DENIED)
      cluster.mark('stranger-denied')
  }
}
