/**
 * Flow control (RFC 9113, 5.2). Each side announces how many bytes of DATA it accepts, for the
 * connection and for each stream, and raises that limit with WINDOW_UPDATE as it consumes them.
 */
import { Errors, Http2Error } from './errors.js'

export const WINDOW_BYTES_MAX: number = 2 ** 31 - 1

/** How much the other side may send. */
export interface ReceiveWindow {
  readonly windowBytes: number
  /** Bytes that may still be sent. */
  receivable: number
  /** Bytes that were consumed and not announced yet. */
  consumed: number
}

/**
 * Counts received bytes. Throws Http2Error if the window does not allow them. `stream`: 0 for the
 * connection.
 */
export function receive(window: ReceiveWindow, bytes: number, stream = 0): void {
  window.receivable -= bytes
  if (window.receivable < 0)
    throw new Http2Error(Errors.FLOW_CONTROL_ERROR, 'more DATA than the window allows', stream)
}

/**
 * Counts consumed bytes. Returns the increment to announce now, or 0 while half of the window is
 * open and no announcement is due.
 */
export function consume(window: ReceiveWindow, bytes: number, isDue = false): number {
  window.consumed += bytes
  if (!isDue && 2 * window.consumed < window.windowBytes) return 0
  const increment = window.consumed
  window.consumed = 0
  window.receivable += increment
  return increment
}

/**
 * Returns how much may be sent after a WINDOW_UPDATE or a change of SETTINGS. The latter can make
 * it negative. Throws Http2Error if it becomes too large.
 */
export function widen(sendable: number, increment: number, stream = 0): number {
  const widened = sendable + increment
  if (widened > WINDOW_BYTES_MAX)
    throw new Http2Error(Errors.FLOW_CONTROL_ERROR, 'a window above 2^31 - 1', stream)
  return widened
}
