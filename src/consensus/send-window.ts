/**
 * Limits the bytes in flight to what the bottleneck has carried in a target time. That keeps it busy,
 * and leaves the rest of a backlog with the sender. The rate is sampled as in BBR (Cardwell et al.,
 * ACM Queue 2016): the bytes that were acknowledged while one message was in flight.
 */

/** The first and the smallest window: 0.16 s of an uplink of 10 Mbit/s to three peers. */
export const WINDOW_BYTES_MIN: number = 64 * 1024
/** Added to each estimate, so that senders which share a bottleneck converge on equal windows. */
const BYTES_ADDED = 16 * 1024
/** Limits the growth in one round trip, as a short burst may pass faster than a long one. */
const GROWTH_MAX = 8

export interface SendWindow {
  bytes: number
  /** The shortest latency, or null until there was one with almost nothing in flight. */
  baseMs: number | null
  /** Since the window was created. */
  acknowledgedBytes: number
  /** The time of the last acknowledgement, or of the first message after a pause (ms). */
  acknowledgedAt: number
  /** When the message that was acknowledged last was sent (ms). */
  sentAt: number
}

/** What the window had acknowledged when a message was sent. */
export interface SendMark {
  readonly acknowledgedBytes: number
  readonly acknowledgedAt: number
  readonly sentAt: number
  /** The time over which this message and those in flight before it were sent. */
  readonly sendingMs: number
}

export function newSendWindow(): SendWindow {
  return {
    bytes: WINDOW_BYTES_MIN,
    baseMs: null,
    acknowledgedBytes: 0,
    acknowledgedAt: 0,
    sentAt: 0,
  }
}

export function markSent(w: SendWindow, now: number, inFlightBytes: number): SendMark {
  if (inFlightBytes === 0) {
    w.acknowledgedAt = now
    w.sentAt = now
  }
  const { acknowledgedBytes, acknowledgedAt } = w
  return { acknowledgedBytes, acknowledgedAt, sentAt: now, sendingMs: now - w.sentAt }
}

/** Resizes the window for a queueing delay of `queueMs`. */
export function acknowledge(
  w: SendWindow,
  sent: SendMark,
  bytes: number,
  now: number,
  queueMs: number,
): void {
  w.sentAt = sent.sentAt
  w.acknowledgedBytes += bytes
  w.acknowledgedAt = now
  const carried = w.acknowledgedBytes - sent.acknowledgedBytes
  // Acknowledgements that arrive together would overstate the rate.
  const ms = Math.max(1, now - sent.acknowledgedAt, sent.sendingMs)
  if (carried <= BYTES_ADDED) w.baseMs ??= ms
  // The first sample may include an election, and under load there is no other with an empty queue.
  if (w.baseMs !== null) w.baseMs = Math.min(w.baseMs, Math.max(1, now - sent.sentAt))
  const baseMs = w.baseMs ?? 0
  // The second term decides below the target. Without it, a long and empty link would fill slowly.
  const growth = Math.max((baseMs + queueMs) / ms, queueMs / Math.max(1, ms - baseMs))
  const estimate = Math.floor(carried * Math.min(growth, GROWTH_MAX)) + BYTES_ADDED
  // A quick sample may only show that there was little to send, so it never shrinks the window.
  w.bytes = Math.max(estimate, growth >= 1 ? w.bytes : WINDOW_BYTES_MIN)
}
