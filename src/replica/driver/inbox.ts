/**
 * The queue of peer messages for the driver, bounded in count and bytes, with a fair quota for each
 * peer (base/fair-quota.ts). Messages are read in arrival order. When the queue is long, the least
 * served peer goes next, so that a flooding peer delays only itself. For the same reason, the peers
 * get equal and limited time for their signature checks in each turn.
 */
import { fitsFairQuota, type Usage } from '../../base/fair-quota.js'
import type { NodeId } from '../../consensus/ids.js'
import type { Limits } from './limits.js'

export interface PeerMessage {
  readonly from: NodeId
  readonly bytes: Uint8Array
  /** Set if the message has been handled in part. Handles the next part. */
  readonly resume?: () => void
}

/** Cost of handling a message, expressed in bytes. */
const MESSAGE_COST_BYTES = 512

interface PeerQueue extends Usage {
  /** The slots before `head` are empty. */
  messages: ((PeerMessage & { readonly order: number }) | undefined)[]
  head: number
  /** Total cost of the messages read from this peer. An idle peer accumulates no credit. */
  read: number
  /** The time spent on verifying this peer's messages in the current turn, plus any debt. */
  verifyMs: number
}

type InboxLimits = Pick<
  Limits,
  'inboxMessagesMax' | 'inboxBytesMax' | 'crowdedMessages' | 'crowdedBytes' | 'turnVerifyMsMax'
>

export class Inbox {
  readonly #max: Usage
  readonly #crowded: Usage
  readonly #verifyMsMax: number
  readonly #queues = new Map<NodeId, PeerQueue>()
  readonly #all: Usage = { pieces: 0, bytes: 0 }
  /** The total cost (`read`) of the peer that was served last: the fair queue's virtual time. */
  #virtualTime = 0
  #order = 0

  constructor(limits: InboxLimits) {
    this.#max = { pieces: limits.inboxMessagesMax, bytes: limits.inboxBytesMax }
    this.#crowded = { pieces: limits.crowdedMessages, bytes: limits.crowdedBytes }
    this.#verifyMsMax = limits.turnVerifyMsMax
  }

  get length(): number {
    return this.#all.pieces
  }

  get bytes(): number {
    return this.#all.bytes
  }

  hasFrom(peer: NodeId): boolean {
    return (this.#queues.get(peer)?.pieces ?? 0) > 0
  }

  /** Returns false if the inbox is full. The message is dropped, as it could be on the network. */
  push(message: PeerMessage): boolean {
    const { length } = message.bytes
    const queue = this.#queueOf(message.from)
    if (!fitsFairQuota(length, { max: this.#max, all: this.#all, own: () => queue })) return false
    if (queue.pieces === 0) queue.read = Math.max(queue.read, this.#virtualTime)
    queue.messages.push({ from: message.from, bytes: message.bytes, order: ++this.#order })
    add(queue, 1, length)
    add(this.#all, 1, length)
    return true
  }

  /** Queues the message that `shift` has just returned again, ahead of its sender's others. */
  putBack(message: Required<PeerMessage>): void {
    const queue = this.#queueOf(message.from)
    queue.messages.splice(queue.head, 0, { ...message, order: ++this.#order })
    add(queue, 1, message.bytes.length)
    add(this.#all, 1, message.bytes.length)
  }

  /**
   * Renews each peer's time for signature checks. An overrun remains as a debt, but only towards
   * other peers with messages, so that a turn never passes unused.
   */
  beginTurn(): void {
    let least = Number.POSITIVE_INFINITY
    for (const { pieces, verifyMs } of this.#queues.values())
      if (pieces > 0) least = Math.min(least, verifyMs)
    const credit = Math.max(this.#verifyMsMax, least)
    for (const queue of this.#queues.values()) queue.verifyMs = Math.max(0, queue.verifyMs - credit)
  }

  charge(peer: NodeId, verifyMs: number): void {
    this.#queueOf(peer).verifyMs += verifyMs
  }

  /** Returns the next message, or undefined if no peer with a message has time left. */
  shift(): PeerMessage | undefined {
    const queue = this.#next()
    const message = queue?.messages[queue.head]
    if (queue === undefined || message === undefined) return undefined
    const { length } = message.bytes
    this.#virtualTime = queue.read
    queue.read += MESSAGE_COST_BYTES + (message.resume === undefined ? length : 0)
    add(queue, -1, -length)
    add(this.#all, -1, -length)
    queue.messages[queue.head++] = undefined
    if (queue.pieces === 0 || (queue.head >= 1_024 && queue.head * 2 >= queue.messages.length)) {
      queue.messages = queue.messages.slice(queue.head)
      queue.head = 0
    }
    return message
  }

  #next(): PeerQueue | undefined {
    // Read a short queue in arrival order. PBFT votes are then read after their proposal, so those
    // beyond a quorum need no signature check.
    const isCrowded =
      this.#all.pieces > this.#crowded.pieces || this.#all.bytes > this.#crowded.bytes
    let next: PeerQueue | undefined
    let least = Number.POSITIVE_INFINITY
    for (const queue of this.#queues.values()) {
      const first = queue.messages[queue.head]
      if (first === undefined || queue.verifyMs >= this.#verifyMsMax) continue
      const rank = isCrowded ? queue.read : first.order
      if (rank >= least) continue
      next = queue
      least = rank
    }
    return next
  }

  #queueOf(from: NodeId): PeerQueue {
    let queue = this.#queues.get(from)
    if (queue === undefined) {
      queue = { pieces: 0, bytes: 0, messages: [], head: 0, read: 0, verifyMs: 0 }
      this.#queues.set(from, queue)
    }
    return queue
  }
}

function add(share: Usage, pieces: number, bytes: number): void {
  share.pieces += pieces
  share.bytes += bytes
}

/**
 * Ignores a peer after too many invalid messages; the count decays by one per tick. A bad signature
 * costs as much to verify as a good one, so a flood of them would keep the node busy. Some are
 * tolerated, as a newer peer may send messages that this version does not know.
 */
export class InvalidMessageLimiter {
  readonly #max: number
  readonly #counts = new Map<NodeId, number>()

  constructor(max: number) {
    this.#max = max
  }

  /** Counts an invalid message. Returns true when the peer has just reached the limit. */
  count(peer: NodeId): boolean {
    const count = (this.#counts.get(peer) ?? 0) + 1
    this.#counts.set(peer, count)
    return count === this.#max
  }

  isIgnored(peer: NodeId): boolean {
    return (this.#counts.get(peer) ?? 0) >= this.#max
  }

  decay(ticks: number): void {
    for (const [peer, count] of this.#counts) {
      if (count > ticks) this.#counts.set(peer, count - ticks)
      else this.#counts.delete(peer)
    }
  }
}
