/** What an operation does to a single value, whatever the model calls the operation. */
import type { Operation } from '../history.js'
import type { Value } from '../value.js'

export type Action =
  /** Requires the value. */
  | { readonly type: 'read'; readonly value: Value }
  /** Requires any other value: a comparison that failed. */
  | { readonly type: 'differs'; readonly value: Value }
  | { readonly type: 'write'; readonly value: Value }
  /** If it completed, it requires `expected`. With an unknown outcome, it may have done nothing. */
  | { readonly type: 'swap'; readonly expected: Value; readonly value: Value }
  | { readonly type: 'append'; readonly value: Value }
  /** Reveals nothing and changes nothing. */
  | { readonly type: 'nothing' }

export interface CellOperation {
  readonly operation: Operation
  readonly action: Action
  readonly optional: boolean
}
