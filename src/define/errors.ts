import type { QuorateError } from '../base/error-kind.js'

/**
 * A command or query has failed in the state machine, and has changed nothing.
 *
 *     if (error instanceof MachineError && error.reason === 'rejected') show(error.message)
 */
export class MachineError extends Error implements QuorateError {
  /** The name of the class, as a stack trace shows it. */
  override readonly name = 'MachineError'
  /** `Invalid` for invalid arguments, and otherwise `Refused`. */
  readonly kind: 'Invalid' | 'Refused'
  /** Always false. */
  readonly mayHaveEffect: boolean = false
  /**
   * `rejected`: the function threw your own error, whose message this is. `invalid`: the arguments
   * are invalid. `unknown`: the cluster does not have the function yet. `failed`: the function has
   * a bug, which the nodes have logged.
   */
  readonly reason: 'rejected' | 'invalid' | 'unknown' | 'failed'
  /** The `code` of the error that the function threw, if it was a string. */
  readonly code: string | undefined

  /** Creates an error, for example for a test fake. */
  constructor(reason: MachineError['reason'], message: string, code?: string) {
    super(message)
    this.kind = reason === 'invalid' ? 'Invalid' : 'Refused'
    this.reason = reason
    this.code = code
  }
}

/** A value is not JSON, or is too large. Only `field` is replicated, so the message may change. */
export class ValueError extends TypeError {
  readonly field: string

  constructor(message: string, field: string) {
    super(message)
    this.field = field
  }
}
