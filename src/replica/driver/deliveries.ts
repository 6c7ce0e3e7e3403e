/**
 * Detects whether a message is still in flight, for both protocols (docs/internals/overload.md).
 * Neither an open connection nor an empty queue proves delivery, so the sender asks the peer. A
 * probe follows the message on the same ordered stream. The peer echoes it as a receipt, with its
 * count of received messages. If the gap between sent and received has changed, a message was lost.
 *
 * The cores see neither probes nor receipts, and safety depends on nothing in this file.
 */
import { Reader, Writer } from '../../base/varint.js'
import type { NodeId } from '../../consensus/ids.js'
import type { CommunicatorPort } from './ports.js'

/** Type tags (first byte) that neither protocol uses for its messages. */
const PROBE = 253
const RECEIPT = 254
/** The maximum number of probes to one peer per election timeout. */
const PROBES_PER_TIMEOUT = 10

/**
 * The status of a sent message. `lost`: a message that the same probe covers was lost, perhaps this
 * one. `unknown`: the peer is not connected.
 */
export type DeliveryStatus = 'in-flight' | 'delivered' | 'lost' | 'unknown'

interface Link {
  /** Protocol messages sent to and received from the peer since this node started. */
  sent: number
  received: number
  /** A counter that `track` increments to number the messages whose delivery is checked. */
  position: number
  /** The highest message position that a receipt has covered, and the highest possibly lost. */
  confirmed: number
  lost: number
  /** Messages sent minus messages received, according to the last receipt. */
  deficit: number
  /** The sequence numbers of the last probe sent and of the last probe echoed. */
  probes: number
  receipts: number
  probedAt: number
}

interface DeliveryTrackerSetup {
  readonly incarnation: number
  readonly electionTimeoutMs: number
  readonly communicator: CommunicatorPort
  readonly now: () => number
  /** Queues a probe or receipt behind the messages that wait for the disk. Encodes it when sent. */
  readonly sendInOrder: (to: NodeId, encode: () => Uint8Array) => void
  readonly onReceipt: (from: NodeId) => void
}

export class DeliveryTracker {
  readonly #setup: DeliveryTrackerSetup
  readonly #links = new Map<NodeId, Link>()

  constructor(setup: DeliveryTrackerSetup) {
    this.#setup = setup
  }

  /** Sends and counts a message. All outgoing messages must pass through this method. */
  send(to: NodeId, bytes: Uint8Array): void {
    if (!isControl(bytes)) this.#linkTo(to).sent++
    this.#setup.communicator.send(to, bytes)
  }

  /** Counts an incoming message. Returns false for a probe or receipt, which skips the core. */
  receive(from: NodeId, bytes: Uint8Array): boolean {
    const link = this.#linkTo(from)
    if (!isControl(bytes)) link.received++
    else if (bytes[0] === PROBE) this.#onProbe(from, link.received, readFields(bytes))
    else this.#onReceipt(from, link, readFields(bytes))
    return !isControl(bytes)
  }

  /** Records that this node dropped a message, so that the next receipt reports a loss. */
  dropped(peer: NodeId, direction: 'outgoing' | 'incoming'): void {
    const link = this.#linkTo(peer)
    if (direction === 'outgoing') link.sent++
    else link.received = Math.max(0, link.received - 1)
  }

  /** Assigns a position to the messages about to be sent, for later calls of `deliveryOf`. */
  track(to: NodeId): number {
    // Send a probe first. Otherwise any loss since the last probe would be attributed to the
    // messages that are about to be sent.
    this.#probe(to, this.#setup.electionTimeoutMs)
    return ++this.#linkTo(to).position
  }

  deliveryOf(to: NodeId, position: number): DeliveryStatus {
    const { lost, confirmed } = this.#linkTo(to)
    if (this.#setup.communicator.returnsProbes?.(to) !== true) return 'unknown'
    if (position > confirmed) return 'in-flight'
    return position <= lost ? 'lost' : 'delivered'
  }

  /** Asks the peer for a receipt, instead of retransmitting a message. Probes are rate-limited. */
  probe(to: NodeId): void {
    this.#probe(to, this.#setup.electionTimeoutMs / PROBES_PER_TIMEOUT)
  }

  #probe(to: NodeId, pauseMs: number): void {
    const { communicator, incarnation, now, sendInOrder } = this.#setup
    const link = this.#linkTo(to)
    if (now() - link.probedAt < pauseMs || communicator.returnsProbes?.(to) !== true) return
    link.probedAt = now()
    const covered = link.position
    // Read the counters only when the probe is sent, because later messages may overtake it while
    // it waits for the disk.
    sendInOrder(to, () =>
      encode(PROBE, [incarnation, ++link.probes, covered, link.position, link.sent, 0]),
    )
  }

  /** Echoes a probe as a receipt, queued behind this node's responses to all earlier messages. */
  #onProbe(from: NodeId, received: number, fields: Fields | null): void {
    if (fields === null) return
    fields[5] = received
    this.#setup.sendInOrder(from, () => encode(RECEIPT, fields))
  }

  #onReceipt(from: NodeId, link: Link, fields: Fields | null): void {
    if (fields === null) return
    const [incarnation, number, covered, counted, sent, received] = fields
    if (incarnation !== this.#setup.incarnation || number <= link.receipts) return
    if (number > link.probes || Math.max(covered, counted) > link.position) return
    link.receipts = number
    link.confirmed = covered
    if (sent - received !== link.deficit) link.lost = counted
    link.deficit = sent - received
    this.#setup.onReceipt(from)
  }

  #linkTo(id: NodeId): Link {
    let link = this.#links.get(id)
    if (link === undefined) {
      link = {
        ...{ sent: 0, received: 0, position: 0, confirmed: 0, lost: 0, deficit: 0 },
        ...{ probes: 0, receipts: 0, probedAt: Number.NEGATIVE_INFINITY },
      }
      this.#links.set(id, link)
    }
    return link
  }
}

/**
 * The fields of a probe or receipt. A receipt echoes its probe and fills in `received`, so the
 * sender keeps no state per probe.
 */
type Fields = [
  incarnation: number,
  number: number,
  covered: number,
  counted: number,
  sent: number,
  received: number,
]

function isControl(bytes: Uint8Array): boolean {
  return bytes[0] === PROBE || bytes[0] === RECEIPT
}

function encode(tag: number, fields: Fields): Uint8Array {
  const w = new Writer(64).byte(tag)
  for (const field of fields) w.varint(field)
  return w.finish()
}

function readFields(bytes: Uint8Array): Fields | null {
  const r = new Reader(bytes, 1)
  const fields: Fields = [r.varint(), r.varint(), r.varint(), r.varint(), r.varint(), r.varint()]
  return r.ok ? fields : null
}
