/**
 * Shrinks the limits that are so large in production that no run would reach them. Each limit is
 * reduced in a share of the seeds, independently of the others.
 */
import { chance, nextInt, pick, type RandomState } from '../base/random.js'
import type { BehaviourName } from '../consensus/fault-injection/byzantine/index.js'
import type { Options as PbftOptions } from '../consensus/pbft/index.js'
import type { Options as RaftOptions } from '../consensus/raft/index.js'
import { KV_LIMITS, type KvLimits } from '../machine/kv/limits.js'
import { MACHINE_LIMITS, type MachineLimits } from '../machine/limits.js'
import { WATCH_LIMITS, type WatchLimits } from '../machine/watch/hub.js'
import type { Limits } from '../replica/driver/limits.js'
import type { ReplicaLimits } from '../replica/replica.js'
import type { FaultKind } from './faults.js'
import { STREAM, streamOf } from './streams.js'
import type { SwarmOptions } from './swarm.js'

export interface SimLimits {
  /** Whether the limits are reduced. Two extra phases then measure recovery (run/recovery.ts). */
  readonly areSmall: boolean
  /** Whether every injected fault leaves behind a PBFT batch that only one replica has prepared. */
  readonly preparesAlone: boolean
  /** Time to transfer a snapshot, in addition to the network's latency. */
  readonly snapshotMs: number
  /** The delay between two chunks of a snapshot that a node writes. Absent: almost none. */
  readonly pieceMs?: number
  readonly machine: MachineLimits
  /**
   * Whether clients know the shortened idle timeout of sessions. Otherwise they assume production's
   * timeout, and an earlier expiry looks to them like a clock jump.
   */
  readonly isIdleKnown: boolean
  /** Number of clients that share a key, and so own the same sessions. */
  readonly clientsPerKey: number
  readonly kv: KvLimits
  readonly watch: WatchLimits
  /** Overrides of production's limits for the driver and the two cores. */
  readonly driver: Partial<Limits>
  readonly raft: Partial<RaftOptions>
  readonly pbft: Partial<PbftOptions>
}

export const PRODUCTION_LIMITS: SimLimits = {
  machine: MACHINE_LIMITS,
  areSmall: false,
  preparesAlone: false,
  snapshotMs: 0,
  isIdleKnown: false,
  clientsPerKey: 1,
  kv: KV_LIMITS,
  watch: WATCH_LIMITS,
  driver: {},
  raft: {},
  pbft: {},
}

/** Tiny pages for a simulated store, so that a hundred versions already make a deep B-tree. */
export const SMALL_PAGES: Pick<KvLimits, 'pageBytes' | 'pageFileBytes'> = {
  pageBytes: 256,
  pageFileBytes: 2_048,
}

/** Returns a replica's limits. Its sizes and pauses fit states of a few KB and runs of some seconds. */
export function replicaLimits(swarm: SwarmOptions): ReplicaLimits {
  const { limits, turnMessagesMax, electionTicks, tickMs } = swarm
  const timeoutMs = electionTicks * tickMs
  return {
    driver: { ...limits?.driver, turnMessagesMax },
    snapshots: {
      write: { bytes: 512, ms: 3 },
      awaitedWrite: { bytes: 4_096, ms: 15 },
      fullPauseMs: timeoutMs,
      fullPeerPauseMs: timeoutMs / 2,
    },
    scrub: { partMs: 100, passMs: 1_000 },
    fetcher: { window: 4, againMs: 200, sourceTimeoutMs: 1_000, turnMs: 5_000, keepMs: 10_000 },
  }
}

const SMALL_SHARE = 0.25
/** Typical size of a command's result. */
const ANSWER_BYTES = 3

/** Share of seeds in which a snapshot transfer is so slow that the receiver falls behind again. */
const SLOW_SNAPSHOT_SHARE = 0.5
const SLOW_SNAPSHOT_TIMEOUTS = 3
/** Share of the seeds in which a node writes its snapshots slowly: a piece in each tick. */
const SLOW_WRITING_SHARE = 0.25
/** Share of the Raft seeds in which a node starts batching at only two pending requests. */
const BUSY_SHARE = 0.4
/**
 * Share of the PBFT seeds that provoke a NEW-VIEW with two prepared certificates for one index.
 * They use six replicas, so that a quorum remains without the primary and one disconnected replica.
 * All replicas are correct, and there are nearly always batches in progress.
 */
const PREPARED_BY_ONE_SHARE = 0.15
const MESSAGES_LOST = 0.01
const THINK_MS = 100
const SIX_REPLICAS = {
  nodes: 6,
  latencyMs: 5,
  // Keep checkpoints far apart, since certificates below a stable checkpoint are dropped.
  keepEntries: 20,
  liars: new Map<string, BehaviourName>(),
  kinds: new Set<FaultKind>(['leader-left-behind', 'message-lost']),
}

/** For each limit in T, the small values that a seed may draw for it. */
type Small<T> = { readonly [limit in keyof T]?: readonly T[limit][] }

const DRIVER: Small<Limits> = {
  turnBytesMax: [64, 1_024],
  turnProposalsMax: [1, 4],
  inboxMessagesMax: [64, 256],
  inboxBytesMax: [16_384, 65_536],
  crowdedMessages: [2, 8],
  crowdedBytes: [256, 2_048],
  junkMessagesMax: [2, 16],
  heldMessagesMax: [16, 64],
  heldBytesMax: [16_384, 65_536],
  queuedRequestsMax: [4, 16],
  queuedBytesMax: [256, 2_048],
  pendingRequestsMax: [8, 32],
  waitersMax: [1, 2],
  readsMax: [2, 8],
}

const RAFT: Small<RaftOptions> = {
  appendBytesMax: [128, 1_024],
  inflightBytesMax: [512, 4_096],
  entryBytesMax: [128, 512],
  uncommittedBytesMax: [1_024, 8_192],
  applyEntriesMax: [1, 3],
  snapshotBytes: [512, 4_096],
  keepBytes: [64, 512],
  readsMax: [1, 8],
  repairEntriesMax: [2, 5],
  shapeRunsMax: [1, 3],
}

const PBFT: Small<PbftOptions> = {
  batchBytesMax: [1_024, 4_096],
  catchUpBatchesMax: [1, 4],
  catchUpBytesMax: [1, 1_024],
  repeatBytesMax: [1, 1_024],
  answerBytesMax: [4_096, 16_384],
  parkedBytesMax: [256, 2_048],
  forwardRequestsMax: [4, 16],
  forwardBytesMax: [512, 2_048],
  largeRequestBytes: [64, 160],
  waitingBytesMax: [2_048, 8_192],
  sessionsMax: [2, 8],
  snapshotBytes: [4_096, 16_384],
}

const KV: Small<KvLimits> = {
  expiredPerEntryMax: [1, 2],
  leasesMax: [4, 8],
  collectPerCommand: [1, 3],
  trimmedAtOnceMax: [1, 3],
  blockEvents: [2, 8],
  slabBytes: [32, 256],
  slabValuesMax: [1, 4],
  sharedValueBytesMax: [3, 16],
  quietKeysMax: [1, 3],
  snapshotChunkBytes: [16, 128],
  snapshotChunkKeys: [1, 3],
}

const WATCH: Small<WatchLimits> = { batchEvents: [1, 3], batchBytes: [1, 256], savedEventsMax: [4] }

const MACHINE: Small<MachineLimits> = {
  allAnswerBytesMax: [64, 256],
  entryAnswerBytesMax: [8, 64],
  snapshotBatchBytes: [1, 64],
  snapshotPieceBytes: [16, 256],
}

/**
 * Returns the options of the same run with reduced limits. Some seeds also get slow snapshot
 * transfers, or PBFT batches that only one replica prepares.
 */
export function withSmallLimits(
  swarm: SwarmOptions,
  { seed, protocol }: { readonly seed: number; readonly protocol: string },
): SwarmOptions {
  const limits = drawLimits(seed, swarm)
  if (protocol === 'raft' && chance(streamOf(seed, STREAM.limits, 3), BUSY_SHARE))
    return { ...swarm, limits: { ...limits, driver: { ...limits.driver, busyRequests: 2 } } }
  const preparesAlone = chance(streamOf(seed, STREAM.limits, 1), PREPARED_BY_ONE_SHARE)
  if (protocol !== 'pbft' || swarm.faultFree || !preparesAlone) return { ...swarm, limits }
  const { link, workload } = swarm
  return {
    ...swarm,
    limits: { ...limits, preparesAlone },
    ...SIX_REPLICAS,
    link: { ...link, lost: MESSAGES_LOST },
    workload: { ...workload, thinkMsMean: THINK_MS },
  }
}

function drawLimits(seed: number, swarm: SwarmOptions): SimLimits {
  const { clients, inflightMax } = swarm.workload
  const r = streamOf(seed, STREAM.limits)
  const clientsPerKey = nextInt(r, 1, 3)
  // As in production, a session keeps twice as many responses as a client has requests in flight.
  // Each client needs one session, and a second while it replaces the first.
  const sessions: Small<MachineLimits> = {
    sessionAnswersMax: [2 * inflightMax],
    sessionAnswerBytesMax: [ANSWER_BYTES * inflightMax, 4 * ANSWER_BYTES * inflightMax],
    sessionsMax: [2 * clients, 2 * clients + 2],
    ownerSessionsMax: [2 * clientsPerKey, 2 * clientsPerKey + 1],
  }
  const raft = some(r, RAFT)
  // Make transfers slow only if `keepBytes` is not reduced. A leader keeps the log after a snapshot
  // that it sends only up to that limit, which a slow transfer would exceed.
  const keepsLog = raft.keepBytes === undefined
  const isSlow = keepsLog && chance(r, SLOW_SNAPSHOT_SHARE)
  const writesSlowly = chance(streamOf(seed, STREAM.limits, 2), SLOW_WRITING_SHARE)
  return {
    areSmall: true,
    preparesAlone: false,
    isIdleKnown: chance(r, 0.5),
    clientsPerKey,
    snapshotMs: isSlow ? SLOW_SNAPSHOT_TIMEOUTS * swarm.electionTicks * swarm.tickMs : 0,
    ...(writesSlowly ? { pieceMs: swarm.tickMs } : {}),
    machine: { ...MACHINE_LIMITS, ...some(r, { ...MACHINE, ...sessions }) },
    kv: { ...KV_LIMITS, ...some(r, KV) },
    watch: { ...WATCH_LIMITS, ...some(r, WATCH) },
    driver: some(r, DRIVER),
    raft,
    pbft: some(r, PBFT),
  }
}

function some<T>(r: RandomState, small: Small<T>): Partial<T> {
  const drawn: Partial<T> = {}
  for (const limit in small) {
    const values = small[limit]
    if (values !== undefined && chance(r, SMALL_SHARE)) drawn[limit] = pick(r, values)
  }
  return drawn
}
