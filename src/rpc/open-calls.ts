/**
 * Limits the memory that a server's open calls hold. A client that sends half a request, or does
 * not read its response, could hold memory indefinitely. Its call is ended after a timeout, which
 * is shorter if a budget is exhausted and other calls are rejected. A streaming call queues little,
 * so it may stay unread until a budget is exhausted.
 */
import { ShortLivedMap } from '../base/short-lived-map.js'
import { ByteBudget } from './byte-budget.js'
import { FairScheduler } from './fair-scheduler.js'

export interface CallBounds {
  /** Maximum size of a message. A larger one ends its call with RESOURCE_EXHAUSTED. */
  readonly receiveBytesMax: number
  readonly callsMax: number
  /** Maximum total size of partly received requests. */
  readonly receivingBytesMax: number
  /** Maximum total size of responses that were not sent yet. */
  readonly unreadBytesMax: number
  /** The timeout for a whole message to arrive, and for a client to read any part of a response. */
  readonly stallMsMax: number
  /** Called with the size of each request and response that is held (byte-budget.ts). */
  readonly onReserved?: (bytes: number) => void
}

export const TICK_MS = 1_000
/** The shorter stall timeout, in ticks of TICK_MS, while a byte budget is exhausted. */
export const SHORT_TICKS = 4
const NEVER = Number.NEGATIVE_INFINITY

/**
 * Points in time, as tick numbers. A call is ended if it began to wait for its client at or before
 * the cutoff that applies.
 */
export interface StallLimits {
  readonly long: number
  /** The cutoff for a client that sends nothing, while other clients' requests are rejected. */
  readonly receiving: number
  /** The cutoff for a client that reads nothing, while other clients' responses are rejected. */
  readonly unread: number
  /** The cutoff for a client that reads nothing, while other calls wait for its reserved memory. */
  readonly short: number
}

export interface Stallable {
  endIfStalled(limits: StallLimits): void
}

interface OpenCall extends Stallable {
  endIfEndless(): void
}

export class OpenCalls {
  readonly bounds: CallBounds
  readonly receiving: ByteBudget
  readonly unread: ByteBudget
  readonly scheduler: FairScheduler = new FairScheduler()
  readonly #calls = new ShortLivedMap<OpenCall>()
  #lastCall = 0
  readonly connections: Set<Stallable> = new Set()
  readonly #timer: NodeJS.Timeout
  /** A coarse clock that is cheap to read: ticks since startup. */
  tick = 0

  constructor(bounds: CallBounds) {
    this.bounds = bounds
    this.receiving = new ByteBudget(bounds.receivingBytesMax, bounds.onReserved)
    this.unread = new ByteBudget(bounds.unreadBytesMax, bounds.onReserved)
    this.#timer = setInterval(() => this.#sweep(), Math.min(TICK_MS, bounds.stallMsMax)).unref()
  }

  get isFull(): boolean {
    return this.#calls.size >= this.bounds.callsMax
  }

  /** Registers a call, and returns the number with which to remove it. */
  add(call: OpenCall): number {
    this.#calls.set(++this.#lastCall, call)
    return this.#lastCall
  }

  remove(number: number): void {
    this.#calls.delete(number)
  }

  /** Ends the calls that could last forever, when the server shuts down. */
  endEndless(): void {
    for (const call of this.#calls.values()) call.endIfEndless()
  }

  close(): void {
    clearInterval(this.#timer)
  }

  #sweep(): void {
    this.tick++
    // Allow one extra tick, because a wait may have begun at the very end of its tick.
    const ago = (ticks: number) => this.tick - 1 - ticks
    const all = Math.ceil(this.bounds.stallMsMax / TICK_MS)
    const few = ago(Math.min(all, SHORT_TICKS))
    const limits = {
      long: ago(all),
      short: few,
      receiving: this.receiving.takeExceeded() ? few : NEVER,
      unread: this.unread.takeExceeded() ? few : NEVER,
    }
    for (const call of this.#calls.values()) call.endIfStalled(limits)
    for (const connection of this.connections) connection.endIfStalled(limits)
  }
}
