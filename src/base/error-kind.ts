/** What all errors of nodes, clients and tables have in common (docs/reference/errors.md). */

/** All error kinds. Each error class uses a subset. A later release may add kinds. */
export type ErrorKind =
  /** The call timed out, or no node could be reached. Retry later. */
  | 'Unavailable'
  /** No leader was elected before the timeout. Retry later. */
  | 'NoLeader'
  /** Another node is the leader, and this one does not forward commands. */
  | 'NotLeader'
  /** A load or space limit was reached. Retry later. */
  | 'Overloaded'
  /** The call may have been executed, or may still be. */
  | 'Indeterminate'
  /** An argument or option of a node or of the tables is invalid. */
  | 'Invalid'
  /** A request or option of a client is invalid. */
  | 'InvalidRequest'
  /** A command, key, row or transaction exceeds a limit. */
  | 'TooLarge'
  /** Two rows would have the same values under a unique index. */
  | 'Duplicate'
  /** The user lacks a permission, or the node does not support the operation. */
  | 'NotPermitted'
  /** The cluster rejects the operation in its current state. */
  | 'Refused'
  /** The revisions that a watch or read needs are compacted. */
  | 'Compacted'
  /** The lease has expired, and with it the lock or leadership that it held. */
  | 'LeaseLost'
  /** The job was finished, cancelled, replaced or taken over. */
  | 'ClaimLost'
  /** An attempt of a job has failed, and the job will be retried. */
  | 'JobFailed'
  /** The last attempt of a job has failed. */
  | 'JobDead'
  /** The node, the client or the tables are closed. */
  | 'Closed'
  /** The data directory or a backup is corrupt, is locked, or belongs to another member. */
  | 'DataRefused'
  /** The disk has failed or is full. */
  | 'DiskFailed'
  /** The node has stopped for another reason, such as a state machine that threw. */
  | 'NodeFailed'
  /** A seed of `simulateTables` has failed, or has tested nothing. */
  | 'SimulationFailed'

/**
 * Any error of a node, a client or tables.
 *
 *     if (isQuorateError(error) && !error.mayHaveEffect) await again()
 */
export interface QuorateError extends Error {
  /** The kind of failure (docs/reference/errors.md). Branch on this, not on the message. */
  readonly kind: ErrorKind
  /** True if the call may have changed something, or may still do so. False if it certainly has not. */
  readonly mayHaveEffect: boolean
}

/**
 * Returns whether the error comes from Quorate, and so has `kind` and `mayHaveEffect`. Unlike
 * `instanceof`, this also recognizes errors from another copy of the package.
 */
export function isQuorateError(error: unknown): error is QuorateError {
  if (typeof error !== 'object' || error === null) return false
  return 'kind' in error && 'mayHaveEffect' in error && typeof error.mayHaveEffect === 'boolean'
}

/**
 * Tags a built-in error, such as a TypeError, with a kind. The error keeps its class, which
 * applications may test for. Use it only if the failed call has had no effect.
 */
export function withKind<E extends Error>(kind: ErrorKind, error: E): E & QuorateError {
  return Object.assign(error, { kind, mayHaveEffect: false })
}
