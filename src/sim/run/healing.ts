/** The phases after the faults: first a quorum has to recover without the other nodes, then they catch up. */
import type { Core } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { check } from '../checkers/violation.js'
import type { Demands } from './options.js'
import { type Phases, until } from './phases.js'
import { beIdle, followWriters, leaveBehind, type Recovering } from './recovery.js'

/** Maximum number of rounds in which every client starts one more operation. */
const ASK_ROUNDS_MAX = 8
/** Time for the processes of a quorum to start and read their disks (ms). */
const UP_MS_MAX = 20_000
/** Time for a running quorum to elect a leader, in maximum election timeouts. */
const LEADER_TIMEOUTS = 10

/** Changes the members or their keys during the faults. */
export interface MemberOperator {
  start(): void
  /** From now on it only completes the changes that it has begun. */
  finish(): void
  /** Whether all changes are complete. */
  readonly isSettled: boolean
}

/** What these phases need from their run. */
export interface Healing<M extends { readonly type: string }, R, O, C extends Core<M, R>>
  extends Recovering<M, R, O, C> {
  /** The nodes that have to recover without the others. Null: all are needed. */
  readonly quorum: ReadonlySet<NodeId> | null
  /** Null: the members stay the same. */
  readonly operator: MemberOperator | null
  readonly demands: Demands
}

/**
 * Ends the faults, and stops all nodes that the quorum does not need. The quorum must soon have a
 * leader, answer all requests and reach equal states.
 */
export function* healQuorum<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  run: Healing<M, R, O, C>,
): Phases {
  const { sim, swarm, world, cluster, nemesis, workload, healMs, demands } = run
  if (run.operator !== null) {
    // All changes are completed first, as every final member has to recover.
    nemesis.stop()
    run.operator.finish()
    const settled = () => run.operator?.isSettled === true
    const demand = 'liveness: changes of the members are completed'
    const half = world.now + healMs / 2
    yield until(healMs, () => settled() || world.now >= half, demand)
    // A learner gains nothing while clients write all that replication can carry.
    if (!settled()) {
      workload.calm = true
      yield until(healMs / 2, settled, demand)
      workload.calm = false
    }
  }
  const core = run.quorum ?? new Set(cluster.sound)
  world.tell(() => `faults end; who goes on: ${[...core].sort()}`)
  workload.faulty = false
  nemesis.stop(new Set(cluster.sound.filter((id) => !core.has(id))))
  yield until(UP_MS_MAX, () => cluster.isUp(core), 'liveness: a quorum is up')
  const leaderMs = sim.leaderMs ?? LEADER_TIMEOUTS * 2 * swarm.electionTicks * swarm.tickMs
  yield until(leaderMs, () => cluster.isLed(core), 'liveness: a quorum has a leader')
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
  const settled = () => load.isSettled?.() ?? true
  yield until(healMs, settled, 'liveness: what was due has happened')
  yield* converge(run, core, 'liveness: equal states')
}

/** The nodes that were stopped or left behind must catch up. */
export function* healRest<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  run: Healing<M, R, O, C>,
): Phases {
  const { swarm, world, cluster, nemesis, healMs } = run
  const measuresRecovery = swarm.limits?.areSmall === true
  if (measuresRecovery && run.quorum === null) yield* leaveBehind(run)
  world.tell(() => 'the rest starts again')
  nemesis.reviveRest()
  if (measuresRecovery) yield* followWriters(run)
  yield* converge(run, new Set(cluster.sound), 'liveness: the rest catches up')
  // Nodes that have lost data must follow too, unless they refused to start.
  const following = () => new Set([...cluster.sound, ...cluster.following])
  yield until(healMs, () => cluster.isEqual(following()), 'liveness: the frail follow')
  if (measuresRecovery) yield* beIdle(run)
}

/**
 * With PBFT a view can remain in which some replicas take no part. It ends only with another
 * request:
 * 1. A Byzantine primary proposes and votes as late as it can.
 * 2. Two of seven replicas time out at one index each, and leave the view. The others continue in
 *    it, and then there are no more requests.
 * 3. Five replicas are left in the view, one of them the Byzantine one. They join the other two
 *    only when a request needs them.
 */
function* converge<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  run: Healing<M, R, O, C>,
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

/**
 * Every client must execute one more operation. If its session has expired, the operation fails and
 * the client opens a new session. With short sessions that may happen to one client after the
 * other, so there are several rounds.
 */
function* executeForEachClient<M extends { readonly type: string }, R, O, C extends Core<M, R>>({
  workload,
  healMs,
}: Healing<M, R, O, C>): Phases {
  const executed = new Set<number>()
  let outcomes: readonly string[] = []
  for (let round = 0; round < ASK_ROUNDS_MAX; round++) {
    const asked = workload.askOnce(healMs)
    const ended = () => asked.every((one) => one.outcome !== 'pending')
    yield until(healMs, ended, 'liveness: last requests are answered')
    outcomes = asked.map(({ outcome }) => outcome)
    for (const [i, outcome] of outcomes.entries()) if (outcome === 'ok') executed.add(i)
    if (executed.size === outcomes.length) return
  }
  const missing = outcomes.filter((_, i) => !executed.has(i))
  check(
    missing.length === 0,
    'liveness',
    () => `a cluster that is well let a request end as ${missing[0]}, again and again`,
  )
}
