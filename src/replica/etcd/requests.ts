/**
 * Decides how a member handles a request of etcd's API: ordered through the log, or read from its
 * own state, possibly after a leader has confirmed the commit index. The server executes the steps.
 */

import { isAuthQuery } from '../../machine/auth/requests.js'
import { isAlarmQuery } from '../../machine/kv/alarm-commands.js'
import type { Command } from '../../machine/kv/commands.js'
import { isReadOnly } from '../../machine/kv/txn.js'
import type { ReadOutcome } from '../driver/outcomes.js'

export interface MemberView {
  /** False while the member is starting, bootstrapping or stopping. */
  serving(): boolean
  /**
   * False until the member has caught up after startup. Until then, its state may be older than
   * what it has served before.
   */
  caughtUp(): boolean
  /** Null if the member has no store of its own that can be trusted. */
  readonly query: unknown
}

export type Step =
  | { readonly type: 'Unavailable' }
  /** Submit the request through the log. `readOnly` is true if it is only a query. */
  | { readonly type: 'Order'; readonly readOnly: boolean }
  /** Confirm the commit index with a linearizable read, then continue with `stepAfterRead`. */
  | { readonly type: 'Confirm' }
  | { readonly type: 'Query' }
  | { readonly type: 'Failed'; readonly outcome: Exclude<ReadOutcome, { readonly type: 'Ready' }> }

export function firstStep(command: Command, member: MemberView): Step {
  if (!member.serving()) return { type: 'Unavailable' }
  const kind = kindOf(command)
  if (kind === 'write') return { type: 'Order', readOnly: false }
  if (member.query === null) return { type: 'Order', readOnly: true }
  if (kind === 'linearizable') return { type: 'Confirm' }
  return member.caughtUp() ? { type: 'Query' } : { type: 'Unavailable' }
}

export function stepAfterRead(outcome: ReadOutcome, member: MemberView): Step {
  switch (outcome.type) {
    case 'Ready':
      // The member may have begun to stop meanwhile.
      return member.serving() ? { type: 'Query' } : { type: 'Unavailable' }
    case 'Unsupported':
      return { type: 'Order', readOnly: true }
    default:
      return { type: 'Failed', outcome }
  }
}

function kindOf(command: Command): 'write' | 'linearizable' | 'serializable' {
  switch (command.type) {
    case 'LeaseLeases':
      return 'linearizable'
    case 'Alarm':
      return isAlarmQuery(command.request) ? 'linearizable' : 'write'
    case 'Auth':
      return isAuthQuery(command.request) ? 'linearizable' : 'write'
    case 'Range':
      return command.request.serializable ? 'serializable' : 'linearizable'
    case 'Txn': {
      if (!isReadOnly(command.request)) return 'write'
      const { success, failure } = command.request
      const isSerializable = [...success, ...failure].every(
        ({ request }) => request?.$case === 'requestRange' && request.value.serializable,
      )
      return isSerializable ? 'serializable' : 'linearizable'
    }
    default:
      return 'write'
  }
}
