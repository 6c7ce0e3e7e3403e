/**
 * Serves one request at a time per connection, as Go's server does. HTTP/1.1 permits clients to
 * send the next request early, and Node passes on all of them. But when a client disconnects, Node
 * only reports it for the request that is being answered. The others would never end if they had
 * begun.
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

  /** `onIdle` is called when all requests of an open connection are answered. */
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

  /** Whether the connection serves nobody, or a client that does not read its answer. */
  isStalled(socket: Socket): boolean {
    const turn = this.#turns.get(socket)
    return turn === undefined || turn.response.writableLength > 0 || socket.writableLength > 0
  }

  #begin(socket: Socket, turn: Turn, request: IncomingMessage): void {
    this.#turns.set(socket, turn)
    turn.response.once('close', () => {
      const next = turn.waiting.shift()
      // After an answer that closes the connection, no request is served.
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
