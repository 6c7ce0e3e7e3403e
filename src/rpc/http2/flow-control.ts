/**
 * Flow control (RFC 9113, 5.2). Each side announces how many bytes of DATA it accepts, for the
 * connection and for each stream, and raises that limit with WINDOW_UPDATE as it consumes them.
 */
import { Errors, Http2Error } from './errors.js'

export const WINDOW_BYTES_MAX: number = 2 ** 31 - 1

/** A receive window: how much DATA the peer may send on a stream or connection. */
export interface ReceiveWindow {
  readonly windowBytes: number
  /** Bytes that the peer may still send. */
  receivable: number
  /** Bytes that were consumed, but not yet returned to the peer with a WINDOW_UPDATE. */
  consumed: number
}

/** Counts received bytes. Throws Http2Error beyond the window. `stream`: 0 for the connection. */
export function receive(window: ReceiveWindow, bytes: number, stream = 0): void {
  window.receivable -= bytes
  if (window.receivable < 0)
    throw new Http2Error(Errors.FLOW_CONTROL_ERROR, 'more DATA than the window allows', stream)
}

/**
 * Counts consumed bytes, and returns the increment for a WINDOW_UPDATE. Returns 0 until half of the
 * window is consumed, unless `isDue` is set.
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
 * Returns how much may be sent after a WINDOW_UPDATE or a change of SETTINGS. SETTINGS can make the
 * window negative. Throws Http2Error if the window becomes too large.
 */
export function widen(sendable: number, increment: number, stream = 0): number {
  const widened = sendable + increment
  if (widened > WINDOW_BYTES_MAX)
    throw new Http2Error(Errors.FLOW_CONTROL_ERROR, 'a window above 2^31 - 1', stream)
  return widened
}
