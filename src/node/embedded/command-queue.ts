/** Queues a burst of commands in order, instead of rejecting those above the in-flight limit. */
import { TIMER_MS_MAX } from '../../base/timers.js'
import type { CommandOutcome } from '../../server/etcd/backend.js'
import { INFLIGHT_MAX } from '../requests/session-client.js'

const RUNNING_BYTES_MAX = 4 * 1024 * 1024
const WAITING_MAX = 65_536
const WAITING_BYTES_MAX = 256 * 1024 * 1024

export class CommandQueue {
  readonly #running = { count: 0, bytes: 0 }
  /** A callback for each queued command, which sends it. */
  readonly #waiting = new Set<() => void>()
  #waitingBytes = 0

  /** Calls `send` with the remaining time, once the in-flight limits allow it. */
  run(
    bytes: number,
    timeoutMs: number,
    send: (leftMs: number) => Promise<CommandOutcome>,
  ): Promise<CommandOutcome> {
    if (this.#hasCapacity) return this.#count(bytes, send(timeoutMs))
    if (this.#waiting.size >= WAITING_MAX || this.#waitingBytes >= WAITING_BYTES_MAX) {
      const reason = `${this.#waiting.size} commands with ${this.#waitingBytes} bytes are already queued`
      return Promise.resolve({ type: 'Overloaded', reason })
    }
    const end = performance.now() + timeoutMs
    return new Promise((resolve) => {
      const leave = (outcome: CommandOutcome | Promise<CommandOutcome>): void => {
        clearTimeout(timer)
        this.#waiting.delete(begin)
        this.#waitingBytes -= bytes
        resolve(outcome)
      }
      const late = (): void =>
        leave({ type: 'Overloaded', reason: 'it timed out in the queue behind earlier commands' })
      const begin = (): void => {
        const leftMs = end - performance.now()
        if (leftMs <= 0) late()
        else leave(this.#count(bytes, send(leftMs)))
      }
      const timer = setTimeout(late, Math.min(timeoutMs, TIMER_MS_MAX))
      this.#waiting.add(begin)
      this.#waitingBytes += bytes
    })
  }

  get #hasCapacity(): boolean {
    return this.#running.count < INFLIGHT_MAX && this.#running.bytes < RUNNING_BYTES_MAX
  }

  #count(bytes: number, sent: Promise<CommandOutcome>): Promise<CommandOutcome> {
    this.#running.count++
    this.#running.bytes += bytes
    return sent.finally(() => {
      this.#running.count--
      this.#running.bytes -= bytes
      for (const begin of this.#waiting) {
        if (!this.#hasCapacity) break
        begin()
      }
    })
  }
}
