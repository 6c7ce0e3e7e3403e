/** SubmitCommand without a session, at whole nodes in simulated time. */
import { describe, expect, it } from 'vitest'
import { EMPTY, toHex } from '../../../../src/base/bytes.js'
import { EtcdClient } from '../../../../src/client/index.js'
import { AuthUserAddRequest, PutResponse } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import type { SubmitCommandRequest } from '../../../../src/gen/quorate/v1/quorate.js'
import { CommandTag, encodeCommand } from '../../../../src/machine/kv/commands.js'
import type { NodeConfig } from '../../../../src/node/config.js'
import { asEncoded, etcdAuth } from '../../../../src/rpc/etcd-services.js'
import { faultInjection, quorate } from '../../../../src/rpc/services.js'
import { Code } from '../../../../src/rpc/status.js'
import { type Cluster, QUOTA_BYTES, ROOT } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { Notes } from '../../../process/support/embedded-nodes.js'
import { b, command as encoded, put } from '../../machine/helpers.js'
import { refusal } from '../../server/etcd/member.js'
import { simulated } from './simulated.js'

const PUT = { put: { key: 'x', value: '1' } }
const GET = { get: { key: 'x' } }
const rawPut = (value: string) => encoded.put(put({ key: 'x', value }))
const RAFT = {
  protocol: 'raft',
  members: 3,
  nameLength: 0,
  load: 'light',
  hasPriorities: false,
} as const
const PBFT = { ...RAFT, protocol: 'pbft', members: 4 } as const

async function started(
  cluster: Cluster,
  more: (config: NodeConfig) => Partial<NodeConfig> = () => ({}),
) {
  const { members } = cluster
  for (const member of members) {
    member.config = { ...member.config, ...more(member.config) }
    member.start()
  }
  await cluster.sleep(6_000)
  const leader = members.find(({ node }) => node?.replica.leads)!
  const dial = (member = leader) => cluster.dialFrom('client')(member.endpoint)
  const submit = (request: Partial<SubmitCommandRequest>, at: Member = leader, metadata = {}) =>
    dial(at).unary(quorate.submitCommand, { command: undefined, ...request }, { metadata })
  return { leader, others: members.filter((one) => one !== leader), dial, submit }
}

describe.each([RAFT, PBFT])('over $protocol', (plan) => {
  it('writes, reads and deletes, and returns each value as it is stored', () =>
    simulated(plan, async (cluster) => {
      const { submit } = await started(cluster)
      expect((await submit(GET)).get).toEqual({ revision: 1, found: false })
      for (const [i, value] of ['', '\ufeffä😀\0', 'same', 'same'].entries()) {
        expect((await submit({ put: { key: 'x', value } })).put).toEqual({ revision: 2 + i })
        expect((await submit(GET)).get).toEqual({ revision: 2 + i, found: true, value })
      }
      await cluster.etcd('client').put('x', Uint8Array.of(0xff, 0x41))
      const { value, valueBytes = [] } = (await submit(GET)).get!
      expect([value, ...valueBytes]).toEqual([undefined, 0xff, 0x41])
      const { raw } = await submit({ raw: rawPut('raw') })
      expect(PutResponse.decode(raw!).header?.revision).toBe(7)
      for (const deleted of [true, false])
        expect((await submit({ delete: { key: 'x' } })).delete).toEqual({ revision: 8, deleted })
    }))

  it('names what is wrong with a request, and changes nothing', { tags: 'slow' }, () =>
    simulated(plan, async (cluster) => {
      const { submit, dial } = await started(cluster, ({ limits }) => ({
        limits: { ...limits, requestBytesMax: 1_000 },
      }))
      const command = { session: 0, seq: 1, ackedThrough: 0, command: EMPTY, timeoutMs: 0 }
      const user = { name: 'eve', password: '', hashedPassword: 'hash', options: undefined }
      const cases: [Partial<SubmitCommandRequest>, string][] = [
        [{}, 'set one of put, get, delete, raw, command'],
        [{ ...PUT, ...GET }, 'has put and get'],
        [{ ...PUT, command }, 'has put and command'],
        [{ put: { key: '', value: '1' } }, 'key is not provided'],
        [{ delete: { key: '' } }, 'key is not provided'],
        [{ put: { key: 'x', value: 'ä'.repeat(500) } }, 'too large.* 1000'],
        [{ raw: EMPTY }, 'raw is empty'],
        [{ raw: b('put x') }, 'byte 112'],
        [{ raw: rawPut('1').slice(0, -1) }, 'decoded|malformed'],
        [{ raw: Uint8Array.of(CommandTag.ROLE_ADD, 10, 9) }, 'decoded|malformed'],
        [{ raw: encodeCommand(CommandTag.AS, rawPut('1')) }, 'command AS'],
        [{ raw: Uint8Array.of(CommandTag.AUTHENTICATE) }, 'command AUTHENTICATE'],
        [
          { raw: encodeCommand(CommandTag.USER_ADD, AuthUserAddRequest.encode(user).finish()) },
          'command USER_ADD',
        ],
        [{ command: { ...command, command: rawPut('1') } }, 'a command needs a session'],
      ]
      for (const [request, why] of cases)
        expect(await refusal(submit(request))).toMatch(new RegExp(`^3 .*(${why})`))
      const keyNotUtf8 = Uint8Array.of(0x12, 3, 0x0a, 1, 0xff)
      const call = dial().unary({ ...quorate.submitCommand, request: asEncoded }, keyNotUtf8)
      expect(await refusal(call)).toBe('3 request cannot be decoded')
      expect((await submit(GET)).get).toEqual({ revision: 1, found: false })
    }),
  )

  it('names the flag that SetPartition needs', { tags: 'slow' }, () =>
    simulated(plan, async (cluster) => {
      const { dial } = await started(cluster, () => ({ enableFaultInjection: false }))
      const call = dial().unary(faultInjection.setPartition, { blockedNodeIds: [], ttlMs: 0 })
      expect(await refusal(call)).toMatch(/^12 .*--enable-fault-injection/)
    }),
  )

  it('keeps the quota', { tags: 'slow' }, () =>
    simulated({ ...plan, load: 'quota' }, async (cluster) => {
      const { submit } = await started(cluster)
      const value = 'v'.repeat(QUOTA_BYTES + 1)
      // PBFT's replicas accept the write that crosses the quota, and then vote for the alarm.
      if (plan.protocol === 'pbft') await submit({ put: { key: 'full', value } })
      for (const request of [{ put: { key: 'x', value } }, { raw: rawPut(value) }])
        expect(await refusal(submit(request))).toMatch(/^8 .*database space exceeded/)
      expect((await submit(GET)).get?.found).toBe(false)
    }),
  )

  it('neither confirms a write nor serves a read at a leader that is cut off', () =>
    simulated(plan, async (cluster) => {
      const { submit, leader, others } = await started(cluster)
      // Opens each of the node's sessions.
      await Promise.all([PUT, PUT, PUT, PUT].map((one) => submit(one)))
      for (const { machine } of others) cluster.network.cut(leader.machine, machine)
      const [written, read] = await Promise.all([refusal(submit(PUT)), refusal(submit(GET))])
      expect(written).toMatch(/^2 outcome unknown: no quorum/)
      expect(read).toMatch(/^(2|14) /)
    }))

  it("runs raw commands on a program's machine, after its check", () =>
    simulated(plan, async (cluster) => {
      const check = (command: Uint8Array) => {
        if (command.length > 3) throw new Error('too long')
      }
      cluster.newMachine = () => Object.assign(new Notes(), { check })
      const { submit, dial, others } = await started(cluster, ({ name, pbft }) => ({
        pbft: pbft && name === 'n1' ? { ...pbft, signsRawCommands: true } : pbft,
      }))
      expect(await refusal(submit(PUT))).toMatch(/^3 .*not the key-value store/)
      expect(await refusal(submit({ raw: b('long') }))).toMatch(/^3 .*too long/)
      expect(await refusal(submit({ raw: b('no') }, others[0]))).toMatch(
        plan === RAFT ? /^9 not leader/ : /^12 .*pbft.signRawCommands/,
      )
      expect(Buffer.from((await submit({ raw: b('yes') })).raw!).toString()).toContain('index')
      const { answer } = await dial().unary(quorate.query, { query: EMPTY, consistency: 2 })
      expect(Buffer.from(answer).toString()).toBe('yes')
    }))
})

it('a follower and a learner of Raft name the leader', { tags: 'slow' }, () =>
  simulated(RAFT, async (cluster) => {
    const { submit, leader, others } = await started(cluster)
    const learner = cluster.newMember(4, [1, 2, 3, 4], { joins: true })
    await cluster.until('a learner', () =>
      cluster.etcd('client').memberAdd({ peerURLs: [learner.peerUrl], isLearner: true }),
    )
    learner.start()
    await cluster.sleep(5_000)
    for (const member of [others[0], learner])
      for (const request of [PUT, GET])
        await expect(submit(request, member)).rejects.toMatchObject({
          code: Code.FAILED_PRECONDITION,
          message: `not leader: the leader is ${leader.label} at ${leader.endpoint}`,
          trailers: {
            'quorate-leader-name': leader.label,
            'quorate-leader-endpoint': leader.endpoint,
            'quorate-not-executed': 'yes',
          },
        })
    expect((await submit(GET)).get?.found).toBe(false)
    for (const member of [leader, others[1]!]) member.kill('process')
    await cluster.sleep(6_000)
    expect(await refusal(submit(PUT, others[0]))).toMatch(/^9 .*knows no leader/)
  }),
)

it('a follower forwards to a leader that has no client port', () =>
  simulated(RAFT, async (cluster) => {
    const { submit } = await started(cluster, ({ name }) =>
      name === 'n1' ? {} : { listenClients: [], leaderPriority: 1 },
    )
    const n1 = cluster.members[0]!
    await cluster.until('another leader', () => !n1.node?.replica.leads && n1.node?.replica.leader)
    expect((await submit(PUT, n1)).put).toEqual({ revision: 2 })
  }))

it("has the caller's rights over Raft, and counts each refusal once", () =>
  simulated({ ...RAFT, tokens: 'simple' }, async (cluster) => {
    const { submit, dial, leader, others } = await started(cluster)
    await cluster.etcd('client').userAdd('bob', 'secret')
    const login = async (user: typeof ROOT) => ({
      token: (await dial().unary(etcdAuth.authenticate, user)).token,
    })
    const bob = await login({ name: 'bob', password: 'secret' })
    const refused = () => leader.node!.requests.audit.counters.get('requests_refused')!
    const before = refused()
    for (const request of [
      PUT,
      GET,
      { delete: GET.get },
      { raw: Uint8Array.of(CommandTag.AUTH_DISABLE) },
    ])
      expect(await refusal(submit(request, leader, bob))).toBe('7 etcdserver: permission denied')
    expect(refused() - before).toBe(4)
    for (const member of [leader, others[0]])
      expect(await refusal(submit(PUT, member))).toBe('3 etcdserver: user name is empty')
    expect(await refusal(submit(PUT, others[0], bob))).toContain(leader.endpoint)
    expect((await submit(PUT, leader, await login(ROOT))).put).toEqual({ revision: 2 })
  }))

it("has the rights of the replica's client key over PBFT, and needs one", { tags: 'slow' }, () =>
  simulated(PBFT, async (cluster) => {
    const { submit } = await started(cluster, ({ name, pbft }) =>
      name === 'n4' ? { pbft: { ...pbft!, client: null } } : {},
    )
    const [n1, n2, , n4] = cluster.members
    expect(await refusal(submit(PUT, n4))).toMatch(
      /^12 .*quorate gateway.*--client-signing-key-file/,
    )
    const admin = new EtcdClient({ endpoints: [n2!.endpoint], dial: cluster.dialFrom('client') })
    await admin.roleAdd('root')
    const user = toHex(n2!.config.pbft!.client!.publicKey)
    await admin.userAdd(user, null)
    await admin.userGrantRole(user, 'root')
    await admin.authEnable()
    for (const request of [PUT, GET])
      expect(await refusal(submit(request, n1))).toBe('7 etcdserver: permission denied')
    expect((await submit(PUT, n2)).put).toEqual({ revision: 2 })
  }),
)
