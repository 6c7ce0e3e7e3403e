/** What members say while they join, and what a learner says without its voter. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { EtcdClient } from '../../../../src/client/index.js'
import type { Cluster } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { openTables, queue, table } from '../../../../src/tables/index.js'
import { simulated } from './simulated.js'

const SLOW = { tags: ['slow'] }
const PLAN = {
  syncMs: 0.2,
  network: { latencyMs: 0.2, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 },
  protocol: 'raft',
  nameLength: 0,
  hasSecret: false,
  hasPriorities: false,
  changesMembers: false,
  timing: { electionTimeoutMs: 1_000, heartbeatMs: 100, tickMs: 50 },
} as const

function withAdded(
  { members, isLearner = false }: { members: number; isLearner?: boolean },
  script: (cluster: Cluster, added: Member) => Promise<void>,
): Promise<void> {
  return simulated({ ...PLAN, members }, async (cluster) => {
    cluster.healedAt = 0
    await start(cluster, ...cluster.members)
    const all = Array.from({ length: members + 1 }, (_, at) => at + 1)
    const added = cluster.newMember(members + 1, all, { joins: true })
    await cluster.etcd('operator').memberAdd({ peerURLs: [added.peerUrl], isLearner })
    await script(cluster, added)
  })
}

function start(cluster: Cluster, ...members: Member[]): Promise<boolean> {
  for (const member of members) member.start()
  return cluster.until('ready', () => members.every(({ node }) => node?.status.notReady() === null))
}

/** Collects the log lines of all members from now on. */
function logOf({ world }: Cluster): string[] {
  const lines: string[] = []
  world.tell = (line) => void lines.push(line())
  return lines
}

it('a member that starts long after it was added is not called unreachable', SLOW, () =>
  withAdded({ members: 1 }, async (cluster, added) => {
    await cluster.sleep(11_000)
    const { node, process } = cluster.members[0]!
    const kinds = new Set<string>()
    const look = () => node!.status.problems.list().map(({ kind }) => kinds.add(kind))
    process!.after(0, () => setInterval(look, 1))
    await start(cluster, added)
    expect([...kinds]).toEqual(['not-joined'])
  }),
)

it('no refusal is logged while a follower has yet to learn of a new member', SLOW, () =>
  simulated(
    { ...PLAN, members: 3, timing: { ...PLAN.timing, electionTimeoutMs: 5_000 } },
    async (cluster) => {
      await start(cluster, ...cluster.members)
      const leader = cluster.members.find(({ node }) => node?.replica.leads)!
      const late = cluster.members.findLast((one) => one !== leader)!
      const added = cluster.newMember(4, [cluster.members.indexOf(leader) + 1, 4], { joins: true })
      const log = logOf(cluster)
      const heal = cluster.network.cut(leader.machine, late.machine)
      const operator = new EtcdClient({ dial: cluster.dialFrom('c'), endpoints: [leader.endpoint] })
      await operator.memberAdd({ peerURLs: [added.peerUrl], isLearner: false })
      const refusals = () =>
        [...late.node!.status.counters()].find(([name]) => /refusals/.test(name))![1]
      const before = refusals()
      cluster.healedAt = 0
      added.start()
      await cluster.until('a refusal', () => refusals() > before, 1)
      heal()
      await start(cluster, added)
      expect(log.filter((line) => /not a peer|stranger/.test(line))).toEqual([])
    },
  ),
)

it('a new member that nobody can reach says so', SLOW, () =>
  withAdded({ members: 1 }, async (cluster, added) => {
    const log = logOf(cluster)
    added.config = { ...added.config, listenPeers: [{ host: added.machine, port: 1 }] }
    added.start()
    await cluster.sleep(15_000)
    const warning = log.find((line) => /^n2: .*no-quorum/.test(line))
    expect(warning).toContain(
      '0 of 1 voters (n1: it responds, but no connection of its own arrives)',
    )
  }),
)

it('a learner without its voter is not ready and names the voter, also after a restart', SLOW, () =>
  withAdded({ members: 1, isLearner: true }, async (cluster, learner) => {
    await start(cluster, learner)
    cluster.members[0]!.kill('process')
    for (let starts = 0; starts < 2; starts++) {
      const log = logOf(cluster)
      learner.start()
      await cluster.sleep(15_000)
      expect(learner.node?.status.notReady()).toBe('no leader')
      expect(log.join('\n')).toContain('0 of 1 voters (n1: its peer port refuses connections)')
      expect(log.join('\n')).not.toContain('not copied')
      learner.kill('process')
    }
  }),
)

it("a learner's port refuses watches, live queries and workers, and each says so once", SLOW, () =>
  withAdded({ members: 1, isLearner: true }, async (cluster, learner) => {
    const printed = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => printed.mockRestore())
    await start(cluster, learner)
    const options = { ...cluster.clientOptions('program'), endpoints: [learner.endpoint] }
    const open = () =>
      openTables(new EtcdClient(options), { rows: table<number>(), jobs: queue<number>() })
    const watch = new EtcdClient(options).watch('key')
    const live = open()
      .watch(({ rows }) => rows.get('key'))
      .next()
    open().work('jobs', () => {})
    const endpoints = [learner.endpoint, cluster.members[0]!.endpoint]
    const served = new EtcdClient({ ...options, endpoints })
    for (let n = 0; n < 15; n++) await served.put('other', '').then(() => cluster.sleep(1_000))
    const warnings = printed.mock.calls.map(([text]) => String(text))
    expect(warnings).toEqual(Array(3).fill(expect.stringMatching(/n2:2379 is a learner/)))

    const { members } = await served.memberList()
    await served.memberPromote(members.find(({ isLearner }) => isLearner)!.ID)
    await Promise.all([watch.created, live])
  }),
)
