/**
 * Messages to one peer that are not written yet: a bounded queue, and a bounded list of those
 * delayed by an injected fault. Faults apply when a message is about to be written, so a new
 * partition drops queued messages as well.
 */

import type { LinkClock } from '../../consensus/fault-injection/link.js'
import type { NodeId } from '../../consensus/ids.js'
import type { DropReason } from '../../diagnostics/trace/trace.js'
import { FRAME_MESSAGES_MAX } from '../frame-codec.js'
import type { Counters } from './counters.js'
import type { LinkFaults } from './link-faults.js'
import type { CommunicatorLimits } from './types.js'

/** Number of copies sent when a fault duplicates a message. */
const COPIES_MAX = 2

interface QueuedMessage {
  readonly bytes: Uint8Array
  /** True if injected faults were already applied, so that only a partition can still drop it. */
  readonly decided: boolean
}

interface DelayedMessage {
  readonly bytes: Uint8Array
  readonly dueMs: number
}

type OnDropped = (bytes: Uint8Array, reason: DropReason) => void

export class Outbox {
  readonly #to: NodeId
  readonly #linkFaults: LinkFaults
  readonly #limits: CommunicatorLimits
  readonly #counters: Counters
  readonly #onReady: () => void
  readonly #onDropped: OnDropped | undefined
  readonly #clock: LinkClock = { lastDueMs: 0 }
  #queue: QueuedMessage[] = []
  /** The messages that injected faults delay, sorted by due time and then by arrival. */
  #held: DelayedMessage[] = []
  #timer: NodeJS.Timeout | null = null
  #bytes = 0
  #heldBytes = 0

  /** `onReady` is called when a delayed message is due. */
  constructor(
    to: NodeId,
    by: {
      linkFaults: LinkFaults
      limits: CommunicatorLimits
      counters: Counters
      onReady: () => void
      onDropped?: OnDropped
    },
  ) {
    this.#to = to
    this.#linkFaults = by.linkFaults
    this.#limits = by.limits
    this.#counters = by.counters
    this.#onReady = by.onReady
    this.#onDropped = by.onDropped
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0
  }

  /** Returns false if a limit is reached and the message was dropped. */
  add(bytes: Uint8Array): boolean {
    const { queuedMessagesMax, queuedBytesMax } = this.#limits
    if (this.#queue.length >= queuedMessagesMax || this.#bytes + bytes.length > queuedBytesMax) {
      this.#counters.droppedFull++
      this.#onDropped?.(bytes, 'full')
      return false
    }
    this.#bytes += bytes.length
    this.#queue.push({ bytes, decided: false })
    return true
  }

  /** Takes one frame's messages, which must be written at once. Empty if none may be sent now. */
  takeFrame(): Uint8Array[] {
    const frame: Uint8Array[] = []
    let bytes = 0
    let taken = 0
    const now = nowMs()
    for (const waiting of this.#queue) {
      if (frame.length > 0 && bytes + waiting.bytes.length > this.#limits.frameBytes) break
      if (frame.length + COPIES_MAX > FRAME_MESSAGES_MAX) break
      taken++
      for (let copies = this.#copiesNow(waiting, now); copies > 0; copies--) {
        frame.push(waiting.bytes)
        bytes += waiting.bytes.length
      }
    }
    this.#queue.splice(0, taken)
    return frame
  }

  /** Drops everything because the stream has ended. Returns the number of messages. */
  clear(): number {
    const dropped = this.#queue.length + this.#held.length
    this.#counters.droppedDisconnected += dropped
    for (const { bytes } of [...this.#queue, ...this.#held])
      this.#onDropped?.(bytes, 'disconnected')
    this.#queue = []
    this.#held = []
    this.#bytes = 0
    this.#heldBytes = 0
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    return dropped
  }

  /**
   * Applies injected faults to a dequeued message, and returns how many copies to send now. Other
   * copies may be delayed.
   */
  #copiesNow(waiting: QueuedMessage, now: number): number {
    this.#bytes -= waiting.bytes.length
    if (waiting.decided) {
      if (!this.#linkFaults.isBlocked(this.#to)) return 1
      this.#counters.droppedBlocked++
      this.#onDropped?.(waiting.bytes, 'blocked')
      return 0
    }
    const fate = this.#linkFaults.fate(this.#to, this.#clock, now)
    if (fate.type === 'drop') {
      if (fate.why === 'blocked') this.#counters.droppedBlocked++
      else this.#counters.droppedLost++
      this.#onDropped?.(waiting.bytes, fate.why)
      return 0
    }
    if (fate.delaysMs.length > 1) this.#counters.duplicated++
    let copies = 0
    for (const delay of fate.delaysMs) {
      if (delay <= 0) copies++
      else this.#hold(waiting.bytes, now + delay)
    }
    return copies
  }

  #hold(bytes: Uint8Array, dueMs: number): void {
    const { delayedMessagesMax, delayedBytesMax } = this.#limits
    const room = this.#heldBytes + bytes.length <= delayedBytesMax
    if (!room || this.#held.length >= delayedMessagesMax) {
      this.#counters.droppedDelayed++
      this.#onDropped?.(bytes, 'full')
      return
    }
    this.#counters.delayed++
    this.#heldBytes += bytes.length
    let at = this.#held.length
    while (at > 0 && (this.#held[at - 1]?.dueMs ?? 0) > dueMs) at--
    this.#held.splice(at, 0, { bytes, dueMs })
    this.#watch()
  }

  #watch(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    const first = this.#held[0]
    this.#timer = null
    if (first === undefined) return
    const ms = Math.max(1, Math.ceil(first.dueMs - performance.now()))
    this.#timer = setTimeout(() => this.#release(), ms)
  }

  #release(): void {
    this.#timer = null
    const now = nowMs()
    let due = 0
    while ((this.#held[due]?.dueMs ?? Number.POSITIVE_INFINITY) <= now) due++
    for (const { bytes } of this.#held.splice(0, due)) {
      this.#heldBytes -= bytes.length
      this.#bytes += bytes.length
      this.#queue.push({ bytes, decided: true })
    }
    this.#watch()
    if (due > 0) this.#onReady()
  }
}

/** Monotonic time in whole ms, so that sums are exact and messages due together stay in order. */
function nowMs(): number {
  return Math.floor(performance.now())
}
