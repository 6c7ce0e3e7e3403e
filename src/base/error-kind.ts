/** What all errors of nodes, clients and tables have in common (docs/reference/errors.md). */

/**
 * The kinds of all errors. Each class of error uses some of these. A later release may add kinds.
 */
export type ErrorKind =
  /** No result came in time, or no node could be reached. Try again later. */
  | 'Unavailable'
  /** No leader was known in time. Try again later. */
  | 'NoLeader'
  /** Another node leads, and this one does not forward commands. */
  | 'NotLeader'
  /** A limit of load or space was reached. Try again later. */
  | 'Overloaded'
  /** The call may have been executed, or may still be. */
  | 'Indeterminate'
  /** An argument or option of a node or of tables is wrong. */
  | 'Invalid'
  /** A request or option of a client is wrong. */
  | 'InvalidRequest'
  /** A command, key, row or transaction is over a limit. */
  | 'TooLarge'
  /** Two rows would have the same values under a unique index. */
  | 'Duplicate'
  /** The user may not do this, or the node does not offer it. */
  | 'NotPermitted'
  /** The cluster does not do this in its present state. */
  | 'Refused'
  /** The revisions that a watch or read needs are compacted. */
  | 'Compacted'
  /** The lease has expired, and with it the lock or leadership that it held. */
  | 'LeaseLost'
  /** The job was finished, cancelled, replaced or taken over. */
  | 'ClaimLost'
  /** An attempt of a job has failed, and another follows. */
  | 'JobFailed'
  /** The last attempt of a job has failed. */
  | 'JobDead'
  /** The node, the client or the tables are closed. */
  | 'Closed'
  /** The data directory or a backup is damaged, locked, or not this member's. */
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
  /** What has gone wrong. Branch on this and not on the message. docs/reference/errors.md lists the kinds. */
  readonly kind: ErrorKind
  /** True if the call may have changed something, or may still do so. False if it certainly has not. */
  readonly mayHaveEffect: boolean
}

/**
 * Returns whether the error comes from Quorate, and so has `kind` and `mayHaveEffect`. Unlike
 * `instanceof`, this also knows the errors of another copy of the package.
 */
export function isQuorateError(error: unknown): error is QuorateError {
  if (typeof error !== 'object' || error === null) return false
  return 'kind' in error && 'mayHaveEffect' in error && typeof error.mayHaveEffect === 'boolean'
}

/** For a TypeError and the like, whose class programs may test for. The call has had no effect. */
export function withKind<E extends Error>(kind: ErrorKind, error: E): E & QuorateError {
  return Object.assign(error, { kind, mayHaveEffect: false })
}
