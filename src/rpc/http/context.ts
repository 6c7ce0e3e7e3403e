/** The handler's view of a call over HTTP/1.1. */
import type { X509Certificate } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { Deadline } from '../deadline.js'
import type { FairScheduler } from '../fair-scheduler.js'
import { SHORT_TICKS, TICK_MS } from '../open-calls.js'
import { remoteOf } from '../socket-stream.js'
import { callerDisconnected } from '../status.js'
import { timeoutMsOf } from '../timeout.js'
import { certificateOf } from '../tls/acceptor.js'
import type { CallContext, Reservation } from '../types.js'

const METADATA = 'grpc-metadata-'

export class HttpContext implements CallContext {
  readonly #request: IncomingMessage
  readonly #response: ServerResponse
  readonly #deadline: Deadline | null = null
  readonly #scheduler: FairScheduler
  readonly #onDeadline: (() => void)[] = []
  #reservation: Reservation | null = null

  constructor(
    request: IncomingMessage,
    response: ServerResponse,
    { timeoutMs, scheduler }: { readonly timeoutMs: number; readonly scheduler: FairScheduler },
  ) {
    this.#request = request
    this.#response = response
    this.#scheduler = scheduler
    if (timeoutMs === Number.POSITIVE_INFINITY) return
    this.#deadline = new Deadline(timeoutMs, () => {
      for (const callback of this.#onDeadline) callback()
    })
    response.once('close', () => this.#deadline?.clear())
  }

  /**
   * Calls back at the deadline, unless the client disconnects before. Callbacks run in the order of
   * registration.
   */
  onDeadline(callback: () => void): void {
    this.#onDeadline.push(callback)
  }

  get peer(): string {
    return remoteOf(this.#request.socket)
  }

  get path(): string | undefined {
    return this.#request.url?.split('?', 1)[0]
  }

  get hasReservation(): boolean {
    return this.#reservation !== null
  }

  holdUntilSent(reservation: Reservation): void {
    if (this.#response.closed) return reservation.release()
    if (this.#reservation === null) this.#watchReader()
    else this.#reservation.release()
    this.#reservation = reservation
  }

  /** Drops the response if the client stops reading it while other calls wait for its memory. */
  #watchReader(): void {
    const response = this.#response
    let stalledTicks = 0
    const timer = setInterval(() => {
      if (response.writableLength > 0) stalledTicks++
      if (stalledTicks > SHORT_TICKS && this.#reservation?.isContended() === true)
        response.destroy()
    }, TICK_MS).unref()
    response.on('drain', () => {
      stalledTicks = 0
    })
    response.once('close', () => {
      clearInterval(timer)
      this.#reservation?.release()
    })
  }

  get certificate(): X509Certificate | null {
    return certificateOf(this.#request.socket)
  }

  remainingMs(): number {
    return this.#deadline?.remainingMs() ?? Number.POSITIVE_INFINITY
  }

  get cancelled(): boolean {
    return this.#response.closed && !this.#response.writableFinished
  }

  onCancelled(callback: () => void): void {
    this.onDeadline(callback)
    const response = this.#response
    if (this.cancelled) process.nextTick(callback)
    else {
      response.once('close', () => {
        if (!response.writableEnded) callback()
      })
      onHalfClosed(this.#request, response, callback)
    }
  }

  metadata(key: string): string | undefined {
    const { headers, url } = this.#request
    // This key marks calls of etcd's JSON gateway, where a certificate identifies no user.
    if (key === 'grpcgateway-accept')
      return url?.startsWith('/dashboard/') ? undefined : (headers.accept ?? '*/*')
    // The token is sent in the standard Authorization header.
    const value =
      headers[METADATA + key] ?? (key === 'token' ? headers.authorization : headers[key])
    return Array.isArray(value) ? value[0] : value
  }

  yieldTurn(): Promise<void> {
    return new Promise((resolve, reject) =>
      this.#scheduler.run(this.#request.socket, () =>
        this.cancelled ? reject(callerDisconnected()) : resolve(),
      ),
    )
  }

  /** Not supported: JSON responses have no trailers. */
  setTrailer(): void {}
}

/**
 * Calls back if the client half-closes before it has a response. The client may have disconnected,
 * or only finished sending, as `nc -N` does. So a response that is ready soon is still sent, but a
 * call that waits is cancelled.
 */
export function onHalfClosed(
  { socket }: IncomingMessage,
  response: ServerResponse,
  callback: () => void,
): void {
  const onEnd = (): void => {
    if (!response.writableEnded) callback()
  }
  if (socket.readableEnded) {
    process.nextTick(onEnd)
    return
  }
  socket.once('end', onEnd)
  response.once('close', () => socket.off('end', onEnd))
}

/** Parses a `grpc-timeout` header. Null if it is invalid. Zero means no timeout, as in etcd. */
export function readTimeoutMs(header: string | string[] | undefined): number | null {
  if (header === undefined) return Number.POSITIVE_INFINITY
  const ms = timeoutMsOf(String(header))
  return ms === 0 ? Number.POSITIVE_INFINITY : ms
}
