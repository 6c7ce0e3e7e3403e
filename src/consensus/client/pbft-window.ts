/**
 * The PBFT client's send window (docs/internals/overload.md#clients). The backlog stays in the
 * client, because only there can a command be rejected with certainty. In the primary's backlog it
 * would look ignored, so the client would broadcast it, and each backup would forward more copies.
 */
import {
  acknowledge,
  markSent,
  newSendWindow,
  type SendMark,
  type SendWindow,
  WINDOW_BYTES_MIN,
} from '../send-window.js'

/** The target queueing delay, the same as in a replica's admission control. */
const QUEUE_MS = 1_000
/** Above this queueing delay, new commands are held until the next response, to batch them. */
const GATHERING_DELAY_MS = QUEUE_MS / 4
/** A command is sent only if this multiple of the expected latency is left before its deadline. */
const LATENCY_MARGIN = 1.25
/**
 * The minimum size counted per command, to account for its signature. The smallest window would
 * otherwise hold a thousand small commands, which take several request timeouts on a slow CPU.
 */
const COMMAND_BYTES_MIN = 4 * 1024

export interface CommandWindow extends SendWindow {
  inFlightBytes: number
  /** The latency of the last successful command, or 0 after an idle period. */
  latencyMs: number
}

export function newCommandWindow(): CommandWindow {
  return { inFlightBytes: 0, latencyMs: 0, ...newSendWindow() }
}

/**
 * Whether a command has to wait. While commands queue at the primary, more are sent only after a
 * response, so that they share a signature. Otherwise:
 * 1. Commands that have waited are signed together, which is cheap to verify. The window grows.
 * 2. It is no longer full, so each command gets its own signature.
 * 3. A window of those takes a slow CPU several seconds.
 */
export function isFull(w: CommandWindow, now: number): boolean {
  if (w.inFlightBytes >= w.bytes) return true
  const isQueueing =
    w.inFlightBytes >= WINDOW_BYTES_MIN && w.latencyMs > (w.baseMs ?? 0) + GATHERING_DELAY_MS
  return isQueueing && now > w.acknowledgedAt && now - w.acknowledgedAt < QUEUE_MS
}

export function commandSent(w: CommandWindow, bytes: number, now: number): SendMark {
  if (now - w.acknowledgedAt >= QUEUE_MS) w.latencyMs = 0
  const mark = markSent(w, now, w.inFlightBytes)
  w.inFlightBytes += Math.max(bytes, COMMAND_BYTES_MIN)
  return mark
}

/** `succeededAt` is null if it has failed. */
export function commandEnded(
  w: CommandWindow,
  mark: SendMark,
  bytes: number,
  succeededAt: number | null,
): void {
  const counted = Math.max(bytes, COMMAND_BYTES_MIN)
  w.inFlightBytes -= counted
  if (succeededAt === null) return
  w.latencyMs = succeededAt - mark.sentAt
  acknowledge(w, mark, counted, succeededAt, QUEUE_MS)
}

/**
 * Returns the time that a queued command needs at least, or 0 if that is unknown. An outage says
 * nothing about the capacity, and neither does the first response after one.
 */
export function neededMs(w: CommandWindow, now: number): number {
  const isSteady = now - w.acknowledgedAt < QUEUE_MS && w.latencyMs < 2 * QUEUE_MS
  return isSteady ? LATENCY_MARGIN * w.latencyMs : 0
}
