/** What the clients publish on `node:diagnostics_channel` (docs/library/client.md). */
import { channel, tracingChannel } from 'node:diagnostics_channel'
import { abortable } from './abort.js'
import type { ClientError } from './errors.js'

/** The messages of each channel. They contain no request, as that may hold a password. */
export interface ClientEvents {
  /** A tracing channel: one call with all its attempts. `method` is gRPC's path. */
  'quorate:client:call': { readonly method: string; result?: unknown; error?: unknown }
  /** An attempt or a stream has failed. The client may retry. */
  'quorate:client:failure': { readonly endpoint: string; readonly reason: string }
  /** `syncEndpointsMs` has changed the endpoints. */
  'quorate:client:endpoints': { readonly endpoints: readonly string[] }
  /** A lease has or may have expired, and with it its locks and leaderships. */
  'quorate:client:lease-lost': { readonly id: string; readonly error: ClientError }
}

const CALL = tracingChannel('quorate:client:call')
const PHASES = [CALL.start, CALL.end, CALL.asyncStart, CALL.asyncEnd, CALL.error]
const CHANNELS = {
  failure: channel('quorate:client:failure'),
  endpoints: channel('quorate:client:endpoints'),
  'lease-lost': channel('quorate:client:lease-lost'),
}

export function publish<Name extends keyof typeof CHANNELS>(
  name: Name,
  message: ClientEvents[`quorate:client:${Name}`],
): void {
  CHANNELS[name].publish(message)
}

/** Runs a call that its signal can abort, and publishes it on the tracing channel. */
export function traced<T>(
  method: string,
  signal: AbortSignal | undefined,
  run: () => Promise<T>,
): Promise<T> {
  if (!PHASES.some((phase) => phase.hasSubscribers)) return abortable(signal, run)
  return CALL.tracePromise(() => abortable(signal, run), { method })
}
