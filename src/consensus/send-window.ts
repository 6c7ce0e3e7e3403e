/**
 * A congestion window: limits the bytes in flight to what the bottleneck delivers in a target time.
 * That keeps the link busy, and leaves any backlog with the sender. The rate is sampled as in BBR
 * (Cardwell et al., ACM Queue 2016): the bytes acknowledged while one message was in flight.
 */

/** The initial and minimum window: 0.16 s of a 10 Mbit/s uplink shared by three peers. */
export const WINDOW_BYTES_MIN: number = 64 * 1024
/** Added to each estimate, so that senders which share a bottleneck converge on equal windows. */
const BYTES_ADDED = 16 * 1024
/** Limits the growth in one round trip, as a short burst may pass faster than a long one. */
const GROWTH_MAX = 8

export interface SendWindow {
  bytes: number
  /** The minimum latency, or null until a sample was taken with almost nothing in flight. */
  baseMs: number | null
  /** The total bytes acknowledged since the window was created. */
  acknowledgedBytes: number
  /** The time of the last acknowledgement, or of the first message after a pause (ms). */
  acknowledgedAt: number
  /** When the message that was acknowledged last was sent (ms). */
  sentAt: number
  /** True if the window must not overshoot, even if it then fills a high-latency link later. */
  readonly isCautious?: boolean
}

/** The window's acknowledgement state at the time a message was sent, for rate sampling. */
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
  // Use the longer of the send and ack intervals, as a burst of acks would overstate the rate.
  const ms = Math.max(1, now - sent.acknowledgedAt, sent.sendingMs)
  if (carried <= BYTES_ADDED) w.baseMs ??= ms
  // Keep the minimum latency: the first sample may include an election, and under load no other
  // idle sample may follow.
  if (w.baseMs !== null) w.baseMs = Math.min(w.baseMs, Math.max(1, now - sent.sentAt))
  const baseMs = w.baseMs ?? 0
  // This term dominates below the target delay, to fill a high-latency link quickly. It overshoots
  // if the link is already busy.
  const eager = w.isCautious === true ? 0 : queueMs / Math.max(1, ms - baseMs)
  const growth = Math.max((baseMs + queueMs) / ms, eager)
  const estimate = Math.floor(carried * Math.min(growth, GROWTH_MAX)) + BYTES_ADDED
  // A fast sample may only mean that there was little to send, so it never shrinks the window.
  w.bytes = Math.max(estimate, growth >= 1 ? w.bytes : WINDOW_BYTES_MIN)
}
