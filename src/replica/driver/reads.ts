/**
 * Pending linearizable reads. All reads of one turn become one Read input for the core. They can
 * share a round of heartbeats because they arrived before it was sent; later reads cannot join it.
 */
import { ShortLivedMap } from '../../base/short-lived-map.js'
import type { ReadDone, ReadOutcome } from './outcomes.js'

interface ReadWaiter {
  readonly deadline: number
  readonly done: ReadDone
  /** Whether the read waits while there is no leader, instead of being rejected. */
  readonly waitsForLeader: boolean
}

export class PendingReads {
  readonly #max: number
  #queued: ReadWaiter[] = []
  /** Reads that wait for a leader. */
  #parked: ReadWaiter[] = []
  readonly #inFlight = new ShortLivedMap<ReadWaiter[]>()
  size = 0
  #lastNumber = 0
  /** A lower bound of all pending deadlines, so that most ticks need not scan the reads. */
  #earliestDeadline = Number.POSITIVE_INFINITY

  constructor(max: number) {
    this.#max = max
  }

  get hasQueued(): boolean {
    return this.#queued.length > 0
  }

  add(deadline: number, done: ReadDone, waitsForLeader = false): void {
    if (this.size >= this.#max) {
      done({ type: 'Overloaded', reason: 'too many pending reads' })
      return
    }
    this.size++
    this.#earliestDeadline = Math.min(this.#earliestDeadline, deadline)
    this.#queued.push({ deadline, done, waitsForLeader })
  }

  /** Moves all queued reads into one request to the core and returns its number. */
  take(): number {
    const number = ++this.#lastNumber
    this.#inFlight.set(number, this.#queued)
    this.#queued = []
    return number
  }

  end(number: number, outcome: ReadOutcome): void {
    const waiters = this.#inFlight.get(number)
    if (waiters === undefined) return
    this.#inFlight.delete(number)
    for (const waiter of waiters) {
      if (waiter.waitsForLeader && outcome.type === 'NotLeader') {
        this.#parked.push(waiter)
        continue
      }
      this.size--
      waiter.done(outcome)
    }
  }

  requeueParked(): void {
    if (this.#parked.length === 0) return
    this.#queued.push(...this.#parked)
    this.#parked = []
  }

  expire(now: number): void {
    if (now < this.#earliestDeadline) return
    this.#earliestDeadline = Number.POSITIVE_INFINITY
    const late: ReadWaiter[] = []
    this.#queued = this.#removeExpired(this.#queued, now, late)
    this.#parked = this.#removeExpired(this.#parked, now, late)
    for (const [number, waiters] of this.#inFlight) {
      const left = this.#removeExpired(waiters, now, late)
      if (left.length > 0) this.#inFlight.set(number, left)
      else this.#inFlight.delete(number)
    }
    this.size -= late.length
    for (const waiter of late)
      waiter.done({ type: 'Indeterminate', reason: 'the deadline passed before a quorum answered' })
  }

  endAll(outcome: ReadOutcome): void {
    const all = [...this.#queued, ...this.#parked]
    for (const waiters of this.#inFlight.values()) all.push(...waiters)
    this.#queued = []
    this.#parked = []
    this.#inFlight.clear()
    this.size = 0
    for (const waiter of all) waiter.done(outcome)
  }

  #removeExpired(waiters: ReadWaiter[], now: number, late: ReadWaiter[]): ReadWaiter[] {
    const left: ReadWaiter[] = []
    for (const waiter of waiters) {
      if (waiter.deadline <= now) {
        late.push(waiter)
        continue
      }
      left.push(waiter)
      this.#earliestDeadline = Math.min(this.#earliestDeadline, waiter.deadline)
    }
    return left
  }
}
