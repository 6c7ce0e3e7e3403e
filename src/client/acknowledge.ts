/** Frees a session's large responses on all members (docs/internals/overload.md). */
import { CommandTag } from '../machine/kv/commands.js'
import { markAsKeyValue } from './key-value-mark.js'
import { now } from './runner.js'

/**
 * Carries an acknowledgement. This listing of the alarms changes nothing, needs no permission, and
 * is accepted during an alarm. A custom state machine has no such command.
 */
export const LIST_ALARMS: Uint8Array = markAsKeyValue(Uint8Array.of(CommandTag.ALARM))
/** The longest time for which an acknowledgement delays the caller's result. */
const DELAY_MS_MAX = 1_000

/**
 * Delivers a result after its acknowledgement, because the caller may close the client at once. A
 * slow or failed acknowledgement never costs the caller its result, or makes it miss its deadline.
 */
export function deliverAfter(
  acknowledgement: Promise<unknown>,
  deadline: number,
  deliver: () => void,
): void {
  const timer = setTimeout(deliver, Math.max(0, Math.min(DELAY_MS_MAX, deadline - now())))
  void acknowledgement.finally(() => {
    clearTimeout(timer)
    deliver()
  })
}
