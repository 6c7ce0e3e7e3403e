/** The phases after the faults: a quorum must recover on its own, then the other nodes catch up. */

import type { Core } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { SLOWNESS } from '../slow-links.js'
import { CORRUPTION_KINDS } from '../swarm.js'
import type { Demands } from './options.js'
import { type Phases, until } from './phases.js'
import { drawQuorum } from './quorum.js'
import { catchUpUnderLoad, checkIdleWork, makeNodesLag, type RecoveryContext } from './recovery.js'
import { checkLogRepair, checkSnapshotRepair } from './rotting.js'
import { executeForEachClient } from './starvation.js'

/** Time for the processes of a quorum to start and read their disks (ms). */
const UP_MS_MAX = 20_000
/** Time for a running quorum to elect a leader, in maximum election timeouts. */
const LEADER_TIMEOUTS = 10

/** Changes the members or their keys during the faults. */
export interface MemberOperator {
  start(): void
  /** Starts no further changes, but completes those in progress. */
  finish(): void
  readonly isSettled: boolean
}

export interface HealingContext<M extends { readonly type: string }, R, O, C extends Core<M, R>>
  extends RecoveryContext<M, R, O, C> {
  /** The operator that changes the membership, or null if the members stay the same. */
  readonly operator: MemberOperator | null
  readonly demands: Demands
}

/** In runs with membership changes, ends all faults and waits until the membership is settled. */
export function* completeChanges<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  run: HealingContext<M, R, O, C>,
): Phases {
  const { operator, cluster, nemesis, workload, healMs, checks } = run
  if (operator === null) return
  nemesis.stop()
  operator.finish()
  // Learners are promoted one at a time, each with its own timeout.
  const voted = new Set<NodeId>()
  const hasNewVoter = () => cluster.membership.voters.some((id) => !voted.has(id))
  do {
    for (const id of cluster.membership.voters) voted.add(id)
    const demand = 'liveness: changes of the members are completed'
    const isDone = () => operator.isSettled || hasNewVoter()
    const isOutpaced = detectOutpacedLearner(run)
    yield until(healMs, () => isDone() || isOutpaced(), demand)
    if (isDone()) continue
    workload.paused = true
    yield until(healMs, isDone, `${demand} without load`)
    workload.paused = false
  } while (!operator.isSettled)
  checks['changes-complete'] = true
}

/**
 * Returns a function that reports whether the load outpaces a learner: after half of the time
 * limit it still advances, but lags by more than an election timeout. The leader must not promote
 * it. This happens because a sole voter can commit as fast as a small replication window sends.
 */
function detectOutpacedLearner<M extends { readonly type: string }, R, O, C extends Core<M, R>>({
  world,
  swarm,
  cluster,
  healMs,
}: HealingContext<M, R, O, C>): () => boolean {
  let dueAt = world.now + healMs / 2
  let before: ReturnType<typeof cluster.progressOf> | null = null
  return () => {
    if (world.now < dueAt) return false
    const members = cluster.sound.filter((id) => cluster.membership.has(id))
    const [earlier, progress] = [before, cluster.progressOf(new Set(members))]
    before = progress
    dueAt = world.now + swarm.electionTicks * swarm.tickMs
    if (earlier === null) return false
    return progress.applied > earlier.applied && progress.applied < earlier.committed
  }
}

/**
 * Returns the nodes that must recover on their own, or null if all are needed. Nodes with a
 * corrupted disk are excluded, because any other node may hold the only copy of what they lost.
 */
export function chooseQuorum<M extends { readonly type: string }, R, O, C extends Core<M, R>>({
  seed,
  swarm,
  cluster,
  nemesis,
  operator,
  checks,
}: HealingContext<M, R, O, C>): ReadonlySet<NodeId> | null {
  const damaged = nemesis.executed.flatMap(({ kind, met }) =>
    CORRUPTION_KINDS.has(kind) ? met : [],
  )
  const quorum = drawQuorum(seed, cluster, damaged)
  const name = operator === null ? 'quorum-alone' : 'quorum-alone-after-changes'
  if (!swarm.faultFree) checks[name] = quorum !== null
  return quorum
}

/**
 * Ends the faults, and stops all nodes that the quorum does not need. The quorum must soon have a
 * leader, answer all requests and reach equal states.
 */
export function* healQuorum<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  run: HealingContext<M, R, O, C>,
  quorum: ReadonlySet<NodeId> | null,
): Phases {
  const { sim, swarm, world, cluster, nemesis, workload, healMs, demands } = run
  const core = quorum ?? new Set(cluster.sound)
  world.tell(() => `faults end; who goes on: ${[...core].sort()}`)
  workload.faulty = false
  nemesis.stop(new Set(cluster.sound.filter((id) => !core.has(id))))
  yield until(UP_MS_MAX, () => cluster.isUp(core), 'liveness: a quorum is up')
  const leaderMs = sim.leaderMs ?? LEADER_TIMEOUTS * 2 * swarm.electionTicks * swarm.tickMs
  const slowness = swarm.slowLinkMs === undefined ? 1 : SLOWNESS
  yield until(slowness * leaderMs, () => cluster.isLed(core), 'liveness: a quorum has a leader')
  const { load } = workload
  const before = load.counts().ok
  const progress = () => load.counts().ok >= before + demands.progress
  const { length: asked } = workload.asked
  const what = () =>
    workload.asked.length > asked ? 'operations succeed again' : 'operations are asked again'
  yield until(healMs, progress, () => `liveness: ${what()}`)
  const enough = () => load.counts().ok >= demands.operations
  workload.hurried = true
  yield until(10 * healMs, enough, 'liveness: operations go on to succeed')
  workload.finish()
  const answered = () => workload.idle && cluster.isIdle(core)
  yield until(healMs, answered, 'liveness: all requests are answered')
  yield* executeForEachClient(run)
  // Also wait for what faulty replicas have committed: one may execute a lease's expiry first.
  const hasAll = () =>
    cluster.progressOf(core).applied >= cluster.progressOf(cluster.faulty.ids).committed
  const settled = () => load.isSettled === undefined || (load.isSettled() && hasAll())
  yield until(healMs, settled, 'liveness: what was due has happened')
  yield* converge(run, core, 'liveness: equal states')
}

/** Restarts the nodes outside the quorum, waits until they catch up, and runs the last phases. */
export function* healRest<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  run: HealingContext<M, R, O, C>,
  quorum: ReadonlySet<NodeId> | null,
): Phases {
  const { swarm, world, cluster, nemesis, healMs } = run
  const measuresRecovery = swarm.limits?.areSmall === true
  if (measuresRecovery && quorum === null) yield* makeNodesLag(run)
  world.tell(() => 'the rest starts again')
  nemesis.reviveRest()
  if (measuresRecovery) yield* catchUpUnderLoad(run)
  yield* converge(run, new Set(cluster.sound), 'liveness: the rest catches up')
  // Nodes that have lost data must follow too, unless they refused to start.
  const following = () => new Set([...cluster.sound, ...cluster.following])
  yield until(healMs, () => cluster.isEqual(following()), 'liveness: the frail follow')
  if (measuresRecovery) yield* checkIdleWork(run)
  if (swarm.rotsAtEnd !== true || swarm.faultFree) return
  yield* checkLogRepair(run)
  yield* converge(run, new Set(cluster.sound), 'liveness: equal states after logs have rotted')
  yield* checkSnapshotRepair(run)
  yield* converge(run, new Set(cluster.sound), 'liveness: equal states after files have rotted')
}

/**
 * Waits until the nodes have equal states and a leader. With PBFT, some replicas can remain outside
 * the current view until another request arrives, so the clients send one. Otherwise the wait could
 * hang:
 * 1. A Byzantine primary proposes and votes as late as it can.
 * 2. Two of seven replicas time out at one index each, and leave the view. The others continue in
 *    it, and then there are no more requests.
 * 3. Five replicas are left in the view, one of them the Byzantine one. They join the other two
 *    only when a request needs them.
 */
function* converge<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  run: HealingContext<M, R, O, C>,
  ids: ReadonlySet<NodeId>,
  demand: string,
): Phases {
  const { sim, cluster, healMs } = run
  if (sim.quorumIsLed === true) {
    yield until(healMs, () => cluster.isEqual(ids), demand)
    if (!cluster.isLed(ids)) yield* executeForEachClient(run)
  }
  yield until(healMs, () => cluster.isConverged(ids), demand)
}
