/** Injects random process, network and disk faults. Each fault has a limited duration. */
import { shuffled } from '../../base/random.js'
import type { Cluster } from './cluster.js'
import { hangDnsLookups } from './lost-names.js'
import type { Member } from './member.js'
import type { NodeFault } from './plan.js'

/**
 * The longest fault. It exceeds the request timeout, and the time for which a leaderless member
 * delays connections.
 */
const LASTS_MS_MAX = 7_000

interface Strike {
  readonly cluster: Cluster
  /** The target of the fault. The leader is chosen more often than other members. */
  readonly member: Member
  readonly ms: number
}

const FAULTS: { readonly [K in NodeFault]: (strike: Strike) => void } = {
  kill: (strike) => stopAndRestart(strike, () => strike.member.kill('process')),
  'power-loss': (strike) => stopAndRestart(strike, () => strike.member.kill('power')),
  stop: (strike) => stopAndRestart(strike, () => strike.member.stop()),
  // The members restart at different times, so the first has to wait for a majority.
  'restart-all': ({ cluster }) => {
    for (const member of cluster.members.filter(({ isSupervised }) => isSupervised)) {
      const ms = cluster.one(100, cluster.world.int(0, LASTS_MS_MAX))
      stopAndRestart({ cluster, member, ms }, () => member.kill('power'))
    }
  },
  // Do not suspend a member that is stopping, as it would miss its shutdown deadline.
  suspend: ({ member, ms }) => {
    if (!member.isStopping) member.process?.suspend(ms)
  },
  partition: (strike) => cut(strike, ['in', 'out']),
  'one-way-cut': (strike) => cut(strike, [strike.cluster.one('in', 'out')]),
  reset: (strike) => {
    for (const stream of someStreams(strike)) stream.reset()
  },
  'half-open': (strike) => {
    for (const stream of someStreams(strike)) stream.drop()
  },
  'slow-reader': ({ cluster, member, ms }) => {
    const machine = cluster.one(member.machine, cluster.one(...cluster.clientMachines))
    cluster.network.slow.set(machine, cluster.one(1, 10))
    cluster.world.after(ms, () => cluster.network.slow.delete(machine))
  },
  'slow-disk': ({ cluster, member, ms }) => {
    member.disk.syncMs = cluster.one(30, 300)
    cluster.world.after(ms, () => {
      member.disk.syncMs = cluster.plan.syncMs
    })
  },
  'hanging-name': ({ cluster, member, ms }) => hangDnsLookups(cluster, member, ms),
}

/** Injects random faults until the fault phase ends, and counts them by kind in `struck`. */
export async function injectFaults(cluster: Cluster, struck: Map<string, number>): Promise<void> {
  const { plan, world } = cluster
  while (plan.faults.length > 0 && (await cluster.pause(plan.faultMs))) {
    const members = cluster.members.filter(({ isSupervised }) => isSupervised)
    if (members.length === 0) continue
    const leader = members.find(({ node }) => node?.status.numbers().isLeader === true)
    const member = leader !== undefined && world.chance(0.4) ? leader : cluster.one(...members)
    const kind = cluster.one(...plan.faults)
    const ms = world.int(10, cluster.one(300, 2_000, LASTS_MS_MAX))
    world.tell(() => `fault: ${kind} at ${member.label} for ${ms} ms`)
    struck.set(kind, (struck.get(kind) ?? 0) + 1)
    cluster.faultsEndAt = Math.max(cluster.faultsEndAt, world.now + ms)
    FAULTS[kind]({ cluster, member, ms })
  }
}

/** Calls `end` to stop the member's process, and restarts the member `ms` after it has exited. */
export function stopAndRestart({ cluster, member, ms }: Strike, end: () => void): void {
  const { process } = member
  if (process === null) return
  end()
  const startAgain = async (): Promise<void> => {
    while (member.process === process) await cluster.sleep(50)
    await cluster.sleep(ms)
    if (member.isSupervised) member.start()
  }
  void startAgain()
}

/** Partitions the member and perhaps others from the remaining members, and from some clients. */
function cut({ cluster, member, ms }: Strike, ways: readonly ('in' | 'out')[]): void {
  const { network, world } = cluster
  const others = shuffled(world.random, cluster.members)
    .filter((one) => one !== member)
    .map(({ machine }) => machine)
  const inside = [member.machine, ...others.splice(0, world.int(0, others.length >> 1))]
  const outside = [...others, ...[...cluster.clientMachines].filter(() => world.chance(0.3))]
  for (const a of inside)
    for (const b of outside)
      for (const way of ways) world.after(ms, way === 'in' ? network.cut(b, a) : network.cut(a, b))
}

function someStreams({ cluster, member }: Strike) {
  return [...cluster.network.streams].filter(
    ({ owner, isConnecting }) =>
      owner.machine === member.machine && !isConnecting && cluster.world.chance(0.5),
  )
}
