/**
 * Runs one seed with whole nodes. They form a cluster, the real clients use it under faults, and
 * all members must then serve the same store.
 */

import { seededRandom } from '../../base/random.js'
import { DeployWorkload } from './deploys.js'
import { FalseVotes } from './false-votes.js'
// Preload the lazily imported modules, since their initialization must not consume a run's entropy.
import '../../client/pbft/engine.js'
import '../../node/start/find-cluster.js'
import '../../node/protocols/pbft.js'
import '../../node/protocols/raft.js'
import 'jose'
import type { EtcdClient } from '../../client/etcd/client.js'
import type { ProtocolName } from '../../consensus/protocols.js'
import { check, Violation } from '../../sim/checkers/violation.js'
import type { SeedFailure, SeedReport } from '../../sim/run/options.js'
import { World } from '../../sim/world.js'
import { Replacements } from '../../tables/simulation/replace.js'
import { AdversaryLoad } from './adversary/load.js'
import { appliedChecks } from './applied-checks.js'
import { ArchiveWorkload } from './archive/archiving.js'
import { BUCKET_FAULTS } from './archive/bucket.js'
import { SharedArchiveWorkload, WRITERS_FAULTS } from './archive/writers.js'
import { AUTO_JOIN_FAULTS, AutoJoinWorkload } from './auto-join/auto-join.js'
import { holdLeases, LockContenders } from './clients/holders.js'
import { compactAndBackUp, recordHistory, useKeys, watchKey, write } from './clients/keys.js'
import { probe } from './clients/probes.js'
import { fillAndEmpty, fillStore, writeInBulk } from './clients/space.js'
import { changePasswords, poseAsMember, sendForbiddenRequests } from './clients/users.js'
import { Cluster } from './cluster.js'
import { CostlyReads } from './costly-reads.js'
import { simulateCrypto } from './cpu.js'
import { injectFaults } from './faults.js'
import { FIRST_START_FAULTS, FirstStart, withFirstStart } from './first-start.js'
import { replaceGlobals } from './globals.js'
import { failDnsPermanently } from './lost-names.js'
import { MOVES_FAULTS, RelocationWorkload } from './moves/moves.js'
import { Operator } from './operator.js'
import { CpuOverload } from './overload/cpu-load.js'
import { Overload } from './overload/load.js'
import {
  ADVERSARY,
  ARCHIVE,
  AUTO_JOIN,
  COSTLY_READS,
  CPU_OVERLOAD,
  DEPLOY,
  drawPlan,
  FALSE_VOTES,
  FIRST_START,
  MOVES,
  OVERLOAD,
  RESTORES,
  SECOND_WRITER,
  SHARED_WATCHES,
  STARVATION,
  withAdversary,
  withArchive,
  withAutoJoin,
  withCostlyReads,
  withCpuOverload,
  withFalseVotes,
  withMoves,
  withOverload,
  withProgress,
  withReads,
  withRestores,
  withSharedWatches,
  withStarvation,
  withWriters,
} from './plan.js'
import { ReplicaOperator } from './replica-operator.js'
import { RestoreWorkload } from './restores.js'
import { Runtime } from './runtime.js'
import { SharedWatches } from './shared-watches.js'
import { Starvation } from './starvation/load.js'
import { useTables } from './tables/instances.js'
import { checkProgress } from './tables/progress/run.js'
import { DirectReads } from './tables/reads.js'

/** XORed into the seed, to give the plan and the nodes' entropy their own random streams. */
const PLAN_STREAM = 0x706c_616e
const ENTROPY_STREAM = 0x6e6f_6e63

export interface NodesOptions {
  readonly seed: number
  readonly protocol: ProtocolName
  /** The duration of fault injection, in simulated ms. */
  readonly forMs: number
  /** The number of initial members. Default: the seed chooses. */
  readonly nodes?: number | null
  /** The kinds of faults. Default: the seed chooses. */
  readonly faults?: readonly string[] | null
  /** The clients are instances of a service on `quorate/tables`. */
  readonly tables?: boolean
  /** With `tables`: the load is open-loop, and work has deadlines. */
  readonly progress?: boolean
  /** With `tables` and Raft: each member reads its own store, while the members change. */
  readonly reads?: boolean
  /** Receives the nodes' logs, the faults and the writes. */
  readonly trace?: (line: string) => void
}

/** Runs one seed. It replaces this thread's timers, so nothing else may run until it resolves. */
export async function runNodes(options: NodesOptions): Promise<SeedReport> {
  const { seed, protocol, forMs, nodes = null, faults = null, trace = null } = options
  const world = new World(seed, trace)
  const random = seededRandom(seed ^ PLAN_STREAM)
  const first = drawPlan(random, { ...options, nodes, faults })
  const drawn = faults?.includes(ARCHIVE) === true ? withArchive(first, random, nodes) : first
  const isFirstStart = faults?.includes(FIRST_START) === true
  const isAutoJoin = faults?.includes(AUTO_JOIN) === true
  const usual = isFirstStart ? withFirstStart(drawn) : drawn
  const reading = options.reads === true ? withReads(usual, nodes) : usual
  const loaded = options.progress === true ? withProgress(usual) : reading
  const isMoves = faults?.includes(MOVES) === true
  const joining = isAutoJoin ? withAutoJoin(drawn, faults) : loaded
  const moving = isMoves ? withMoves(drawn, faults, nodes) : joining
  const voting = faults?.includes(FALSE_VOTES) === true ? withFalseVotes(drawn, random) : moving
  const shared = faults?.includes(SHARED_WATCHES) ? withSharedWatches(drawn, random, nodes) : voting
  const attacked = faults?.includes(ADVERSARY) === true ? withAdversary(drawn, random) : shared
  const offered = faults?.includes(OVERLOAD) === true ? withOverload(drawn, random) : attacked
  const slowed = faults?.includes(CPU_OVERLOAD) === true ? withCpuOverload(drawn, random) : offered
  const starved = faults?.includes(STARVATION) ? withStarvation(drawn, random, nodes) : slowed
  const costly = faults?.includes(COSTLY_READS) ? withCostlyReads(drawn, random, nodes) : starved
  const restored = faults?.includes(RESTORES) ? withRestores(drawn, random, nodes) : costly
  const plan = faults?.includes(SECOND_WRITER) === true ? withWriters(drawn, random) : restored
  const hasCpuCosts = plan.load === CPU_OVERLOAD || plan.load === STARVATION
  const kinds = [
    ...plan.faults,
    ...(isFirstStart ? FIRST_START_FAULTS : []),
    ...(isAutoJoin ? AUTO_JOIN_FAULTS : []),
    ...(isMoves ? MOVES_FAULTS : []),
    ...(plan.load === 'journal' ? [DEPLOY] : []),
    ...(plan.load === 'votes' ? [FALSE_VOTES] : []),
    ...(plan.load === SHARED_WATCHES || plan.load === RESTORES ? [plan.load] : []),
    ...(plan.load === 'adversary' ? [ADVERSARY] : []),
    ...(plan.load === 'overload' ? [OVERLOAD] : []),
    ...(hasCpuCosts || plan.load === COSTLY_READS ? [plan.load] : []),
    ...(plan.load === 'archive' ? BUCKET_FAULTS : []),
    ...(plan.load === 'writers' ? WRITERS_FAULTS : []),
  ]
  world.tell(() => JSON.stringify(plan))
  const runtime = new Runtime(world)
  const struck = new Map<string, number>()
  const restore = replaceGlobals(runtime, seededRandom(seed ^ ENTROPY_STREAM))
  const replacements = new Replacements()
  try {
    if (hasCpuCosts) simulateCrypto(runtime, replacements)
    const cluster = new Cluster(runtime, plan)
    const firstStart = isFirstStart ? new FirstStart(cluster, struck) : null
    const moves = isMoves ? new RelocationWorkload(cluster, struck) : null
    const starter = isAutoJoin ? new AutoJoinWorkload(cluster, struck) : (moves ?? firstStart)
    await runtime.run(() => direct(cluster, { forMs, struck, starter, replacements }))
    const failure = runtime.failure === null ? null : failureOf(runtime.failure.error, world)
    return {
      ...{ seed, protocol, failure, verdict: failure === null ? 'ok' : 'failed' },
      traceHash: world.hash.toString(16).padStart(8, '0'),
      ...{ steps: world.events, events: world.events, simulatedMs: world.now },
      ...{ nodes: plan.members, faultFree: kinds.length === 0, kinds },
      faults: Object.fromEntries(struck),
      operations: cluster.history.operations,
      checks: appliedChecks(plan, cluster.marks),
      marks: Object.fromEntries(cluster.marks),
      ...(cluster.measures.size > 0 && { measures: Object.fromEntries(cluster.measures) }),
      ...{ undecided: 0, quorum: null, notes: {} },
    }
  } finally {
    replacements.undo()
    restore()
  }
}

interface Direction {
  readonly forMs: number
  readonly struck: Map<string, number>
  /** A workload that starts the members itself, or null. */
  readonly starter: FirstStart | AutoJoinWorkload | RelocationWorkload | null
  /** The patches that a workload applies to modules. They are undone when the run ends. */
  readonly replacements: Replacements
}

async function direct(cluster: Cluster, direction: Direction): Promise<void> {
  const { forMs, struck, starter, replacements } = direction
  const { world, plan, members, network, runtime } = cluster
  if (plan.load === 'writers') return new SharedArchiveWorkload(cluster, struck).run(forMs)
  if (plan.load === 'overload') return new Overload(cluster, struck).run(forMs)
  if (plan.load === 'cpu-overload') return new CpuOverload(cluster, struck, replacements).run(forMs)
  if (plan.load === 'starvation') return new Starvation(cluster, struck, replacements).run(forMs)
  const own = ownLoadOf(cluster, struck)
  for (const member of starter === null ? members : []) {
    const start = () => member.isSupervised && member.start()
    void cluster.sleep(world.int(0, plan.lateMsMax)).then(start)
  }
  // Skip the observer if the store compacts automatically, since its watch could miss revisions.
  const isObserved = own === null && plan.load !== 'progress' && plan.load !== 'reads'
  if (isObserved) void recordHistory(cluster, cluster.etcd('observer'))
  const clients = Promise.all([starter?.run(), own?.work(), ...clientsOf(cluster, struck)])
  clients.catch(runtime.fail)
  // These runs are short, so the faults wait until the cluster has formed.
  if (plan.load === 'reads' || plan.load === 'costly-reads')
    await cluster.until('a write succeeds', () => cluster.history.operations.ok > 0)
  void injectFaults(cluster, struck)
  await cluster.sleep(forMs)
  world.tell(() => 'the faults end')
  cluster.healedAt = world.now
  network.heal()
  await clients
  await (isObserved ? compareMembers(cluster, cluster.etcd('judge')) : own?.judge())
  for (const member of members) {
    // Cancel any restart that a fault still has scheduled.
    member.isSupervised = false
    member.stop()
  }
  await cluster.until('all members stop', () => members.every(({ process }) => process === null))
}

function ownLoadOf(
  cluster: Cluster,
  struck: Map<string, number>,
): { work(): Promise<unknown>; judge(): Promise<unknown> } | null {
  const { load } = cluster.plan
  if (load === 'journal') return new DeployWorkload(cluster, struck)
  if (load === SHARED_WATCHES) return new SharedWatches(cluster, struck)
  if (load === RESTORES) return new RestoreWorkload(cluster, struck)
  if (load === 'archive') return new ArchiveWorkload(cluster, struck)
  if (load === 'adversary') return new AdversaryLoad(cluster, struck)
  return load === 'votes' ? new FalseVotes(cluster, struck) : null
}

function clientsOf(cluster: Cluster, struck: Map<string, number>): Promise<void>[] {
  const { plan, world } = cluster
  if (plan.load === 'archive' || plan.load === 'votes' || plan.load === 'adversary') return []
  if (plan.load === SHARED_WATCHES || plan.load === RESTORES) return []
  if (plan.load === 'bulk') return [writeInBulk(cluster)]
  if (plan.load === 'tables') return [useTables(cluster)]
  if (plan.load === 'progress') return [checkProgress(cluster)]
  if (plan.load === 'costly-reads') return [new CostlyReads(cluster, struck).run()]
  if (plan.load === 'reads') return [new DirectReads(cluster).run()]
  if (plan.load === 'light' || plan.load === 'sparse') return [useKeys(cluster, cluster.etcd('c1'))]
  const probes = cluster.members.map((member) => probe(cluster, member))
  const operate = () => new (plan.protocol === 'raft' ? Operator : ReplicaOperator)(cluster).work()
  if (plan.load === 'journal') return [...probes, operate()]
  const keys = [
    ...['c1', 'c2'].map((machine) => useKeys(cluster, cluster.etcd(machine))),
    useOwnApi(cluster),
    watchKey(cluster, cluster.etcd('c2')),
  ]
  if (plan.load === 'quota') return [...probes, ...keys, fillStore(cluster, cluster.etcd('filler'))]
  if (plan.load === 'emptied')
    return [...probes, ...keys, fillAndEmpty(cluster, cluster.etcd('filler'))]
  const root = cluster.etcd('operator')
  const contest = new LockContenders(cluster, cluster.one('lock', 'election'))
  const some = (...clients: (() => Promise<void>)[]) =>
    world.chance(0.6) ? clients.map((client) => client()) : []
  const hasUsers = plan.tokens !== null
  return [
    ...probes,
    ...keys,
    ...some(() => compactAndBackUp(cluster, root)),
    ...some(() => holdLeases(cluster, cluster.etcd('c1'))),
    ...some(...['c1', 'c2', 'c3'].map((machine) => () => contest.enter(machine))),
    ...(hasUsers ? some(() => sendForbiddenRequests(cluster, root)) : []),
    ...(hasUsers ? some(() => changePasswords(cluster, root)) : []),
    // Without a secret or authentication, anyone who reaches the peer port may change members.
    ...(hasUsers || plan.hasSecret ? [poseAsMember(cluster)] : []),
    ...(plan.changesMembers ? [operate()] : []),
  ]
}

async function useOwnApi(cluster: Cluster): Promise<void> {
  await useKeys(cluster, await cluster.loadedQuorate('c3'))
}

/** Checks that a last write succeeds, and that all members have the same store at its revision. */
async function compareMembers(cluster: Cluster, client: EtcdClient): Promise<void> {
  const { history } = cluster
  const writeLast = (what: string) =>
    cluster.until(what, async () => {
      const error = await write(cluster, '/last', (value) => client.put('/last', value))
      if (error !== null) throw error
      return true
    })
  await writeLast('a write succeeds')
  const revision = history.highest
  await cluster.until('the watch reaches the last write', () => history.revision >= revision)
  const hashes = new Set<number>()
  for (const { label, endpoint } of cluster.members) {
    await cluster.until(`${label} serves`, () => client.ping(endpoint).then(() => true))
    const { hash } = await cluster.until(`${label} has a hash`, () =>
      client.hashKv(endpoint, revision),
    )
    hashes.add(hash)
  }
  check(hashes.size === 1, 'same-store', () => `the members differ at revision ${revision}`)
  await failDnsPermanently(cluster, writeLast)
}

function failureOf(error: unknown, { now: atMs, events: atStep }: World): SeedFailure {
  if (error instanceof Violation)
    return { invariant: error.invariant, message: error.message, atMs, atStep }
  const isError = error instanceof Error
  const message = isError ? (error.stack ?? error.message) : String(error)
  return { invariant: isError ? error.name : 'thrown', message, atMs, atStep }
}
