/**
 * Keeps a second copy of a payload off a link that is only slow. A core sends a payload whenever a
 * peer seems to lack it, and cannot know that it is in flight. Such a copy waits here for a receipt,
 * and leaves only if that shows a loss. To the core this is a network that drops or delays a message.
 */
import { keepNewest } from '../../base/oldest.js'
import type { NodeId } from '../../consensus/ids.js'
import type { Deliveries } from './deliveries.js'

/** A smaller message costs little more than a probe and its receipt. */
export const TRACKED_BYTES_MIN = 1024
/** For each peer. An older payload is forgotten, and may be sent again at once. */
const PAYLOADS_MAX = 512
/** For each peer. An older copy is dropped, and the core sends it again. */
const WITHHELD_MAX = 32
/** A peer may need a delivered payload again. The wait doubles between these election timeouts. */
const BACKOFF_MIN = 1 / 8
const BACKOFF_MAX = 8
/** Without receipts, a payload counts as in flight for as long as it takes at this rate. */
const ASSUMED_BYTES_PER_MS = 1_600

interface Sent {
  readonly position: number
  readonly at: number
  readonly bytes: number
  /** Copies that followed a delivered one. */
  readonly repeats: number
}

interface Peer {
  readonly sent: Map<string, Sent>
  /** Functions that send the copies which wait for a receipt. */
  readonly withheld: Map<string, () => void>
}

export class Retransmissions {
  readonly #deliveries: Deliveries
  readonly #electionTimeoutMs: number
  readonly #now: () => number
  readonly #peers = new Map<NodeId, Peer>()

  constructor(deliveries: Deliveries, electionTimeoutMs: number, now: () => number) {
    this.#deliveries = deliveries
    this.#electionTimeoutMs = electionTimeoutMs
    this.#now = now
  }

  /** Calls `send` at once, after a receipt, or never. */
  offer(to: NodeId, payload: string, send: () => void): void {
    const { sent, withheld } = this.#peerOf(to)
    const last = sent.get(payload)
    if (last === undefined || this.#isDue(to, last)) return send()
    withheld.set(payload, send)
    keepNewest(withheld, WITHHELD_MAX)
    this.#deliveries.probe(to)
  }

  /** A message with this payload is about to be sent. */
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

  /** The peer may have restarted, or left the cluster. */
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
