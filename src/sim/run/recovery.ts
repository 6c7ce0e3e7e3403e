/**
 * The final phases of a run with small limits. They measure the work needed for nodes to catch up
 * under writes, and the work of an idle cluster. Faults have ended, so little work should be
 * repeated.
 */
import type { Core } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import { needlessWork, type Retransmissions } from '../checkers/effort.js'
import { check } from '../checkers/violation.js'
import type { Cluster } from '../cluster.js'
import type { Nemesis } from '../nemesis/nemesis.js'
import type { SimProtocol } from '../protocol.js'
import type { SwarmOptions } from '../swarm.js'
import type { Workload } from '../workload.js'
import type { World } from '../world.js'
import type { AppliedChecks } from './applied-checks.js'
import { type Goal, type Phases, until } from './phases.js'
import { drawQuorum } from './quorum.js'

const WRITE_MS_MIN = 10
/** Share of the replication capacity that clients use, so that lagging nodes can catch up. */
const WRITE_SHARE = 0.25
/** Write timeout multiplier when snapshots are written slowly. */
const SLOW_WRITING_FACTOR = 3
/**
 * Time for nodes to catch up while clients write, in election timeouts. The slowest of a hundred
 * seeds needs nine.
 */
const CATCH_UP_TIMEOUTS = 30
/**
 * Maximum number of entries written while nodes are down. If the log retains more, they catch up
 * without a snapshot.
 */
const MISSED_ENTRIES_MAX = 30
/**
 * How many periods of two election timeouts a cluster gets to become idle. Delayed requests may
 * still arrive in the first ones.
 */
const IDLE_ROUNDS_MAX = 20

/**
 * Limit on resent entries: a share plus a constant. While probing for the end of a follower's log,
 * a leader may send entries that the follower has. The maximum in 200 seeds per protocol was 44 %.
 */
const ENTRIES_AGAIN_SHARE = 0.5
const ENTRIES_AGAIN_MORE = 50

export interface RecoveryContext<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  readonly seed: number
  readonly sim: SimProtocol<M, R, O, C>
  readonly swarm: SwarmOptions
  readonly world: World
  readonly cluster: Cluster<M, R, O, C>
  readonly nemesis: Nemesis<M, R, O, C>
  readonly workload: Workload
  readonly healMs: number
  readonly checks: AppliedChecks
}

/**
 * Stops the nodes outside a quorum, and writes until they need a snapshot. Does nothing if that
 * takes too many entries.
 */
export function* makeNodesLag<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  run: RecoveryContext<M, R, O, C>,
): Phases {
  const { snapshotEntries, keepEntries } = run.swarm
  const { sound } = run.cluster
  const core = drawQuorum(run.seed, run.cluster)
  const missed = snapshotEntries + keepEntries + 1
  if (core === null || missed > MISSED_ENTRIES_MAX) return
  run.nemesis.stopNodes(new Set(sound.filter((id) => !core.has(id))))
  const through = run.cluster.progressOf(core).committed + missed
  const areMissed = () => run.cluster.progressOf(core).committed >= through
  yield* whileWriting(run, WRITE_MS_MIN, until(run.healMs, areMissed, 'clients write to a quorum'))
}

/** Restarted nodes must catch up while clients continue to write. */
export function* catchUpUnderLoad<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  run: RecoveryContext<M, R, O, C>,
): Phases {
  const { electionTicks, tickMs, latencyMs, syncMs } = run.swarm
  const { effort, network, sound, notes } = run.cluster
  const timeoutMs = electionTicks * tickMs
  const entryMs = (2 * latencyMs + syncMs) / (run.sim.entriesUnderWay?.(run.swarm) ?? 1_000)
  const paceMs = Math.max(WRITE_MS_MIN, entryMs / WRITE_SHARE)
  const all = new Set(sound)
  const following = new Following(2 * timeoutMs)
  const haveCaughtUp = () => following.hasCaughtUp(run.world.now, run.cluster.progressOf(all))
  const restored = () => (notes.get('snapshot-installed') ?? 0) + (notes.get('state-fetched') ?? 0)
  const before = { ...run.cluster.progressOf(all), restored: restored() }
  network.inOrder = true
  effort.watchRepeats(all)
  yield* whileWriting(
    run,
    paceMs,
    until(
      CATCH_UP_TIMEOUTS * timeoutMs,
      haveCaughtUp,
      'nodes catch up while clients write',
      'slow-recovery',
    ),
  )
  run.checks['slow-recovery'] = before.applied < before.committed
  run.checks['slow-recovery-by-snapshot'] = restored() > before.restored
  checkRepeats(effort.repeats, sound.length)
  const answered = () => run.workload.idle
  yield until(answerMs(run), answered, 'the writes are answered')
}

/**
 * A write's timeout. It is longer with slow snapshots, where a small log may accept three entries
 * per second while 100 arrive.
 */
function answerMs({ swarm, healMs }: { swarm: SwarmOptions; healMs: number }): number {
  return swarm.limits?.pieceMs === undefined ? healMs : SLOW_WRITING_FACTOR * healMs
}

function checkRepeats(
  { entries, entriesAgain, snapshotsAgain }: Retransmissions,
  nodes: number,
): void {
  check(
    entriesAgain <= ENTRIES_AGAIN_SHARE * entries + ENTRIES_AGAIN_MORE,
    'repeated-work',
    () =>
      `of ${entries} entries that nodes sent while they caught up, ${entriesAgain} were repeats`,
  )
  // Allow one repeated snapshot per node: a transfer may fail if its receiver has just started.
  check(
    snapshotsAgain <= nodes,
    'repeated-work',
    () => `${snapshotsAgain} snapshots were sent again to nodes that caught up`,
  )
}

/** Without requests a cluster must send only heartbeats, and write nothing. */
export function* checkIdleWork<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  run: RecoveryContext<M, R, O, C>,
): Phases {
  const { electionTicks, tickMs } = run.swarm
  const { effort, faulty, sound } = run.cluster
  // Skip the check if clients keep reading, because the cluster is then never idle.
  if (run.workload.load.readsOn === true) return
  run.checks['idle-work'] = faulty.ids.size === 0
  if (faulty.ids.size > 0) return
  const ticks = 2 * electionTicks
  const swarm = { ...run.swarm, nodes: sound.length }
  const messagesMax = run.sim.idleMessagesMax?.(swarm, ticks) ?? Number.POSITIVE_INFINITY
  let needless: string | null = null
  for (let round = 0; round < IDLE_ROUNDS_MAX; round++) {
    const end = run.world.now + ticks * tickMs
    const before = effort.work
    yield until(run.healMs, () => run.world.now >= end, 'an idle cluster')
    needless = needlessWork(before, effort.work, messagesMax)
    if (needless === null) return
  }
  check(false, 'idle-work', () => `${needless} in an idle cluster`)
}

/**
 * Clients write in turn while `phase` runs, one entry every `paceMs`. A write can need more
 * entries, as its client may have to open a new session.
 */
function* whileWriting<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  { swarm, world, cluster, workload, healMs }: RecoveryContext<M, R, O, C>,
  paceMs: number,
  phase: Goal,
): Phases {
  const all = new Set(cluster.sound)
  const begin = { ms: world.now, index: cluster.progressOf(all).committed }
  let isOver = false
  const write = () => {
    if (isOver) return
    const written = cluster.progressOf(all).committed - begin.index
    if (written * paceMs <= world.now - begin.ms) workload.write(answerMs({ swarm, healMs }))
    world.after(paceMs, write)
  }
  write()
  yield phase
  isOver = true
}

class Following {
  readonly #lagMs: number
  /** The commit index at earlier calls, oldest first. */
  #seen: { readonly atMs: number; readonly index: Index }[] = []
  #due: Index | null = null

  /** `lagMs`: how far behind the others a node may be. */
  constructor(lagMs: number) {
    this.#lagMs = lagMs
  }

  /** Whether the slowest node's `applied` index has reached the commit index of `lagMs` ago. */
  hasCaughtUp(
    nowMs: number,
    { committed, applied }: { readonly committed: Index; readonly applied: Index },
  ): boolean {
    this.#seen.push({ atMs: nowMs, index: committed })
    while (this.#seen[0] !== undefined && this.#seen[0].atMs <= nowMs - this.#lagMs)
      this.#due = this.#seen.shift()?.index ?? null
    return this.#due !== null && applied >= this.#due
  }
}
