/**
 * Draws the options of a seed: the size of the cluster, its limits, the load, and the kinds and
 * strength of faults. Each kind is included with a probability of one half, so some seeds have many
 * kinds and others few. A tenth of the seeds has no faults, to detect false alarms.
 */
import { chance, nextInt, pick, type RandomState, seededRandom } from '../base/random.js'
import type { BehaviourName } from '../consensus/fault-injection/byzantine/index.js'
import type { NodeId } from '../consensus/ids.js'
import { MACHINE_LIMITS } from '../machine/limits.js'
import type { FaultKind } from './faults.js'
import { behaviourOf, FAULT_KINDS, NAMED_ONLY_KINDS, TIME_KINDS } from './faults.js'
import { ALL_KEPT, type Kept } from './kept.js'
import { PRODUCTION_LIMITS, type SimLimits } from './limits.js'
import type { LinkFaults, LinkWindow } from './network/network.js'
import type { WorkloadOptions } from './workload.js'

export interface SwarmOptions {
  readonly faultFree: boolean
  /**
   * Corruption may hit the last good copy. Nodes may then refuse to start, but must not return
   * wrong results.
   */
  readonly hopeless: boolean
  readonly kinds: ReadonlySet<FaultKind>
  /** The Byzantine replicas and their behaviour. Null: up to f, drawn from the enabled kinds. */
  readonly liars: ReadonlyMap<NodeId, BehaviourName> | null
  /** Nodes that send wrong parts of snapshots. Seeds never draw any: only a caller sets this. */
  readonly lyingSources: ReadonlySet<NodeId>
  readonly nodes: number
  readonly tickMs: number
  readonly electionTicks: number
  readonly heartbeatTicks: number
  readonly snapshotEntries: number
  readonly keepEntries: number
  readonly segmentBytes: number
  /** Maximum relative difference of a node's clock rate. */
  readonly clockDriftMax: number
  readonly latencyMs: number
  /** Extra latency of every message between nodes (ms). Default: 0. */
  readonly slowLinkMs?: number
  readonly syncMs: number
  readonly applyMs: number
  readonly link: LinkFaults
  readonly nemesisMsMean: number
  readonly outageMsMax: number
  readonly turnMessagesMax: number
  readonly entryRequestsMax: number
  readonly appendEntriesMax: number
  readonly inflightMessagesMax: number
  /** Whether nodes forward clients' requests to the leader, instead of redirecting the client. */
  readonly forwards: boolean
  /** Idle time after which a session expires, in ms of the cluster's replicated clock. */
  readonly sessionIdleMs: number
  /** Reduced limits. Absent: those of production. */
  readonly limits?: SimLimits
  readonly workload: WorkloadOptions
  readonly operationsMin: number
  /** Whether members are added and removed during the faults. With PBFT they also get new keys. */
  readonly memberChanges?: boolean
  /** Whether a PBFT primary delays a batch for the previous batch's clients, even for just two. */
  readonly awaitsClients?: boolean
  /** Whether a wiped disk may lose only the tail of its log, instead of everything. */
  readonly losesLogEnds?: boolean
  /** Whether snapshot files are corrupted on all nodes after the other faults (run/rotting.ts). */
  readonly rotsAtEnd?: boolean
  /** Raft only: each node's priority for becoming the leader, by position. Default: 0. */
  readonly leaderPriorities?: readonly number[]
  /** Raft only: whether a leadership transfer slows the new leader's disk, until the next one. */
  readonly slowsLeaders?: boolean
  /** The numbers of the faults that are drawn but not injected. Used to shrink a failing run. */
  readonly mutedStrikes: ReadonlySet<number>
  /** Periods in which messages have no faults. Used to shrink a failing run. */
  readonly mutedLinkWindows: readonly LinkWindow[]
  /** The faults, message faults and operations that are executed. Used to shrink a failing run. */
  readonly kept: Kept
}

/** The fault kinds that any seed may draw. Byzantine and time faults concern only PBFT. */
const DRAWN_KINDS = FAULT_KINDS.filter(
  (kind) =>
    behaviourOf(kind) === null && !TIME_KINDS.includes(kind) && !NAMED_ONLY_KINDS.includes(kind),
)
const FAULT_FREE_SHARE = 0.1
const MEMBER_CHANGES_SHARE = 0.7
const LOST_LOG_ENDS_SHARE = 0.8
const FORWARDING_SHARE = 0.3
/** Share of the seeds in which corruption may hit the last good copy. */
const HOPELESS_SHARE = 0.02
/** Faults that remove synced data. */
export const CORRUPTION_KINDS: ReadonlySet<FaultKind> = new Set<FaultKind>([
  'bit-rot',
  'stale-sector',
  'misdirected-write',
  'snapshot-rot',
])
/** Smaller clusters get no disk corruption, because they have no redundant copy. */
const NODES_MIN_FOR_DAMAGE = 3
const OUTAGES: readonly FaultKind[] = [
  'process-killed',
  'power-lost',
  'power-lost-everywhere',
  'paused',
]

export function drawSwarm(seed: number): SwarmOptions {
  const r = seededRandom(seed * 2 + 1)
  const faultFree = chance(r, FAULT_FREE_SHARE)
  const hopeless = !faultFree && chance(r, HOPELESS_SHARE)
  const nodes = pick(r, [1, 2, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5, 5, 5, 7])
  const kinds = new Set<FaultKind>()
  if (!faultFree) {
    for (const kind of DRAWN_KINDS)
      if (chance(r, 0.5) && mayDraw(kind, nodes, hopeless)) kinds.add(kind)
    // Every seed has some kind of outage, even with a single node.
    if (!OUTAGES.some((kind) => kinds.has(kind))) kinds.add('process-killed')
  }
  const tickMs = pick(r, [20, 30, 40])
  const electionTicks = nextInt(r, 8, 25)
  const drawn: Omit<SwarmOptions, 'limits'> = {
    faultFree,
    hopeless,
    kinds,
    liars: null,
    lyingSources: new Set(),
    nodes,
    tickMs,
    electionTicks,
    heartbeatTicks: nextInt(r, 1, Math.floor(electionTicks / 4)),
    snapshotEntries: pick(r, [5, 10, 20, 50, 100, 1_000]),
    keepEntries: pick(r, [0, 1, 5, 20, 100]),
    segmentBytes: pick(r, [4_096, 6_144, 8_192]),
    clockDriftMax: faultFree ? 0 : pick(r, [0, 0, 0.02, 0.1]),
    latencyMs: pick(r, [0.2, 1, 5, 15]),
    syncMs: pick(r, [0.2, 1, 5]),
    applyMs: pick(r, [0.01, 0.1, 1]),
    link: drawLink(r),
    nemesisMsMean: pick(r, [150, 300, 600]),
    outageMsMax: pick(r, [300, 1_000, 3_000]),
    turnMessagesMax: pick(r, [1, 4, 1_024]),
    entryRequestsMax: pick(r, [1, 3, 4_096]),
    appendEntriesMax: pick(r, [1, 3, 1_024]),
    inflightMessagesMax: pick(r, [1, 2, 8, 24]),
    sessionIdleMs: pick(r, [1_000, 3_000, 10_000, MACHINE_LIMITS.sessionIdleMsMax]),
    workload: drawWorkload(r),
    operationsMin: nextInt(r, 320, 500),
    forwards: chance(r, FORWARDING_SHARE),
    mutedStrikes: new Set(),
    mutedLinkWindows: [],
    kept: ALL_KEPT,
  }
  return {
    ...drawn,
    // Membership changes and lost log tails both require that a good copy of the data remains.
    memberChanges: chance(r, MEMBER_CHANGES_SHARE) && !hopeless,
    losesLogEnds: chance(r, LOST_LOG_ENDS_SHARE) && !hopeless,
    awaitsClients: chance(r, 1 / 3),
    rotsAtEnd: chance(r, 1 / 2),
    leaderPriorities: chance(r, 1 / 3) ? Array.from({ length: nodes }, () => nextInt(r, 0, 2)) : [],
    slowsLeaders: chance(r, 1 / 3),
    limits: PRODUCTION_LIMITS,
  }
}

/** Returns the options with membership changes on. Corruption then always spares a good copy. */
export function withMemberChanges(swarm: SwarmOptions): SwarmOptions {
  return { ...swarm, memberChanges: true, hopeless: false }
}

function mayDraw(kind: FaultKind, nodes: number, hopeless: boolean): boolean {
  if (!CORRUPTION_KINDS.has(kind)) return true
  return hopeless || nodes >= NODES_MIN_FOR_DAMAGE
}

/** Returns the options with a probability of zero for each fault that `swarm.kinds` lacks. */
export function withOnlyEnabledFaults(swarm: SwarmOptions): SwarmOptions {
  const { kinds, link, workload } = swarm
  const rate = (kind: FaultKind, drawn: number) => (kinds.has(kind) ? drawn : 0)
  return {
    ...swarm,
    link: {
      ...link,
      lost: rate('message-lost', link.lost),
      duplicated: rate('message-duplicated', link.duplicated),
      replayed: rate('message-replayed', link.replayed),
      delayed: rate('message-delayed', link.delayed),
      flipped: rate('message-flipped', link.flipped),
    },
    workload: {
      ...workload,
      requestLost: rate('reply-lost', workload.requestLost),
      replyLost: rate('reply-lost', workload.replyLost),
      requestStrayed: rate('request-strayed', workload.requestStrayed),
      requestLate: rate('request-late', workload.requestLate),
      requestTwice: rate('request-twice', workload.requestTwice),
      replyLate: rate('reply-late', workload.replyLate),
      replyTwice: rate('reply-twice', workload.replyTwice),
    },
  }
}

function drawLink(r: RandomState): LinkFaults {
  return {
    lost: pick(r, [0.01, 0.05, 0.2, 0.3]),
    duplicated: pick(r, [0.01, 0.1, 0.5]),
    replayed: pick(r, [0.01, 0.05, 0.2]),
    replayMsMax: pick(r, [200, 2_000, 20_000, 180_000]),
    delayed: pick(r, [0.02, 0.1, 0.3]),
    delayMsMean: pick(r, [5, 30, 100, 300]),
    flipped: pick(r, [0.01, 0.05]),
  }
}

function drawWorkload(r: RandomState): WorkloadOptions {
  const lossy = pick(r, [0.01, 0.05, 0.2])
  return {
    clients: nextInt(r, 3, 7),
    registers: nextInt(r, 2, 6),
    lists: nextInt(r, 1, 2),
    readShare: pick(r, [0.1, 0.3, 0.6]),
    listShare: pick(r, [0.2, 0.5]),
    casShare: pick(r, [0, 0.3]),
    burstMax: nextInt(r, 1, 6),
    thinkMsMean: pick(r, [60, 150, 300]),
    operationMs: pick(r, [500, 2_000, 5_000]),
    attemptTimeoutMs: pick(r, [100, 300, 1_000]),
    paddingBytesMax: pick(r, [0, 40, 300]),
    clientLatencyMs: pick(r, [0.2, 2, 10]),
    requestLost: lossy,
    replyLost: lossy,
    requestStrayed: pick(r, [0.05, 0.2]),
    requestLate: pick(r, [0.02, 0.1]),
    requestTwice: pick(r, [0.02, 0.2]),
    replyLate: pick(r, [0.02, 0.1]),
    replyTwice: pick(r, [0.02, 0.2]),
    lateMsMean: pick(r, [30, 300, 1_500]),
    inflightMax: pick(r, [1, 4, 16]),
  }
}
