/** Splits received bytes into gRPC messages. */
import { gunzipSync } from 'node:zlib'
import { messageOf, systemCode } from '../base/error-code.js'
import type { ByteBudget } from './byte-budget.js'
import { Code, RpcError, WITH_NOT_EXECUTED } from './status.js'

const HEAD_BYTES = 5

/**
 * Messages of this size or more are allocated outside Node's shared buffer pool, because a retained
 * message would keep the whole pool in memory.
 */
const OWN_BYTES_MIN = 4_096

function memoryFor(length: number): Buffer {
  return length < OWN_BYTES_MIN ? Buffer.allocUnsafe(length) : Buffer.allocUnsafeSlow(length)
}

type Budget = Pick<ByteBudget, 'reserve' | 'release'>

export class MessageReader {
  /** Maximum size of a message, without its prefix. */
  bytesMax: number
  /**
   * Whether the caller is authenticated. If so, a message's announced length is allocated at once.
   * Otherwise the buffer grows with the bytes received.
   */
  isKnown = false
  /** If true, each message must be passed through `unpack`. */
  acceptsGzip = false
  /** Whether the most recently started message is compressed. */
  #isCompressed = false
  #budget: Budget
  #chunk: Buffer | null = null
  #at = 0
  /** The incomplete message, including its prefix. */
  #held: Buffer | null = null
  #length = 0

  /** The memory of an incomplete message is reserved in `budget` until the message is complete. */
  constructor(bytesMax: number, budget: Budget) {
    this.bytesMax = bytesMax
    this.#budget = budget
  }

  /** Replaces the byte budget. Call it only while no message is partly received. */
  setBudget(budget: Budget): void {
    this.#budget = budget
  }

  /** Whether a message is partly received. */
  get isUnderWay(): boolean {
    return this.#held !== null
  }

  /** What has arrived of the incomplete message, if there is one. Valid until the next read. */
  get partial(): Uint8Array | undefined {
    return this.#held?.subarray(HEAD_BYTES, this.#length)
  }

  get isEmpty(): boolean {
    return this.#chunk === null
  }

  /**
   * Supplies the next bytes, once all previous ones were read. They must stay valid until `next`
   * has consumed them, or `keepUnread` has copied them.
   */
  push(chunk: Buffer): void {
    this.#chunk = chunk.length === 0 ? null : chunk
    this.#at = 0
  }

  /** Copies the bytes that were not read yet. */
  keepUnread(): void {
    if (this.#chunk !== null) this.push(Buffer.from(this.#chunk.subarray(this.#at)))
  }

  /** Returns the next message in its own buffer, null if none is complete, or a fatal error. */
  next(): Buffer | RpcError | null {
    const chunk = this.#chunk
    if (chunk === null) return null
    if (this.#held !== null) return this.#goOn(chunk, this.#held)
    const at = this.#at
    const left = chunk.length - at
    this.#isCompressed = chunk[at] === 1
    const whole = wholeLength(chunk, at, left, this)
    if (whole instanceof RpcError) return whole
    if (left < whole) return this.#begin(chunk, at, whole)
    // Copied, because the chunk is a view of a larger buffer.
    const message = memoryFor(whole - HEAD_BYTES)
    chunk.copy(message, 0, at + HEAD_BYTES, at + whole)
    this.#at = at + whole
    if (left === whole) this.#chunk = null
    return message
  }

  /**
   * Decompresses the message that `next` returned last, up to `bytesMax`. The result may be a
   * thousand times larger, so call it only when the scheduler lets the client's request run.
   */
  unpack(message: Buffer): Buffer | RpcError {
    if (!this.#isCompressed) return message
    try {
      const content = gunzipSync(message, { maxOutputLength: this.bytesMax })
      // Copy the result, because it may be a view of a larger buffer.
      const own = memoryFor(content.length)
      content.copy(own)
      return own
    } catch (error) {
      if (systemCode(error) === 'ERR_BUFFER_TOO_LARGE') {
        const text = `grpc: received message after decompression larger than max ${this.bytesMax}`
        return new RpcError(Code.RESOURCE_EXHAUSTED, text)
      }
      const text = `grpc: failed to decompress the received message: ${messageOf(error)}`
      return new RpcError(Code.INTERNAL, text)
    }
  }

  /** Called when nothing more of this call will be read. */
  drop(): void {
    if (this.#held !== null) this.#budget.release(this.#held.length)
    this.#held = null
    this.#chunk = null
  }

  /** Buffers the start of a message. `whole` is its length, or Infinity while that is unknown. */
  #begin(chunk: Buffer, at: number, whole: number): RpcError | null {
    const left = chunk.length - at
    const size = this.isKnown && left >= HEAD_BYTES ? whole : left
    if (!this.#budget.reserve(size)) return tooManyRequests()
    const held = memoryFor(size)
    chunk.copy(held, 0, at)
    this.#held = held
    this.#length = left
    this.#chunk = null
    return null
  }

  #goOn(chunk: Buffer, before: Buffer): Buffer | RpcError | null {
    let held = before
    if (this.#length < HEAD_BYTES) {
      const grown = this.#take(chunk, held, HEAD_BYTES)
      if (grown === null) return tooManyRequests()
      held = grown
    }
    const whole = wholeLength(held, 0, this.#length, this)
    if (whole instanceof RpcError) return whole
    if (this.#length < HEAD_BYTES) return null
    const grown = this.#take(chunk, held, whole)
    if (grown === null) return tooManyRequests()
    if (this.#length < whole) return null
    this.#budget.release(grown.length)
    this.#held = null
    return grown.subarray(HEAD_BYTES, whole)
  }

  /**
   * Buffers more of the incomplete message, up to `length` bytes in total. Returns null if the
   * budget is used up. The buffer doubles as it grows, which keeps many small chunks cheap, but
   * never exceeds the message's size.
   */
  #take(chunk: Buffer, held: Buffer, length: number): Buffer | null {
    const taken = Math.min(length - this.#length, chunk.length - this.#at)
    const needed = this.#length + taken
    let into = held
    if (needed > held.length) {
      const size = this.isKnown ? length : Math.max(needed, Math.min(2 * held.length, length))
      if (!this.#budget.reserve(size - held.length)) return null
      into = memoryFor(size)
      held.copy(into, 0, 0, this.#length)
      this.#held = into
    }
    chunk.copy(into, this.#length, this.#at, this.#at + taken)
    this.#length = needed
    this.#at += taken
    if (this.#at === chunk.length) this.#chunk = null
    return into
  }
}

/**
 * Returns the length of the message that begins at `at`, of which `left` bytes have arrived:
 * Infinity while it is unknown, and an error if the message is not accepted.
 */
function wholeLength(
  bytes: Buffer,
  at: number,
  left: number,
  { bytesMax, acceptsGzip }: MessageReader,
): number | RpcError {
  const flag = bytes[at]
  if (flag === 1 && !acceptsGzip)
    return new RpcError(Code.INTERNAL, 'grpc: compressed flag set with identity or empty encoding')
  if (flag !== 0 && flag !== 1)
    return new RpcError(Code.INTERNAL, `grpc: received unexpected payload format ${flag}`)
  if (left < HEAD_BYTES) return Number.POSITIVE_INFINITY
  const size = bytes.readUInt32BE(at + 1)
  if (size <= bytesMax) return HEAD_BYTES + size
  const text = `grpc: received message larger than max (${size} vs. ${bytesMax})`
  return new RpcError(Code.RESOURCE_EXHAUSTED, text)
}

/** The error for a request that does not fit into the server's budget for incoming bytes. */
export function tooManyRequests(): RpcError {
  const text = 'too many requests are being received'
  return new RpcError(Code.RESOURCE_EXHAUSTED, text, WITH_NOT_EXECUTED)
}
