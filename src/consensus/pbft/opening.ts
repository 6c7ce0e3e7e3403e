/**
 * A primary that has sent a large NEW-VIEW waits until a quorum has received it. Meanwhile it
 * neither proposes nor times requests. Otherwise, on slow links:
 * 1. Its first proposals queue behind the NEW-VIEW, and arrive with expired timestamps. Its timers
 *    also start long before those of the backups.
 * 2. It leaves its own view, and the backups follow.
 * 3. No checkpoint was reached, so the next primary sends as large a NEW-VIEW, and fails likewise.
 */
import { WINDOW_BYTES_MIN } from '../send-window.js'
import { type NewView, statementBytes } from './messages.js'
import { quorum } from './quorum.js'
import { others, type State } from './state.js'

/** Whether a NEW-VIEW alone fills a new primary's send window. */
export function isLargeNewView(m: NewView): boolean {
  return statementBytes(m) > WINDOW_BYTES_MIN
}

/** Returns the longest wait. The backups may have doubled their timeout once more than the primary. */
export function openingTicksMax(s: State): number {
  return Math.min(2 * s.viewChangeTicks, s.options.viewChangeTicksMax)
}

/** Whether the primary still waits. A backup's PREPARE or Status shows that it is in the view. */
export function isOpening(s: State): boolean {
  if (!s.primary?.openingTicks) return false
  const prepares = s.slots.get(s.newView?.proposals.at(-1)?.index ?? 0)?.prepares
  const entered = others(s).filter(
    (id) => prepares?.get(id)?.view === s.view || s.activeIn.get(id) === s.view,
  )
  return entered.length + 1 < quorum(s.replicas.length)
}

/** Returns true if the wait ends with this tick. */
export function tickOpening(s: State): boolean {
  const p = s.primary
  if (!p?.openingTicks) return false
  p.openingTicks = isOpening(s) ? p.openingTicks - 1 : 0
  return p.openingTicks === 0
}
