/**
 * Delays messages that may wait, while they follow each other closely. A client that writes in a
 * loop causes a commit notice for each follower after each write, and its next write would carry the
 * same news. The first message to a peer leaves at once.
 */
import type { NodeId } from '../../consensus/ids.js'
import type { Ports } from './setup.js'

/** The longest delay. Shorter periods would wake the process as often as the messages do. */
const PERIOD_MS = 4

export class Throttle<M extends { readonly type: string }> {
  readonly #scheduler: Ports['scheduler']
  readonly #send: (to: NodeId, message: M) => void
  /** The peers that had such a message lately. */
  readonly #peers = new Map<NodeId, { waiting: M | null; isActive: boolean }>()

  constructor(scheduler: Ports['scheduler'], send: (to: NodeId, message: M) => void) {
    this.#scheduler = scheduler
    this.#send = send
  }

  /** Takes a message that may wait. */
  offer(to: NodeId, message: M): void {
    this.makeWay(to, message)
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

  /** To be called before any other message. It replaces one of its type, and follows any other. */
  makeWay(to: NodeId, next: M | null): void {
    const peer = this.#peers.get(to)
    if (peer === undefined || peer.waiting === null) return
    const { waiting } = peer
    peer.waiting = null
    if (waiting.type !== next?.type) this.#send(to, waiting)
  }

  /** Drops what waits. */
  stop(): void {
    this.#peers.clear()
  }

  readonly #endPeriod = (): void => {
    for (const [to, peer] of this.#peers) {
      this.makeWay(to, null)
      if (peer.isActive) peer.isActive = false
      else this.#peers.delete(to)
    }
    if (this.#peers.size > 0) this.#scheduler.after(PERIOD_MS, this.#endPeriod)
  }
}
