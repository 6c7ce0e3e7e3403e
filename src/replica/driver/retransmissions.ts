/**
 * Suppresses retransmissions on a link that is slow but not lossy. A core resends a payload
 * whenever a peer seems to lack it, and cannot know that the first copy is still in flight. The
 * retransmission waits here for a delivery receipt (deliveries.ts), and is sent only if the receipt
 * shows a loss. The core just sees a dropped or delayed message.
 */
import { keepNewest } from '../../base/oldest.js'
import type { NodeId } from '../../consensus/ids.js'
import type { DeliveryTracker } from './deliveries.js'

/** Delivery of smaller messages is not tracked, as resending costs little more than checking. */
export const TRACKED_BYTES_MIN = 1024
/** Maximum payloads tracked per peer. Beyond it the oldest is forgotten, and may be resent. */
const PAYLOADS_MAX = 512
/** Maximum retransmissions withheld per peer. The oldest is dropped, and the core resends it. */
const WITHHELD_MAX = 32
/** Bounds of the exponential backoff for resending a delivered payload, in election timeouts. */
const BACKOFF_MIN = 1 / 8
const BACKOFF_MAX = 8
/**
 * The bandwidth assumed for a peer that sends no receipts. A payload counts as in flight for its
 * size divided by this rate.
 */
const ASSUMED_BYTES_PER_MS = 1_600

interface Sent {
  readonly position: number
  readonly at: number
  readonly bytes: number
  /** How many times the payload was resent after it had been delivered. */
  readonly repeats: number
}

interface Peer {
  readonly sent: Map<string, Sent>
  /** The retransmissions that wait for a delivery receipt, as send functions by payload. */
  readonly withheld: Map<string, () => void>
}

export class RetransmissionFilter {
  readonly #deliveries: DeliveryTracker
  readonly #electionTimeoutMs: number
  readonly #now: () => number
  readonly #peers = new Map<NodeId, Peer>()

  constructor(deliveries: DeliveryTracker, electionTimeoutMs: number, now: () => number) {
    this.#deliveries = deliveries
    this.#electionTimeoutMs = electionTimeoutMs
    this.#now = now
  }

  /**
   * Calls `send` now, unless the payload was sent recently. In that case `send` runs only if a
   * delivery receipt shows that the previous copy was lost.
   */
  offer(to: NodeId, payload: string, send: () => void): void {
    const { sent, withheld } = this.#peerOf(to)
    const last = sent.get(payload)
    if (last === undefined || this.#isDue(to, last)) return send()
    withheld.set(payload, send)
    keepNewest(withheld, WITHHELD_MAX)
    this.#deliveries.probe(to)
  }

  /** Starts to track the delivery of a payload that is about to be sent. */
  record(to: NodeId, payload: string, bytes: number): void {
    const { sent, withheld } = this.#peerOf(to)
    const last = sent.get(payload)
    const isRepeat =
      last !== undefined && this.#deliveries.deliveryOf(to, last.position) === 'delivered'
    const repeats = isRepeat ? last.repeats + 1 : 0
    withheld.delete(payload)
    sent.set(payload, { position: this.#deliveries.track(to), at: this.#now(), bytes, repeats })
    keepNewest(sent, PAYLOADS_MAX)
  }

  onReceipt(from: NodeId): void {
    const { sent, withheld } = this.#peerOf(from)
    for (const [payload, send] of withheld) {
      const delivery = this.#deliveries.deliveryOf(from, sent.get(payload)?.position ?? 0)
      if (delivery !== 'in-flight') withheld.delete(payload)
      if (delivery === 'lost') send()
    }
  }

  /** Forgets what was sent to a peer, which may have restarted or left the cluster. */
  forget(peer: NodeId): void {
    this.#peers.delete(peer)
  }

  #isDue(to: NodeId, { position, at, bytes, repeats }: Sent): boolean {
    const elapsedMs = this.#now() - at
    switch (this.#deliveries.deliveryOf(to, position)) {
      case 'in-flight':
        return false
      case 'lost':
        return true
      case 'delivered':
        return (
          elapsedMs >= this.#electionTimeoutMs * Math.min(BACKOFF_MIN * 2 ** repeats, BACKOFF_MAX)
        )
      case 'unknown':
        return elapsedMs >= bytes / ASSUMED_BYTES_PER_MS
    }
  }

  #peerOf(id: NodeId): Peer {
    let peer = this.#peers.get(id)
    if (peer === undefined) {
      peer = { sent: new Map(), withheld: new Map() }
      this.#peers.set(id, peer)
    }
    return peer
  }
}
