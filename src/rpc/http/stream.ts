/**
 * A streaming call over HTTP/1.1. The body contains all requests, and each response is a line of
 * `{"result":...}`. An error is the last line, or the only one if no response precedes it.
 *
 * A long response stays encoded, and is converted chunk by chunk as the client reads.
 */
import { type ServerResponse, STATUS_CODES } from 'node:http'
import type { ByteBudget } from '../byte-budget.js'
import { Code, RpcError } from '../status.js'
import type { Codec, ServerStream } from '../types.js'
import { JSON_CHUNK_BYTES } from './json-chunks.js'
import type { JsonCodec } from './json-codec.js'
import { httpStatus } from './status.js'

export interface HttpStreamOptions {
  readonly incoming: Codec<unknown>
  readonly outgoing: Codec<unknown>
  readonly json: JsonCodec
  readonly highWaterBytes: number
  /** The call fails if more bytes are queued, which happens if the writer ignores backpressure. */
  readonly queuedBytesMax: number
  /** A byte budget that the send queues of all streams share. */
  readonly budget: ByteBudget
  /** Runs a task when it is this client's turn. */
  readonly schedule: (task: () => void) => void
  /** Called once with the status code. */
  readonly ended: (code: Code) => void
  /** Converts an exception of the handler into the error for the client. */
  readonly known: (error: unknown) => RpcError
}

/** A response's line of JSON, and the bytes that it holds until it is sent. */
interface Line {
  readonly text: string | Iterator<string, string>
  readonly bytes: number
}

export class HttpStream implements ServerStream<unknown, unknown> {
  readonly #response: ServerResponse
  readonly #options: HttpStreamOptions
  /** The bytes that this stream has reserved in the shared budget. */
  #held = 0
  /** The long line that is being sent, and the lines behind it. */
  #backlog: Line[] = []
  #backlogBytes = 0
  #isScheduled = false
  /** What follows the backlog once the stream is ending: an error line, or nothing. */
  #lastLine = ''
  #full = false
  #ending = false
  #closed = false
  #onDrain: () => void = () => {}
  #onMessage: (message: unknown) => void = () => {}
  #onEnd: () => void = () => {}
  #onClose: (error: RpcError | null) => void = () => {}

  constructor(response: ServerResponse, options: HttpStreamOptions) {
    this.#response = response
    this.#options = options
    response.on('drain', () => this.#proceed())
    response.once('close', () => {
      this.#backlog = []
      this.#left(this.#held)
      const whole = response.writableFinished
      this.#close(whole ? null : new RpcError(Code.CANCELLED, 'the caller has disconnected'))
    })
  }

  /** Delivers the requests and their end once the handler has set its callbacks. */
  feed(messages: readonly Uint8Array[]): void {
    process.nextTick(() => {
      for (const bytes of messages) {
        if (this.#ending || this.#closed) return
        let message: unknown
        try {
          message = this.#options.incoming.decode(bytes)
        } catch {
          this.fail(new RpcError(Code.INVALID_ARGUMENT, 'message cannot be decoded'))
          return
        }
        this.#guarded(() => this.#onMessage(message))
      }
      if (!this.#ending && !this.#closed) this.#guarded(this.#onEnd)
    })
  }

  get queuedBytes(): number {
    return this.#response.writableLength + this.#backlogBytes
  }

  write(message: unknown): boolean {
    if (this.#ending || this.#closed) return true
    const line = this.#lineOf(message)
    if (line === null) return true
    if (this.queuedBytes + line.bytes > this.#options.queuedBytesMax) {
      this.fail(new RpcError(Code.RESOURCE_EXHAUSTED, 'the reader is too slow'))
      return true
    }
    if (!this.#options.budget.reserveResponse(line.bytes, this.#held)) {
      const text = 'too many responses are waiting to be read'
      this.fail(new RpcError(Code.RESOURCE_EXHAUSTED, text))
      return true
    }
    this.#held += line.bytes
    this.#begin(200)
    if (typeof line.text === 'string' && this.#backlog.length === 0)
      this.#response.write(line.text, () => this.#left(line.bytes))
    else {
      this.#backlog.push(line)
      this.#backlogBytes += line.bytes
      this.#proceed()
    }
    // Signal backpressure only if a call of `#proceed` follows, which lifts it.
    const isWaiting = this.#backlog.length > 0 || this.#response.writableNeedDrain
    if (isWaiting && this.queuedBytes >= this.#options.highWaterBytes) this.#full = true
    return !this.#full
  }

  /** Continues with the backlog, or else with the writer, unless the socket is full. */
  #proceed(): void {
    if (this.#isScheduled || this.#response.writableNeedDrain) return
    if (this.#backlog.length > 0) {
      this.#isScheduled = true
      this.#options.schedule(() => this.#sendChunk())
    } else if (this.#full && !this.#ending) {
      this.#full = false
      this.#guarded(this.#onDrain)
    }
  }

  #sendChunk(): void {
    this.#isScheduled = false
    const [line] = this.#backlog
    if (line === undefined) return
    try {
      const { done, value } =
        typeof line.text === 'string' ? { done: true, value: line.text } : line.text.next()
      if (done === true) this.#finishLine(line, value)
      else this.#response.write(value)
    } catch (error) {
      // No error line can follow half a line.
      this.#backlog = []
      this.#response.destroy(this.#options.known(error))
    }
    this.#proceed()
  }

  #finishLine({ bytes }: Line, rest: string): void {
    this.#backlog.shift()
    this.#backlogBytes -= bytes
    this.#left(bytes)
    this.#response.write(rest)
    if (this.#ending && this.#backlog.length === 0) this.#response.end(this.#lastLine)
  }

  /** Releases bytes that were sent or dropped. */
  #left(length: number): void {
    const bytes = Math.min(length, this.#held)
    this.#held -= bytes
    this.#options.budget.release(bytes)
  }

  /** Returns a response as a line of JSON, or fails the stream and returns null. */
  #lineOf(message: unknown): Line | null {
    const { json, outgoing } = this.#options
    try {
      const encoded = outgoing.encode(message)
      if (encoded.length > JSON_CHUNK_BYTES)
        return { text: resultLine(json.writeInChunks(encoded)), bytes: encoded.length }
      const text = `{"result":${json.write(encoded)}}\n`
      return { text, bytes: text.length }
    } catch (error) {
      this.fail(this.#options.known(error))
      return null
    }
  }

  onDrain(callback: () => void): void {
    this.#onDrain = callback
  }

  onMessage(callback: (message: unknown) => void): void {
    this.#onMessage = callback
  }

  onEnd(callback: () => void): void {
    this.#onEnd = callback
  }

  onClose(callback: (error: RpcError | null) => void): void {
    this.#onClose = callback
  }

  /** A no-op: all requests have already arrived, and their number is limited. */
  pause(): void {}

  resume(): void {}

  end(): void {
    if (this.#ending || this.#closed) return
    this.#begin(200)
    this.#endAfterBacklog('')
  }

  fail(error: RpcError): void {
    if (this.#ending || this.#closed) return
    const status = httpStatus(error.code)
    const { code, message } = error
    // Send all error fields that etcd 3.4's gateway sends. etcd 3.6 sends only the code.
    const told = {
      grpc_code: code,
      http_code: status,
      http_status: STATUS_CODES[status],
      code,
      message,
    }
    this.#begin(status)
    this.#endAfterBacklog(`${JSON.stringify({ error: told })}\n`)
    process.nextTick(() => this.#close(error))
  }

  #endAfterBacklog(lastLine: string): void {
    this.#ending = true
    if (this.#backlog.length === 0) this.#response.end(lastLine)
    else this.#lastLine = lastLine
  }

  #begin(status: number): void {
    if (this.#response.headersSent) return
    this.#response.writeHead(status, { 'Content-Type': 'application/json' })
  }

  #close(error: RpcError | null): void {
    if (this.#closed) return
    this.#closed = true
    this.#options.ended(error?.code ?? Code.OK)
    this.#guarded(() => this.#onClose(error))
  }

  /** Runs a callback of the handler, so that an exception fails only this stream. */
  #guarded(callback: () => void): void {
    try {
      callback()
    } catch (error) {
      this.fail(this.#options.known(error))
    }
  }
}

function* resultLine(chunks: Iterable<string>): Generator<string, string> {
  yield '{"result":'
  yield* chunks
  return '}\n'
}
