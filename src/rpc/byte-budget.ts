import { SMALL_RESPONSE_BYTES_MAX } from '../base/response-size.js'

/**
 * Responses up to this size are always accepted: the call itself takes more memory, and the number
 * of calls is limited.
 */
const TINY_RESPONSE_BYTES_MAX = 512
/** The fraction by which small responses may exceed the budget. */
const SMALL_RESPONSES_SHARE = 1 / 4

/**
 * Counts the bytes held for all clients together. Each call has limits of its own, but a client can
 * open many calls and connections.
 */
export class ByteBudget {
  readonly #bytesMax: number
  #left: number
  readonly #onReserved: (bytes: number) => void
  #wasExceeded = false
  /** The number of calls that hold each large message. */
  readonly #holders = new Map<Uint8Array, number>()

  /**
   * `onReserved` is called with the size of each reservation. Released buffers stay in memory until
   * they are collected, so a process with little memory uses the callback to trigger garbage
   * collection.
   */
  constructor(bytesMax: number, onReserved: (bytes: number) => void = () => {}) {
    this.#bytesMax = bytesMax
    this.#left = bytesMax
    this.#onReserved = onReserved
  }

  get left(): number {
    return this.#left
  }

  get isHalfUsed(): boolean {
    return this.#left < this.#bytesMax / 2
  }

  /**
   * Reserves memory for a response to a call that already has `queuedBytes` unsent. Calls with few
   * unsent bytes may exceed the budget, or clients that do not read would fail everyone else's Puts
   * and keep-alives.
   */
  reserveResponse(bytes: number, queuedBytes = 0): boolean {
    const total = bytes + queuedBytes
    if (total <= TINY_RESPONSE_BYTES_MAX) return this.reserve(bytes, Number.POSITIVE_INFINITY)
    const isSmall = total <= SMALL_RESPONSE_BYTES_MAX
    return this.reserve(bytes, isSmall ? SMALL_RESPONSES_SHARE * this.#bytesMax : 0)
  }

  /**
   * Reserves like `reserveResponse`, but only once for a large message that several calls send, such
   * as a PBFT reply to all instances with one key.
   */
  reserveMessage(message: Uint8Array, queuedBytes = 0): boolean {
    if (message.length <= SMALL_RESPONSE_BYTES_MAX)
      return this.reserveResponse(message.length, queuedBytes)
    const holders = this.#holders.get(message) ?? 0
    if (holders === 0 && !this.reserve(message.length)) return false
    this.#holders.set(message, holders + 1)
    return true
  }

  releaseMessage(message: Uint8Array): void {
    if (message.length > SMALL_RESPONSE_BYTES_MAX) {
      const others = (this.#holders.get(message) ?? 1) - 1
      if (others > 0) return void this.#holders.set(message, others)
      this.#holders.delete(message)
    }
    this.release(message.length)
  }

  /** Reserves the bytes, or returns false if that exceeds the budget by over `extraBytes`. */
  reserve(bytes: number, extraBytes = 0): boolean {
    if (bytes > this.#left) {
      this.#wasExceeded = true
      if (bytes > this.#left + extraBytes) return false
    }
    this.#left -= bytes
    this.#onReserved(bytes)
    return true
  }

  release(bytes: number): void {
    this.#left += bytes
  }

  /** Returns whether the budget was exceeded since the last call. */
  takeExceeded(): boolean {
    const exceeded = this.#wasExceeded
    this.#wasExceeded = false
    return exceeded
  }
}
