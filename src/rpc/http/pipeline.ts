/**
 * Serves one request at a time per connection, as Go's server does. HTTP/1.1 permits pipelining,
 * and Node dispatches all pipelined requests at once. But it reports a disconnect only for the
 * request whose response is being written, so the handlers of the others would never end.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/** Maximum number of waiting requests. A connection with more is closed. */
const WAITING_MAX = 8

interface Turn {
  response: ServerResponse
  readonly waiting: { readonly request: IncomingMessage; readonly response: ServerResponse }[]
}

export class Pipeline {
  readonly #listener: RequestListener
  readonly #turns = new WeakMap<Socket, Turn>()
  readonly #onIdle: (socket: Socket) => void

  /** `onIdle` is called when all requests of an open connection are complete. */
  constructor(listener: RequestListener, onIdle: (socket: Socket) => void) {
    this.#onIdle = onIdle
    this.#listener = listener
  }

  handle(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request
    const turn = this.#turns.get(socket)
    if (turn === undefined) this.#begin(socket, { response, waiting: [] }, request)
    else if (turn.waiting.length < WAITING_MAX) turn.waiting.push({ request, response })
    else socket.destroy()
  }

  /** Whether the connection has no request in progress, or has unsent response data. */
  isStalled(socket: Socket): boolean {
    const turn = this.#turns.get(socket)
    return turn === undefined || turn.response.writableLength > 0 || socket.writableLength > 0
  }

  #begin(socket: Socket, turn: Turn, request: IncomingMessage): void {
    this.#turns.set(socket, turn)
    turn.response.once('close', () => {
      const next = turn.waiting.shift()
      // Stop if no request waits, or the last response has closed the connection.
      if (next === undefined || socket.destroyed || socket.writableEnded) {
        this.#turns.delete(socket)
        if (socket.writable) this.#onIdle(socket)
        return
      }
      turn.response = next.response
      this.#begin(socket, turn, next.request)
    })
    this.#listener(request, turn.response)
  }
}
