/** Errors of the clients. The kind tells the caller what it may do next. */
import type { QuorateError } from '../base/error-kind.js'
import { AUTH_ERRORS } from '../machine/auth/errors.js'
import type { Code } from '../rpc/status.js'

/** The `kind` of a ClientError. */
export type ClientErrorKind =
  /** Nodes responded, but there was no leader in time. Not executed. */
  | 'NoLeader'
  /** No node was reachable, or none responded in time. Not executed. */
  | 'Unavailable'
  /** A limit was reached, in this client or at the node. Not executed: retry later. */
  | 'Overloaded'
  /** The request may have been executed, or may still be. Retry it only if it is idempotent. */
  | 'Indeterminate'
  /** The request is invalid. The message is etcd's where etcd has one. Not executed. */
  | 'InvalidRequest'
  /** The caller lacks the permission, or this node does not offer the call. */
  | 'NotPermitted'
  /** The revisions that a watch or read needs are compacted. */
  | 'Compacted'
  /** The lease has expired, and with it the lock or leadership that it held. */
  | 'LeaseLost'
  /** The client is closed. */
  | 'Closed'

/** The error of a call. Its `kind` says what has gone wrong. */
export class ClientError extends Error implements QuorateError {
  /** The name of the class, as a stack trace shows it. */
  override readonly name = 'ClientError'
  /** What has gone wrong, and so whether the call may be retried. */
  readonly kind: ClientErrorKind
  /** Whether the call may have changed something, or may still do so. */
  readonly mayHaveEffect: boolean
  /** The node's status code, if there was one. */
  readonly code: Code | null

  /**
   * Creates an error, e.g. for a mock in a test. By default, `mayHaveEffect` is true only for the
   * kind `Indeterminate`.
   */
  constructor(
    kind: ClientErrorKind,
    message: string,
    code: Code | null = null,
    mayHaveEffect: boolean = kind === 'Indeterminate',
  ) {
    super(message)
    this.kind = kind
    this.mayHaveEffect = mayHaveEffect
    this.code = code
  }
}

/** Converts Indeterminate to Unavailable, since a read has no unknown outcome. */
export function asReadError(error: ClientError): ClientError {
  if (error.kind !== 'Indeterminate') return error
  return new ClientError('Unavailable', error.message, error.code)
}

/** Returns the error for an upgrade that PBFT replicas denied, before or after ordering it. */
export function upgradeDenied(): ClientError {
  const text = `${AUTH_ERRORS.denied.message}: the signing key is not a user`
  return new ClientError('NotPermitted', text)
}

/** A watch cannot report the next changes: they are compacted, or the cluster was restored. */
export class CompactedError extends ClientError {
  /** The oldest revision that can still be read and watched. After a restore, a current one. */
  readonly compactRevision: number

  /** Creates an error of the kind `Compacted`, e.g. for a mock in a test. */
  constructor(compactRevision: number) {
    const text = `the history below revision ${compactRevision} is compacted: read again, and watch from there`
    super('Compacted', text, OUT_OF_RANGE)
    this.compactRevision = compactRevision
  }
}

/** The gRPC code with which etcd reports a compacted revision. */
const OUT_OF_RANGE = 11
