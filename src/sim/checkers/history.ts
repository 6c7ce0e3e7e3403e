/** The history of the clients: every operation with its start and end in real time. */
import type { LedgerCommand, LedgerQuery } from '../ledger.js'

/** An operation on the ledger, the simulator's own state machine. */
export type LedgerOperation = LedgerCommand | LedgerQuery

/** One call of a simulated client. */
export interface Recorded {
  /** The requested operation. */
  readonly operation: LedgerOperation
  /** The position of the call's start in the global order of all starts and ends. */
  readonly invokedAt: number
  /** The position of the call's end in the same order, or Infinity unless it succeeded. */
  completedAt: number
  /** `unknown`: the call may have been executed, or may still be. `failed`: it never will be. */
  outcome: 'pending' | 'ok' | 'failed' | 'unknown'
  /** Result of a successful Write, Cas, Append or Get. */
  number: number
  /** Result of a successful List. */
  list: readonly number[]
}

export class History {
  readonly operations: Recorded[] = []
  #clock = 0
  #ok = 0
  #failed = 0
  #unknown = 0

  invoke(operation: LedgerOperation): Recorded {
    const recorded: Recorded = {
      operation,
      invokedAt: this.#clock++,
      completedAt: Number.POSITIVE_INFINITY,
      outcome: 'pending',
      number: 0,
      list: [],
    }
    this.operations.push(recorded)
    return recorded
  }

  ok(recorded: Recorded, result: { number: number } | { list: readonly number[] }): void {
    recorded.outcome = 'ok'
    recorded.completedAt = this.#clock++
    if ('number' in result) recorded.number = result.number
    else recorded.list = result.list
    this.#ok++
  }

  failed(recorded: Recorded): void {
    recorded.outcome = 'failed'
    this.#failed++
  }

  /** Leaves `completedAt` infinite, because the operation may take effect at any later time. */
  unknown(recorded: Recorded): void {
    recorded.outcome = 'unknown'
    this.#unknown++
  }

  counts(): { readonly ok: number; readonly failed: number; readonly unknown: number } {
    return { ok: this.#ok, failed: this.#failed, unknown: this.#unknown }
  }
}
