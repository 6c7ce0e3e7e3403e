/**
 * Options of the core with their units, and the functions that the host provides. A tick is 20 ms
 * in production.
 */
import type { NodeId } from '../ids.js'
import { EARLY_MS_MAX, LATE_MS_MAX } from '../time-bounds.js'
import { FORWARD_REQUESTS_MAX } from './codec.js'
import { BATCH_REQUESTS_MAX } from './encoding.js'
import { quorum } from './quorum.js'

/** The host's cryptography. It must be synchronous, and give the same bytes for the same input. */
export interface Crypto {
  /** SHA-256. */
  digest(bytes: Uint8Array): Uint8Array
  /** Signs with this replica's key. Deterministic, so that a repeated vote is identical. */
  sign(bytes: Uint8Array): Uint8Array
  /**
   * A hook for record and replay, which receives each computed digest and returns the one to use. A
   * replay has no commands to hash, so it returns the recorded digest.
   */
  computed?(digest: string): string
}

export interface Options {
  readonly crypto: Crypto
  /** The cluster's id, which is part of every signature. */
  readonly clusterId: string
  /** Indices between two checkpoints. */
  readonly checkpointInterval: number
  /** The paper's L, with H = h + L. Two intervals, so one can fill while the other stabilizes. */
  readonly windowIndices: number
  /** Maximum number of indices that are proposed and not executed. */
  readonly pipelineIndices: number
  /** With this many indices proposed but not prepared, only full batches are proposed. */
  readonly unpreparedIndices: number
  /** Minimum batch size at which the primary waits for its clients (requests/lockstep.ts). */
  readonly lockstepClientsMin: number
  readonly batchBytesMax: number
  /** Maximum number of requests in a batch. It must not exceed BATCH_REQUESTS_MAX. */
  readonly batchRequestsMax: number
  /** Time that a request may wait for its execution before the primary is suspected. */
  readonly requestTicks: number
  /** Time from Q view changes to the new view. It doubles per failed view, up to the maximum. */
  readonly viewChangeTicks: number
  readonly viewChangeTicksMax: number
  /**
   * The longest time in office of a primary in a busy cluster, and the interval at which its
   * throughput is compared with that of other primaries (tenure.ts).
   */
  readonly tenureTicks: number
  readonly trialTicks: number
  /** Interval at which a replica sends its Status, which triggers retransmissions. */
  readonly statusTicks: number
  /** Maximum count and bytes of committed batches sent per Status. At least one batch is sent. */
  readonly catchUpBatchesMax: number
  readonly catchUpBytesMax: number
  /**
   * Maximum bytes of proposals resent per response to a Status, but at least one proposal. Each
   * Status gets a response even while earlier ones are in flight, so too many large ones would fill
   * the connection and displace votes.
   */
  readonly repeatBytesMax: number
  /**
   * Maximum bytes of batches and view proofs for one replica per tick, though one message is always
   * allowed. This is the size of the communicator's queue, so more would be encoded and then
   * dropped. A replica requests the rest again: batches after some ticks, and all else with its
   * next Status.
   */
  readonly answerBytesMax: number
  /**
   * Maximum bytes of proposals on hold because of their timestamps. All of them may be accepted in
   * one tick and go into one log record, which holds 64 MiB.
   */
  readonly parkedBytesMax: number
  /**
   * Limits of one Forward: requests, at most FORWARD_REQUESTS_MAX, and bytes. A larger request is
   * sent alone. A message that is too large for the connection never arrives. Its requests would
   * wait indefinitely, and their replica would leave one view after the other.
   */
  readonly forwardRequestsMax: number
  readonly forwardBytesMax: number
  /** Larger requests are forwarded to other replicas only if needed (requests/forwarding.ts). */
  readonly largeRequestBytes: number
  /** Maximum number of waiting requests. Further ones get Overloaded. */
  readonly waitingRequestsMax: number
  /** Maximum total bytes of waiting requests. One request may have 1.5 MiB. */
  readonly waitingBytesMax: number
  /** Maximum number of sessions whose last executed and acknowledged seqs are remembered. */
  readonly sessionsMax: number
  /** How far a proposal's timestamp may be ahead of this replica's clock (ms). */
  readonly clockBoundMs: number
  /** How far a timestamp may be behind the local clock (ms). Absent in older recordings. */
  readonly lateBoundMs?: number
  /** Minimum interval between two empty batches that only advance the agreed time. */
  readonly timedBatchMsMin: number
  /** Indices between two snapshots. */
  readonly snapshotIndices: number
  /**
   * A snapshot is also written after this many executed bytes, including a cost for each request.
   * Everything since the last snapshot is kept for other replicas and replayed at startup. The
   * value is higher than Raft's, as all replicas write their state at the same time.
   */
  readonly snapshotBytes: number
  /**
   * Maximum number and bytes of the batches that are kept below a snapshot, for replicas that are
   * behind. At most half of `snapshotIndices` are kept, and five times as many while a peer catches
   * up. Absent in older recordings.
   */
  readonly keepIndices?: number
  readonly keepBytes?: number
  /** Whether this replica was restored from a backup, which is the state before the first batch. */
  readonly isRestored?: boolean
}

const MIB = 1024 * 1024

export const DEFAULT_OPTIONS: Omit<Options, 'crypto' | 'clusterId'> = {
  checkpointInterval: 128,
  windowIndices: 256,
  pipelineIndices: 16,
  unpreparedIndices: 1,
  lockstepClientsMin: 16,
  batchBytesMax: MIB,
  batchRequestsMax: BATCH_REQUESTS_MAX,
  requestTicks: 50,
  viewChangeTicks: 100,
  viewChangeTicksMax: 800,
  tenureTicks: 30_000,
  trialTicks: 1_500,
  statusTicks: 10,
  catchUpBatchesMax: 16,
  catchUpBytesMax: 4 * MIB,
  repeatBytesMax: MIB,
  answerBytesMax: 8 * MIB,
  parkedBytesMax: 32 * MIB,
  forwardRequestsMax: FORWARD_REQUESTS_MAX,
  forwardBytesMax: MIB,
  largeRequestBytes: 4 * 1024,
  waitingRequestsMax: 4096,
  waitingBytesMax: 128 * MIB,
  sessionsMax: 4_096,
  clockBoundMs: EARLY_MS_MAX,
  lateBoundMs: LATE_MS_MAX,
  timedBatchMsMin: 100,
  snapshotIndices: 10_000,
  snapshotBytes: 256 * MIB,
  keepIndices: 5_000,
  keepBytes: 64 * MIB,
}

/**
 * The most signatures that fit into a NEW-VIEW message with names of any length: those of 16
 * replicas with a window of 256.
 */
const NEW_VIEW_SIGNATURES_MAX = 256 * quorum(16) ** 2

/**
 * Returns the checkpoint interval for n replicas, half of their window. Q view changes show Q
 * signatures for each index of the window, so more replicas need a shorter one. With a NEW-VIEW
 * that is too large for a message the view could never change (CometBFT 1253).
 */
export function checkpointIntervalOf(n: number): number {
  const fitting = Math.floor(NEW_VIEW_SIGNATURES_MAX / (2 * quorum(n) ** 2))
  return Math.min(DEFAULT_OPTIONS.checkpointInterval, fitting)
}

export interface Replicas {
  readonly ids: readonly NodeId[]
  readonly epoch: number
}
