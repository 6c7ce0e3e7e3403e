/**
 * Connects an HTTP/2 connection to its byte stream. Everything that is sent in one turn of the
 * event loop is written at once.
 */
import type { ByteStream } from '../byte-stream.js'
import { Connection, type ConnectionOptions } from './connection.js'
import { OUTPUT_BYTES } from './output.js'

const FREE_BUFFERS_MAX = 4

/** A pool of output buffers that many connections share. */
export class OutputBuffers {
  readonly #free: Buffer[] = []

  take(): Buffer {
    return this.#free.pop() ?? Buffer.allocUnsafeSlow(OUTPUT_BYTES)
  }

  giveBack(buffer: Buffer): void {
    if (this.#free.length < FREE_BUFFERS_MAX) this.#free.push(buffer)
  }
}
/** How long a closing connection stays open, so that the peer can read why it was ended. */
const LINGER_MS = 1_000
/** The longest that a PING's ACK is deferred while it waits for other output. */
const PING_HELD_MS = 1_000

export class Session {
  readonly connection: Connection
  readonly stream: ByteStream
  receivedBytes = 0
  /** Client: when the last byte arrived. */
  heardAt: number = Number.NEGATIVE_INFINITY
  #isScheduled = false
  #isEnding = false
  #isHeld = false
  readonly #isClient: boolean
  readonly #buffers: OutputBuffers
  #pingTimer: { refresh(): void } | null = null

  constructor(
    role: 'client' | 'server',
    stream: ByteStream,
    options: Omit<ConnectionOptions, 'now' | 'onOutput' | 'onPingHeld'> & {
      readonly buffers: OutputBuffers
    },
  ) {
    this.stream = stream
    this.#isClient = role === 'client'
    this.#buffers = options.buffers
    this.connection = new Connection(role, {
      ...options,
      now: stream.clock.now,
      onOutput: this.#schedule,
      ...(role === 'server' ? { onPingHeld: this.#answerPingSoon } : {}),
    })
    stream.onData((bytes) => {
      this.receivedBytes += bytes.length
      if (this.#isClient) this.heardAt = performance.now()
      this.connection.receive(bytes)
    })
    stream.onDrain(this.#send)
    stream.onClose(() => this.connection.close(null))
    this.#schedule()
  }

  get isHeld(): boolean {
    return this.#isHeld
  }

  /**
   * Server: sends nothing until `release`, not even SETTINGS, so gRPC clients send no request. Call
   * it right after the constructor.
   */
  hold(): void {
    this.#isHeld = true
  }

  release(): void {
    this.#isHeld = false
    this.#schedule()
  }

  /**
   * Closes gracefully. A server waits for its open streams. A client closes after LINGER_MS,
   * whatever the server does.
   */
  close(): void {
    if (!this.#isClient) return this.connection.goAway()
    this.connection.leave()
    this.stream.clock.after(LINGER_MS, () => this.destroy())
  }

  destroy(): void {
    this.stream.destroy()
    this.connection.close(null)
  }

  /**
   * Sends a deferred PING ACK after PING_HELD_MS. One timer is restarted for each PING. It usually
   * fires only after the last, whose ACK has already been sent.
   */
  readonly #answerPingSoon = (): void => {
    this.#pingTimer ??= this.stream.clock.after(PING_HELD_MS, () => this.connection.pings.release())
    this.#pingTimer.refresh()
  }

  readonly #schedule = (): void => {
    if (this.#isScheduled) return
    this.#isScheduled = true
    process.nextTick(this.#send)
  }

  readonly #send = (): void => {
    this.#isScheduled = false
    const { stream, connection } = this
    if (this.#isHeld && connection.error === null) return
    const out = this.#buffers.take()
    let isFree = true
    // While a write is pending, further data waits in the connection's streams.
    while (isFree && !stream.isBlocked && !this.#isEnding && !stream.isClosed) {
      const length = connection.output.fill(out)
      if (length === 0) break
      isFree = stream.write(out.subarray(0, length))
    }
    if (isFree) this.#buffers.giveBack(out)
    if ((connection.error !== null || connection.streams.isDone) && !stream.isBlocked) this.#end()
  }

  /** Half-closes and discards input: closing with unread data would lose our last frames. */
  #end(): void {
    if (this.#isEnding) return
    this.#isEnding = true
    this.stream.end()
    this.stream.clock.after(LINGER_MS, () => this.stream.destroy())
  }
}
