/**
 * Coalesces low-priority messages (`mayWait`) that follow each other closely. A client that writes
 * in a loop causes a commit notification to each follower after each write, although its next write
 * would carry the same commit index. The first message to a peer is sent immediately.
 */
import type { NodeId } from '../../consensus/ids.js'
import type { Ports } from './setup.js'

/** The longest delay of a message. A shorter one would wake the process as often as sending. */
const PERIOD_MS = 4

export class Throttle<M extends { readonly type: string }> {
  readonly #scheduler: Ports['scheduler']
  readonly #send: (to: NodeId, message: M) => void
  /** The peers that were recently sent a low-priority message. */
  readonly #peers = new Map<NodeId, { waiting: M | null; isActive: boolean }>()

  constructor(scheduler: Ports['scheduler'], send: (to: NodeId, message: M) => void) {
    this.#scheduler = scheduler
    this.#send = send
  }

  offer(to: NodeId, message: M): void {
    this.flushBefore(to, message)
    const peer = this.#peers.get(to)
    if (peer !== undefined) {
      peer.waiting = message
      peer.isActive = true
      return
    }
    if (this.#peers.size === 0) this.#scheduler.after(PERIOD_MS, this.#endPeriod)
    this.#peers.set(to, { waiting: null, isActive: true })
    this.#send(to, message)
  }

  /** Sends the peer's delayed message before `next`, or drops it if `next` has the same type. */
  flushBefore(to: NodeId, next: M | null): void {
    const peer = this.#peers.get(to)
    if (peer === undefined || peer.waiting === null) return
    const { waiting } = peer
    peer.waiting = null
    if (waiting.type !== next?.type) this.#send(to, waiting)
  }

  stop(): void {
    this.#peers.clear()
  }

  readonly #endPeriod = (): void => {
    for (const [to, peer] of this.#peers) {
      this.flushBefore(to, null)
      if (peer.isActive) peer.isActive = false
      else this.#peers.delete(to)
    }
    if (this.#peers.size > 0) this.#scheduler.after(PERIOD_MS, this.#endPeriod)
  }
}
