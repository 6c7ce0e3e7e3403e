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
} from '../send-window.js'

/** The target queueing delay, the same as in a replica's admission control. */
export const QUEUE_MS = 1_000
/** Above this queueing delay, new commands are held until the next response, to batch them. */
const GATHERING_DELAY_MS = QUEUE_MS / 4
/**
 * The longest that a command is held for batching. Its broadcast can take 1.1 s more, and a faulty
 * primary can add 3 s without being replaced. The sum has to stay below the default timeout of 5 s.
 */
export const GATHERING_MS_MAX: number = QUEUE_MS / 2
/** A command is sent only if this multiple of the expected latency is left before its deadline. */
const LATENCY_MARGIN = 1.25
/**
 * The minimum size counted per command, to account for its signature. The initial window would
 * otherwise hold a thousand small commands, which take several request timeouts on a slow CPU.
 */
const COMMAND_BYTES_MIN = 4 * 1024

export interface CommandWindow extends SendWindow {
  inFlightBytes: number
  /** The latency of the last successful command, or 0 after an idle period. */
  latencyMs: number
  /** When the newest command was sent (ms). */
  lastSentAt: number
}

export function newCommandWindow(): CommandWindow {
  return { inFlightBytes: 0, latencyMs: 0, lastSentAt: 0, ...newSendWindow() }
}

/**
 * Whether a command has to wait. While commands queue at the primary, more are sent only after a
 * response or once in `GATHERING_MS_MAX`, so that they share a signature. Otherwise:
 * 1. Each of many clients fills its window with commands that are signed one by one.
 * 2. The primary needs longer than their timeout to verify those signatures.
 * 3. Each command that times out makes way for another, and none succeeds.
 */
export function isFull(w: CommandWindow, now: number): boolean {
  if (w.inFlightBytes >= w.bytes) return true
  if (w.inFlightBytes === 0 || now === w.acknowledgedAt || now === w.lastSentAt) return false
  const delayMs = Math.max(w.latencyMs, now - w.acknowledgedAt) - (w.baseMs ?? 0)
  return delayMs > GATHERING_DELAY_MS && now - w.lastSentAt < GATHERING_MS_MAX
}

export function commandSent(w: CommandWindow, bytes: number, now: number): SendMark {
  if (now - w.acknowledgedAt >= QUEUE_MS) w.latencyMs = 0
  const mark = markSent(w, now, w.inFlightBytes)
  w.lastSentAt = now
  w.inFlightBytes += Math.max(bytes, COMMAND_BYTES_MIN)
  return mark
}

/** Frees a command's share of the send window. `succeededAt` is null if the command failed. */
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
 * Returns the minimum time that a queued command needs, or 0 if that is unknown. Latencies during
 * or right after an outage say nothing about the capacity.
 */
export function minimumLatencyMs(w: CommandWindow, now: number): number {
  const isSteady = now - w.acknowledgedAt < QUEUE_MS && w.latencyMs < 2 * QUEUE_MS
  return isSteady ? LATENCY_MARGIN * w.latencyMs : 0
}
