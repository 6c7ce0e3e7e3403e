/** What an operation does to a single value, whatever the model calls the operation. */
import type { Operation } from '../history.js'
import type { Value } from '../value.js'

export type Action =
  /** A read, which requires the register to hold this value. */
  | { readonly type: 'read'; readonly value: Value }
  /** A failed comparison, which requires the register to hold any other value. */
  | { readonly type: 'differs'; readonly value: Value }
  | { readonly type: 'write'; readonly value: Value }
  /** A compare-and-set, which requires `expected`. If its outcome is unknown, it may do nothing. */
  | { readonly type: 'swap'; readonly expected: Value; readonly value: Value }
  | { readonly type: 'append'; readonly value: Value }
  /** Reveals nothing and changes nothing. */
  | { readonly type: 'nothing' }

export interface CellOperation {
  readonly operation: Operation
  readonly action: Action
  readonly optional: boolean
}
