/**
 * DNS faults. `hangDnsLookups` is an ordinary, temporary fault. `failDnsPermanently` is never
 * undone, so it comes at the end of a run.
 */
import { shuffled } from '../../base/random.js'
import { HUNG_NAME_PAUSE_MS } from '../../rpc/resolver.js'
import { check } from '../../sim/checkers/violation.js'
import type { Cluster } from './cluster.js'
import type { Member } from './member.js'

/** The lookup timeout with glibc's defaults: two attempts of 5 s. */
const TIMEOUT_MS = 10_000
const LOOKUP_MS_MAX = 100
/** The share of eligible runs that test lost hosts, which doubles the length of a run. */
const LOSS_RATE = 0.4

/** Resolves once the cluster has accepted a write, and fails the run if that takes too long. */
type Write = (what: string) => Promise<unknown>

/** Makes lookups hang, either for the member's name or for all names. */
export function hangDnsLookups(cluster: Cluster, { machine }: Member, ms: number): void {
  const { world, network } = cluster
  const isAll = world.chance(0.5)
  const isOfMember = (host: string) => host === machine || network.hosts.get(host) === machine
  const timeoutMs = cluster.one(2_000, TIMEOUT_MS)
  const end = network.dns.silence((host) => isAll || isOfMember(host), timeoutMs)
  world.after(ms, end)
  cluster.faultsEndAt = Math.max(cluster.faultsEndAt, world.now + ms + HUNG_NAME_PAUSE_MS)
  // Reset some connections, because only new connections look up a name.
  for (const stream of [...network.streams])
    if (isOfMember(stream.remote.replace(/:\d+$/, '')) && !stream.isConnecting && world.chance(0.5))
      stream.reset()
}

export async function failDnsPermanently(cluster: Cluster, write: Write): Promise<void> {
  const { plan, world, members } = cluster
  const isFixed = plan.load === 'mixed' && !plan.changesMembers && members.length >= 3
  if (!isFixed || !plan.faults.includes('hanging-name')) return
  await cluster.sleep(Math.max(0, cluster.faultsEndAt - world.now))
  await cluster.until('all members are connected', () =>
    members.every(({ node }) => node?.members.list.every(({ id }) => node.members.isConnected(id))),
  )
  await (world.chance(LOSS_RATE) ? loseHosts : loseServer)(cluster, write)
}

/** DNS fails for all names, and all connections are reset. No address changes. */
async function loseServer(cluster: Cluster, write: Write): Promise<void> {
  const { network, world } = cluster
  world.tell(() => 'DNS fails for good')
  network.dns.silence(() => true, TIMEOUT_MS)
  for (const stream of [...network.streams]) if (!stream.isConnecting) stream.reset()
  await write('a write succeeds without DNS')
  cluster.mark('dns-lost')
}

/** Loses as many hosts as the cluster tolerates, hangs their names, and restarts another member. */
async function loseHosts(cluster: Cluster, write: Write): Promise<void> {
  const { network, world, plan } = cluster
  const [restarted, staying, ...others] = shuffled(world.random, cluster.members)
  if (restarted === undefined || staying?.process == null) return
  const lost = others.slice(0, Math.floor((plan.members - 1) / (plan.protocol === 'raft' ? 2 : 3)))
  world.tell(() => `${lost.map(({ label }) => label)} are lost, and their names hang`)
  network.dns.silence((host) => lost.some(({ machine }) => machine === host), TIMEOUT_MS)
  for (const member of lost) {
    member.kill('process')
    network.off.add(member.machine)
  }
  // Wait until the lost names have timed out once. The first lookup cannot know that it will hang,
  // but later ones must not fill the thread pool.
  await cluster.sleep(TIMEOUT_MS + HUNG_NAME_PAUSE_MS + world.int(3_000, 5_000))
  const askedAt = world.now
  await network.dns.poolOf({ ...staying, process: staying.process }).lookUp('database')
  const ms = world.now - askedAt
  check(ms <= LOOKUP_MS_MAX, 'lookups-left', () => `a program waits ${ms} ms for a lookup`)
  restarted.kill('process')
  restarted.start()
  await write('the majority serves again')
  cluster.mark('host-lost')
}
