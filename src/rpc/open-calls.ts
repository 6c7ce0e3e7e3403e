/**
 * Limits the memory that a server's open calls hold. A client that sends half a request, or does
 * not read its response, could hold memory indefinitely. Its call is ended after a timeout, which
 * is shorter if a budget is exhausted and other calls are rejected. A streaming call queues little,
 * so it may stay unread until a budget is exhausted.
 */
import { PassingMap } from '../base/passing-map.js'
import { ByteBudget } from './byte-budget.js'
import { FairScheduler } from './fair-scheduler.js'

/** Limits for all calls of one server together. */
export interface CallBounds {
  /** Maximum size of a message. A larger one ends its call with RESOURCE_EXHAUSTED. */
  readonly receiveBytesMax: number
  /** Concurrent calls over all connections. */
  readonly callsMax: number
  /** Bytes of incomplete requests. */
  readonly receivingBytesMax: number
  /** Bytes of responses that were not sent yet. */
  readonly unreadBytesMax: number
  /** Time for a whole message to arrive, and for a client to read a part of a response. */
  readonly stallMsMax: number
  /** Called with the size of each request and response that is held (byte-budget.ts). */
  readonly onReserved?: (bytes: number) => void
}

export const TICK_MS = 1_000
/** The stall timeout, in ticks, while a budget is exhausted. */
export const SHORT_TICKS = 4
const NEVER = Number.NEGATIVE_INFINITY

/** Cutoff ticks. A call that has been waiting for its client since a cutoff is ended. */
export interface StallLimits {
  readonly long: number
  /** For calls whose client has sent nothing, while others' requests are rejected. */
  readonly receiving: number
  /** For calls whose client has read nothing, while others' responses are rejected. */
  readonly unread: number
  /** For calls whose client has read nothing, while others wait for their reservation. */
  readonly short: number
}

/** A call or a connection. */
export interface MayStall {
  endIfStalled(limits: StallLimits): void
}

interface OpenCall extends MayStall {
  endIfEndless(): void
}

export class OpenCalls {
  readonly bounds: CallBounds
  readonly receiving: ByteBudget
  readonly unread: ByteBudget
  readonly scheduler: FairScheduler = new FairScheduler()
  readonly #calls = new PassingMap<OpenCall>()
  #lastCall = 0
  readonly connections: Set<MayStall> = new Set()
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

  /** Returns the call's number. */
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
    // One more tick, because what began in a tick may have begun at its end.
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
