/** Converts the host's clock into ticks, the core's unit of logical time. */
import { assert } from '../../base/assert.js'
import { TICK_AGE_MS_MAX } from '../../consensus/time-bounds.js'
import type { Limits } from './limits.js'

export class Ticks {
  readonly #tickMs: number
  readonly #catchUpMax: number
  /** The monotonic time (ms), which is the clock for request deadlines. */
  now = 0
  /** The clock reading from which the protocol derives the cluster's agreed time (ms). */
  time = 0
  #nextAt: number | null = null
  #due = 0
  /** The value of `time` when `take` last returned a tick. */
  #takenTime = 0

  constructor({ tickMs, catchUpTicksMax }: Pick<Limits, 'tickMs' | 'catchUpTicksMax'>) {
    this.#tickMs = tickMs
    this.#catchUpMax = catchUpTicksMax
  }

  get hasBegun(): boolean {
    return this.#nextAt !== null
  }

  /** Updates both clocks, and returns whether a new tick has become due. */
  advance(now: number, time: number): boolean {
    assert(now >= this.now, 'the clock is monotonic')
    this.now = now
    this.time = time
    this.#nextAt ??= now
    const due = Math.floor((now - this.#nextAt) / this.#tickMs) + 1
    if (due <= 0) return false
    this.#due = Math.min(this.#due + due, this.#catchUpMax)
    // Drop the remaining ticks of a long pause. A node that was suspended must listen for a leader
    // before it campaigns.
    this.#nextAt = due > this.#catchUpMax ? now + this.#tickMs : this.#nextAt + due * this.#tickMs
    return true
  }

  /**
   * Returns the time at which `count` more ticks are due, less half a tick, so that a timer that
   * fires a little early still counts all of them.
   */
  dueAt(count: number): number {
    return (this.#nextAt ?? this.now) + (count - 0.5) * this.#tickMs
  }

  /**
   * Makes the next tick due now, unless one is already due or logical time is already a tick ahead.
   * The second condition keeps a peer from speeding up logical time by closing connections.
   */
  bringForward(): void {
    if (this.#due > 0 || this.#nextAt === null || this.#nextAt > this.now + this.#tickMs) return
    this.#due = 1
    this.#nextAt += this.#tickMs
  }

  /**
   * Makes a tick due if the last tick is old by the wall clock, even if the monotonic clock stood
   * still. Otherwise:
   * 1. A backup's machine is suspended for a minute.
   * 2. It resumes and handles a proposal before its timer fires.
   * 3. It would accept a minute-old timestamp for a lease that was just requested.
   */
  refresh(now: number, time: number): void {
    if (time - this.#takenTime <= Math.max(TICK_AGE_MS_MAX, this.#tickMs)) return
    this.advance(now, time)
    this.#due = Math.max(this.#due, 1)
  }

  /** Whether the host's timer is late by half a tick or more, as after a stall of the process. */
  isOverdue(now: number): boolean {
    return this.#nextAt !== null && now >= this.#nextAt + this.#tickMs
  }

  /** Returns the number of due ticks and resets it. */
  take(): number {
    const due = this.#due
    if (due > 0) this.#takenTime = this.time
    this.#due = 0
    return due
  }
}
