/**
 * Decides for both protocols whether a message is still in flight (docs/internals/overload.md).
 * Neither an open connection nor an empty queue proves a delivery, so the peer is asked. A probe
 * follows the message on the same ordered stream. The peer returns it as a receipt, with the number of
 * messages that it has received. If that lags further behind than before, something was lost.
 *
 * The cores see neither probes nor receipts, and safety depends on nothing in this file.
 */
import { Reader, Writer } from '../../base/varint.js'
import type { NodeId } from '../../consensus/ids.js'
import type { CommunicatorPort } from './ports.js'

/** First bytes that no message of either protocol has. */
const PROBE = 253
const RECEIPT = 254
/** Limits the probes to one peer, in each election timeout. */
const PROBES_PER_TIMEOUT = 10

/**
 * `lost`: this message or another one before the same probe. `unknown`: the peer is not connected, or
 * runs a release up to 0.6.0.
 */
export type Delivery = 'in-flight' | 'delivered' | 'lost' | 'unknown'

interface Link {
  /** Messages of the protocol since this node's start. */
  sent: number
  received: number
  /** The position of the last tracked message. */
  position: number
  /** The positions that the last receipt has covered, and the last one that showed a loss. */
  confirmed: number
  lost: number
  /** Messages sent less those received, by the last receipt. */
  deficit: number
  /** The number of the last probe, and of the last one that was returned. */
  probes: number
  receipts: number
  probedAt: number
}

interface DeliveriesSetup {
  readonly incarnation: number
  readonly electionTimeoutMs: number
  readonly communicator: CommunicatorPort
  readonly now: () => number
  /** Sends behind the messages that wait for the disk, and encodes only then. */
  readonly sendInOrder: (to: NodeId, encode: () => Uint8Array) => void
  readonly onReceipt: (from: NodeId) => void
}

export class Deliveries {
  readonly #setup: DeliveriesSetup
  readonly #links = new Map<NodeId, Link>()

  constructor(setup: DeliveriesSetup) {
    this.#setup = setup
  }

  /** Every message leaves through here. */
  send(to: NodeId, bytes: Uint8Array): void {
    if (!isControl(bytes)) this.#linkTo(to).sent++
    this.#setup.communicator.send(to, bytes)
  }

  /** Every message arrives through here. Returns false if it is not for the core. */
  receive(from: NodeId, bytes: Uint8Array): boolean {
    const link = this.#linkTo(from)
    if (!isControl(bytes)) link.received++
    else if (bytes[0] === PROBE) this.#onProbe(from, link.received, readFields(bytes))
    else this.#onReceipt(from, link, readFields(bytes))
    return !isControl(bytes)
  }

  /** A message of this node or of the peer was dropped here. The next receipt reports a loss. */
  dropped(peer: NodeId, direction: 'outgoing' | 'incoming'): void {
    const link = this.#linkTo(peer)
    if (direction === 'outgoing') link.sent++
    else link.received = Math.max(0, link.received - 1)
  }

  /** Returns the position of the messages that are about to be sent. */
  track(to: NodeId): number {
    // Otherwise they would be blamed for any loss since the last probe, however long ago.
    this.#probe(to, this.#setup.electionTimeoutMs)
    return ++this.#linkTo(to).position
  }

  deliveryOf(to: NodeId, position: number): Delivery {
    const { lost, confirmed } = this.#linkTo(to)
    if (this.#setup.communicator.returnsProbes?.(to) !== true) return 'unknown'
    if (position > confirmed) return 'in-flight'
    return position <= lost ? 'lost' : 'delivered'
  }

  /** Sends a probe in place of a retransmission. */
  probe(to: NodeId): void {
    this.#probe(to, this.#setup.electionTimeoutMs / PROBES_PER_TIMEOUT)
  }

  #probe(to: NodeId, pauseMs: number): void {
    const { communicator, incarnation, now, sendInOrder } = this.#setup
    const link = this.#linkTo(to)
    if (now() - link.probedAt < pauseMs || communicator.returnsProbes?.(to) !== true) return
    link.probedAt = now()
    const covered = link.position
    // Later messages may overtake the probe while it waits for the disk. `sent` then includes them.
    sendInOrder(to, () =>
      encode(PROBE, [incarnation, ++link.probes, covered, link.position, link.sent, 0]),
    )
  }

  /** The receipt follows this node's responses to everything before the probe. */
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

/** A receipt repeats its probe, and fills in the last field. So the prober keeps no list. */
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
