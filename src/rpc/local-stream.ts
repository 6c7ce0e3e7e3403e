/** One end of an in-process streaming call, with the same flow control as a call over a socket. */
import { assert, present } from '../base/assert.js'
import { copyForApplication } from './program-bytes.js'
import { Code, RpcError } from './status.js'
import type { ClientStream, Codec, ServerStream } from './types.js'

/** At this many unread bytes the writer must wait. Above QUEUED_BYTES_MAX the call fails. */
const PAUSE_BYTES = 256 * 1024
const QUEUED_BYTES_MAX = 128 * 1024 * 1024
assert(PAUSE_BYTES < QUEUED_BYTES_MAX)

interface Owner {
  /** Called when a callback of the server's handler has thrown. */
  failed(error: unknown): void
  closed(isCancelled: boolean): void
}

export class LocalStream<In, Out> implements ClientStream<In, Out>, ServerStream<In, Out> {
  readonly #in: Codec<In>
  readonly #out: Codec<Out>
  /** The other end of the stream, set by `connect`. */
  #other!: LocalStream<Out, In>
  /** Receives the failures and the close of the server's end. Null at the client's end. */
  #owner: Owner | null = null
  #inbox: Uint8Array[] = []
  #inboxBytes = 0
  /** The other end's half-close and the call's status, delivered after the queued messages. */
  #isEndDue = false
  #status: RpcError | null | undefined
  #hasEnded = false
  #isCancelled = false
  #isClosed = false
  #isPaused = false
  #isDue = false
  #awaitsDrain = false
  #onMessage: (message: In) => void = () => {}
  #onDrain: () => void = () => {}
  #onEnd: () => void = () => {}
  #onClose: (error: RpcError | null) => void = () => {}

  static connect<Req, Res>(
    client: LocalStream<Res, Req>,
    server: LocalStream<Req, Res>,
    owner: Owner,
  ): void {
    client.#other = server
    server.#other = client
    server.#owner = owner
  }

  constructor(received: Codec<In>, sent: Codec<Out>) {
    this.#in = received
    this.#out = sent
  }

  get queuedBytes(): number {
    return this.#other.#inboxBytes
  }

  write(message: Out): boolean {
    if (this.queuedBytes > QUEUED_BYTES_MAX)
      this.abort(new RpcError(Code.RESOURCE_EXHAUSTED, 'the other end of the stream does not read'))
    if (this.#hasEnded || this.#status !== undefined) return false
    const encoded = this.#out.encode(message)
    // Copy the bytes, because several watches may share one encoded message.
    const bytes = this.#owner === null ? new Uint8Array(encoded) : copyForApplication(encoded)
    this.#other.#inbox.push(bytes)
    this.#other.#inboxBytes += bytes.length
    this.#other.#wake()
    this.#awaitsDrain ||= this.queuedBytes >= PAUSE_BYTES
    return !this.#awaitsDrain
  }

  onMessage(callback: (message: In) => void): void {
    this.#onMessage = callback
  }

  onDrain(callback: () => void): void {
    this.#onDrain = callback
  }

  onEnd(callback: () => void): void {
    this.#onEnd = callback
  }

  onClose(callback: (error: RpcError | null) => void): void {
    this.#onClose = callback
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#wake()
  }

  end(): void {
    if (this.#hasEnded || this.#status !== undefined) return
    this.#hasEnded = true
    this.#other.#isEndDue = true
    this.#other.#wake()
    if (this.#owner !== null) this.fail(null)
  }

  /** Ends the call after the other end has read what was written. */
  fail(status: RpcError | null): void {
    if (this.#status !== undefined) return
    this.#inbox = []
    this.#isEndDue = false
    for (const end of [this, this.#other]) {
      end.#status = status
      end.#wake()
    }
  }

  cancel(): void {
    this.abort(new RpcError(Code.CANCELLED, 'the call was cancelled'))
  }

  abort(error: RpcError): void {
    for (const end of [this, this.#other]) {
      if (end.#isCancelled) continue
      end.#isCancelled = true
      end.#inbox = []
      end.#isEndDue = false
      end.#status = error
      end.#wake()
    }
  }

  #wake(): void {
    if (this.#isDue || this.#isClosed) return
    this.#isDue = true
    setImmediate(() => {
      this.#isDue = false
      try {
        this.#deliver()
      } catch (error) {
        if (this.#owner === null) throw error
        this.#owner.failed(error)
      }
    })
  }

  #deliver(): void {
    if (this.#isClosed) return
    if (this.#awaitsDrain && this.queuedBytes === 0 && this.#status === undefined) {
      this.#awaitsDrain = false
      this.#onDrain()
    }
    while (this.#inbox.length > 0) {
      if (this.#isPaused) return
      const bytes = present(this.#inbox.shift())
      this.#inboxBytes -= bytes.length
      if (this.#inboxBytes === 0 && this.#other.#awaitsDrain) this.#other.#wake()
      this.#onMessage(this.#in.decode(bytes))
    }
    if (this.#isEndDue) {
      this.#isEndDue = false
      this.#onEnd()
    }
    if (this.#status === undefined) return
    this.#isClosed = true
    this.#owner?.closed(this.#isCancelled)
    this.#onClose(this.#status)
  }
}
