/**
 * The replicated state machine. Every node applies the same commands in the same order, so the
 * implementation must be deterministic: no result may depend on a clock, random numbers, promises,
 * the environment or an unordered iteration. An exception in `apply` stops the node. Return an
 * error as a result instead.
 */

import type { Steps } from '../base/steps.js'
import type { UnsignedAdminChange } from '../consensus/admin-change.js'
import type { Features } from '../consensus/features.js'
import type { PageWrite, StoredPages } from './pages/files.js'

/**
 * What a state machine learns about the log entry that it applies. It is the same on every node.
 */
export interface ApplyContext {
  /** Position in the replicated log. */
  readonly index: number
  /**
   * Agreed time in ms, the machine's only clock. It never decreases. Over Raft it is not a date: it
   * starts near 0 and stops without a leader. Put a date into the command if you need one.
   */
  readonly time: number
  /**
   * The version of the machine whose rules apply to this entry, on every node and at every replay.
   * A node always sets it; it is 1 until the cluster has raised it (`StateMachine.identity`).
   */
  readonly version?: number
  /**
   * Features that Quorate's own formats may use (consensus/features.ts), the same on every node for
   * one entry. Your state machine can ignore it.
   */
  readonly features?: Features
  /**
   * Public key of the client that signed the command. Absent if the protocol's clients do not sign.
   */
  readonly principal?: Uint8Array
}

/** Distinguishes a state machine from others, and from its own earlier versions. */
export interface MachineIdentity {
  /** Up to 64 letters, digits and `_@./-`. Data directories and peers reject a different name. */
  readonly name: string
  /** A whole number from 1. Raise it with each change of what a command does or returns. */
  readonly version: number
}

/**
 * The state that a cluster replicates. Each node applies the same commands in the same order, so
 * the methods must be synchronous and deterministic: they use no clock, random number or I/O. See
 * docs/library/state-machines.md.
 */
export interface StateMachine {
  /**
   * The machine's name and version. Once all members run a higher version, `context.version` rises
   * at the same log index on every member, and older code is rejected from then on.
   *
   *     const identity: StateMachine['identity'] = { name: 'seats', version: 2 }
   *     // In `apply`: a seat that was sold at 10 stays sold at 10 when the log is replayed.
   *     const priceOf = ({ version = 1 }: ApplyContext) => (version >= 2 ? 12 : 10)
   */
  readonly identity?: MachineIdentity
  /**
   * Throw to keep a command out of the log. It runs on the node that receives the command, and must
   * not read or change the state. The command is applied with `context.version` or later.
   */
  check?(command: Uint8Array, context: { readonly version: number }): void
  /**
   * Called for each entry before its commands, even if it has none: time has advanced to
   * `context.time`.
   */
  advance?(context: ApplyContext): void
  /**
   * Executes a command and returns its result. Like all bytes that your machine gets, the command
   * is a copy that it may keep or change. Its `toString` decodes, and its `slice` copies.
   */
  apply(command: Uint8Array, context: ApplyContext): Uint8Array
  /**
   * Reads without changing anything. `signer` has the public key of the client that signed the
   * query, if the query was signed and went through the log.
   */
  query(query: Uint8Array, signer?: Pick<ApplyContext, 'principal'>): Uint8Array
  /**
   * Returns the state as of this call, whatever is applied while the chunks are pulled. The first
   * chunk is pulled before anything else is applied. So a generator with one chunk needs no special
   * care; later chunks must come from data that was captured before the first. A pull should take
   * at most 5 ms and return 64 to 256 KiB. The caller iterates to the end or calls `return`. Each
   * chunk is used before the next is pulled, so they may share memory.
   */
  snapshot(): Iterable<Uint8Array>
  /**
   * Replaces the state by that of a snapshot. The chunks are the same as `snapshot` returned.
   * Pull all of them before replacing anything, since only the end shows that they are
   * complete. Throws if the bytes are invalid, and then changes nothing.
   */
  restore(chunks: Iterable<Uint8Array>): void
  /** Returns a hash of the state. Equal states must give equal hashes, and unequal ones rarely. */
  hash(): string
  /** Returns the agreed time (ms) at which something expires next, or null. */
  nextDeadline?(): number | null
}

/** Tells the host what a query is about to cost. */
export interface QueryMeter {
  /** The size of a large response, set one step before that response is allocated. */
  responseBytes: number
  /** Set by a host that cannot restart the query at a later revision, and so needs `rewind`. */
  readonly keepsRevision?: boolean
  /**
   * Set by the machine if it can drop what the query has collected. The next step then begins the
   * query again, with the revision and permissions of its first step.
   */
  rewind?: () => void
}

/**
 * Runs a state machine's work in steps, so that the host can pause it. The host finishes a command
 * before it reads the state. A query sees the state as of its first step, even if entries are
 * applied before it ends.
 */
export interface MachineSteps {
  /** Advances the time like `advance`. Returns null if that needs no further steps. */
  advanceInSteps(context: ApplyContext): Steps<void> | null
  applyInSteps(command: Uint8Array, context: ApplyContext): Uint8Array | Steps<Uint8Array>
  queryInSteps(
    query: Uint8Array,
    signer: Pick<ApplyContext, 'principal'>,
    meter?: QueryMeter,
  ): Uint8Array | Steps<Uint8Array>
  restoreInSteps(chunks: Iterable<Uint8Array>): Steps<void>
  /** Returns the user that the last command added or deleted, or null, and clears that record. */
  takeChangedUser?(): string | null
  /** Whether the NOSPACE alarm that PBFT's replicas raise by vote is active. */
  readonly hasVotedAlarm?: boolean
  maintain?(decision: MaintenanceDecision, context: ApplyContext): void
  /** Whether the client with this key may finish an upgrade. If absent, every client may. */
  mayUpgrade?(principal: Uint8Array): boolean
  /** Runs a quorum-signed admin change. Returns null, or the reason why it changed nothing. */
  administer?(change: UnsignedAdminChange): string | null
  /** Absent if the state machine has no revisions. */
  readonly revision?: number
  /** Moves to a higher revision in the entry at `index`, and compacts the history up to it. */
  raiseRevision?(revision: number, index: number): void
}

/** The maintenance that at least f+1 PBFT replicas have voted for. */
export interface MaintenanceDecision {
  readonly isFull: boolean
  readonly compactRevision: number
  /** The compact revision after which to take a snapshot, or 0 if the votes have not raised it. */
  readonly snapshotAfter: number
}

/** An incremental snapshot: the changed pages, and chunks that refer to pages. */
export interface Checkpoint<Chunks = Iterable<Uint8Array>> {
  readonly pages: PageWrite
  /** Read all of `pages.content` before reading any chunk after the first. */
  readonly chunks: Chunks
}

/** Ends a snapshot step without adding a frame. Compared by identity, as chunks may be empty. */
export const NO_CHUNK: Uint8Array = new Uint8Array(0)

/** A state machine that can write what has changed instead of its whole state. */
export interface PagedMachine {
  /** Takes a snapshot in the newest format that the features allow. It may yield `NO_CHUNK`. */
  snapshot(features: Features): Iterable<Uint8Array>
  /** Starts a checkpoint. It must not refer to page files whose digest is in `unreadable`. */
  checkpointPages(unreadable: ReadonlySet<string>): Checkpoint
  restorePages(chunks: Iterable<Uint8Array>, stored: StoredPages): Steps<void>
}

export function pagesOf(
  machine: StateMachine | (StateMachine & PagedMachine),
): PagedMachine | null {
  return 'checkpointPages' in machine ? machine : null
}

/** Returns the machine's stepwise interface, or an adapter that runs each call in one step. */
export function stepsOf(machine: StateMachine | (StateMachine & MachineSteps)): MachineSteps {
  if ('applyInSteps' in machine) return machine
  return {
    advanceInSteps(context) {
      machine.advance?.(context)
      return null
    },
    applyInSteps: (command, context) => demandBytes(machine.apply(command, context), 'apply'),
    queryInSteps: (query, signer) => demandBytes(machine.query(query, signer), 'query'),
    // biome-ignore lint/correctness/useYield: there is one step
    *restoreInSteps(chunks) {
      machine.restore(chunks)
    },
  }
}

/** Thrown if bytes are not a complete snapshot of this machine. The message says what is wrong. */
export class SnapshotError extends Error {
  override readonly name = 'SnapshotError'
}

/** Throws a SnapshotError unless the condition holds. */
export function demand(condition: boolean, problem: string): asserts condition {
  if (!condition) throw new SnapshotError(problem)
}

/**
 * Returns the value, and throws unless it is a Uint8Array. When copied, a string would silently
 * become zeros, and wider elements would be truncated to one byte.
 */
export function demandBytes(given: Uint8Array, by: string): Uint8Array {
  if (!ArrayBuffer.isView(given) || given.BYTES_PER_ELEMENT !== 1)
    throw new TypeError(`${by} must return bytes (Uint8Array)`)
  return given
}
