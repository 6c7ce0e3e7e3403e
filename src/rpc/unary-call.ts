/** A unary call on the server: one request and one response. Codes and texts are those of gRPC. */
import { EMPTY } from '../base/bytes.js'
import { Call, type CallOrigin } from './call.js'
import { Errors } from './http2/errors.js'
import { tooManyRequests } from './message-reader.js'
import { writeMessages } from './message-writer.js'
import { isEndless } from './methods.js'
import type { OpenCalls } from './open-calls.js'
import { answerNotBuffered, Code, isResent, RpcError, timedOut } from './status.js'
import type { Reservation, Route } from './types.js'

export type UnaryRoute = Route & { readonly kind: 'unary' }

/** Runs the call once its request is complete. */
export type ServeUnary = (route: UnaryRoute, call: UnaryCall, request: Buffer) => void

export class UnaryCall extends Call {
  readonly #route: UnaryRoute
  readonly #serve: ServeUnary
  #request: Buffer | null = null
  #hasStarted = false
  #unread = 0
  #reservation: Reservation | null = null

  constructor(origin: CallOrigin, open: OpenCalls, route: UnaryRoute, serve: ServeUnary) {
    super(origin, open)
    this.#route = route
    this.#serve = serve
  }

  holdUntilSent(reservation: Reservation): void {
    if (this.isOver) return reservation.release()
    this.#reservation?.release()
    this.#reservation = reservation
  }

  answer(message: Uint8Array): void {
    this.finish()
    if (!this.settle()) return
    if (this.#reservation === null) {
      if (!this.open.unread.reserveResponse(message.length))
        return this.sendStatus(answerNotBuffered())
      this.#unread = message.length
    }
    this.beginSending()
    writeMessages(this.stream, [{ bytes: message, seal: EMPTY }])
    this.sendStatus(null)
  }

  fail(error: RpcError): void {
    this.finish()
    this.interrupt(error)
  }

  protected override get isEndless(): boolean {
    return isEndless(this.#route.method)
  }

  protected override get isContended(): boolean {
    return this.#reservation?.isContended() === true
  }

  protected override interrupt(error: RpcError): void {
    if (!this.settle()) return
    const mayRunTwice = this.#hasStarted && isResent(error, this.path, this.metadata('user-agent'))
    this.sendStatus(mayRunTwice ? timedOut() : error)
  }

  protected override read(): void {
    if (this.#request === null) {
      const message = this.reader.next()
      if (message === null) return
      if (message instanceof RpcError) return this.fail(message)
      if (!this.open.receiving.reserve(message.length)) return this.fail(tooManyRequests())
      this.#request = message
    }
    if (this.reader.isEmpty) return
    const text = 'more than one message for a unary method'
    this.fail(new RpcError(Code.UNIMPLEMENTED, text))
  }

  protected override readAll(): void {
    if (this.#request === null) {
      this.fail(new RpcError(Code.UNIMPLEMENTED, 'no complete message for a unary method'))
      return
    }
    this.awaitsRest(false)
    this.open.scheduler.runWhole(this.client, () => {
      const request = this.#request
      // Skip the call if the client has disconnected or the deadline has passed meanwhile.
      if (request === null || this.isOver || this.remainingMs() <= 0) return
      this.#hasStarted = true
      this.#request = null
      this.open.receiving.release(request.length)
      const content = this.reader.unpack(request)
      if (content instanceof RpcError) this.fail(content)
      else this.#serve(this.#route, this, content)
    })
  }

  protected override stalled(): void {
    this.stream.reset(Errors.ENHANCE_YOUR_CALM)
  }

  protected override sent(bytes: number): void {
    const read = Math.min(bytes, this.#unread)
    this.#unread -= read
    this.open.unread.release(read)
  }

  protected override closed(): void {
    if (this.#request !== null) this.open.receiving.release(this.#request.length)
    this.#request = null
    this.sent(this.#unread)
    this.#reservation?.release()
    this.#reservation = null
  }
}
