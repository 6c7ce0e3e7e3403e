/**
 * The network between the nodes: directed links that lose, duplicate, delay, replay and corrupt
 * messages. Messages are sent as frames with checksums, as on real streams, so corrupted ones must
 * never be decoded.
 *
 * Each link has its own random generator and draws once per message. All faults of the message are
 * derived from that number, so disabling one fault does not change the others.
 */
import { crc32c } from '../../base/crc32c.js'
import { nextUint32 } from '../../base/random.js'
import type { NodeId } from '../../consensus/ids.js'
import type { FaultCounts, FaultKind } from '../faults.js'
import { messageKey } from '../kept.js'
import { deriveRandom } from '../streams.js'
import { exponentialFromUniform, type World } from '../world.js'
import {
  isMuted,
  type Link,
  type LinkFaults,
  Links,
  type LinkWindow,
  NO_LINK_FAULTS,
} from './link.js'

export { type LinkFaults, type LinkWindow, NO_LINK_FAULTS } from './link.js'

const LATENCY_MS_MIN = 0.1
const REPLAY_MS_MIN = 50
/** The decisions derived from a message's random number. Each copy gets its own set. */
const PART = {
  lost: 1,
  duplicated: 2,
  replayed: 3,
  replayMs: 4,
  latency: 5,
  delayed: 6,
  delayMs: 7,
  flipped: 8,
  bit: 9,
  burst: 10,
} as const
const PARTS_PER_COPY = 16
/** Probability that corruption affects a sequence of bytes instead of a single bit. */
const BURST_CHANCE = 0.25
const BURST_BYTES_MAX = 16

/** A message in flight, as the playground shows it. */
export interface MessageInFlight {
  /** The message's `messageKey`, followed by the copy's number if it is a duplicate. */
  readonly key: string
  readonly from: NodeId
  readonly to: NodeId
  readonly bytes: Uint8Array
  readonly sentMs: number
  arrivesMs: number
  /** The message is held until this time, which is in whole ms as in `Network.clog`. */
  heldUntilMs: number
  /** Whether the message is lost on its way. */
  isLost: boolean
}

interface Frame {
  readonly flight: MessageInFlight | null
  readonly link: Link
  /** The message's sequence number on its link. */
  readonly n: number
  readonly bytes: Uint8Array
  /** The checksum of the original bytes if the message was corrupted, otherwise null. */
  readonly checksum: number | null
  /** The connection that carries the frame, or null if it arrives even after a reset. */
  readonly connection: number | null
  readonly deliver: (bytes: Uint8Array) => void
}

export interface NetworkOptions {
  readonly mutedWindows?: readonly LinkWindow[]
  /** The keys of the only messages that may have faults. Null: any message may. */
  readonly kept?: ReadonlySet<string> | null
  /** If false, checksums are not verified, so that tests can show the effect of corruption. */
  readonly verifies?: boolean
}

export class Network {
  readonly #world: World
  readonly #counts: FaultCounts
  readonly #latencyMs: number
  readonly #links: Links
  readonly #mutedWindows: readonly LinkWindow[]
  readonly #verifies: boolean
  readonly #kept: ReadonlySet<string> | null
  /** The keys of the messages that had a fault. Null until `recordStruck` is called. */
  #struck: Set<string> | null = null
  #blockedLinks = 0
  /** The messages in flight by key. Null until `recordFlights` is called. */
  #flights: Map<string, MessageInFlight> | null = null
  faults: LinkFaults
  /** If true, messages do not overtake each other, as on a TCP connection. */
  inOrder = false
  /** Added to the latency of every message. */
  slowMs = 0
  /** Called when `to` notices that the connection on which `from` sends has closed. */
  onClosed: (from: NodeId, to: NodeId) => void = () => {}

  constructor(
    world: World,
    counts: FaultCounts,
    latencyMs: number,
    faults: LinkFaults,
    options: NetworkOptions = {},
  ) {
    this.#world = world
    this.#counts = counts
    this.#latencyMs = latencyMs
    this.#links = new Links(world.seed)
    this.#mutedWindows = options.mutedWindows ?? []
    this.#verifies = options.verifies ?? true
    this.#kept = options.kept ?? null
    this.faults = faults
  }

  recordStruck(): ReadonlySet<string> {
    this.#struck ??= new Set()
    return this.#struck
  }

  recordFlights(): ReadonlyMap<string, MessageInFlight> {
    this.#flights ??= new Map()
    return this.#flights
  }

  isBlocked(from: NodeId, to: NodeId): boolean {
    return this.#links.of(from, to).blocked
  }

  block(from: NodeId, to: NodeId): void {
    const link = this.#links.of(from, to)
    if (!link.blocked) this.#blockedLinks++
    link.blocked = true
  }

  unblock(from: NodeId, to: NodeId): void {
    const link = this.#links.of(from, to)
    if (link.blocked) this.#blockedLinks--
    link.blocked = false
  }

  heal(): void {
    for (const link of this.#links.all()) link.blocked = false
    this.#blockedLinks = 0
  }

  get isPartitioned(): boolean {
    return this.#blockedLinks > 0
  }

  /** Holds back the link's messages for `ms`, then delivers everything that was sent meanwhile. */
  clog(from: NodeId, to: NodeId, ms: number): void {
    const link = this.#links.of(from, to)
    // Round up to whole ms: the clock cannot reach a time that is finer than its resolution.
    link.cloggedUntilMs = Math.max(link.cloggedUntilMs, Math.ceil(this.#world.now + ms))
  }

  /** Delivers everything that was held back. */
  unclog(): void {
    for (const link of this.#links.all()) link.cloggedUntilMs = 0
  }

  /** Resets the connections between two nodes. Both notice, and messages in flight are lost. */
  reset(a: NodeId, b: NodeId): void {
    this.#links.of(a, b).connection++
    this.#links.of(b, a).connection++
    this.close(a, b)
    this.close(b, a)
  }

  /**
   * Closes a connection. The receiver notices after the last message sent, unless the link is
   * blocked. Delayed messages may still follow.
   */
  close(from: NodeId, to: NodeId): void {
    const link = this.#links.of(from, to)
    const lastMs = Math.max(link.arrivesMs, link.cloggedUntilMs) - this.#world.now
    this.#world.after(LATENCY_MS_MIN + Math.max(this.#latencyMs, lastMs), () => {
      if (!link.blocked) this.onClosed(from, to)
    })
  }

  /** Calls `deliver` for each copy that arrives intact. */
  send(from: NodeId, to: NodeId, bytes: Uint8Array, deliver: (bytes: Uint8Array) => void): void {
    const link = this.#links.of(from, to)
    const draw = nextUint32(link.random)
    const n = link.sent++
    if (link.blocked) return
    const faults = this.#faultsOn(link, n)
    if (happens(draw, PART.lost, faults.lost)) {
      this.#strike('message-lost', link, n)
      return
    }
    const { connection } = link
    const frame: Frame = { flight: null, link, n, bytes, checksum: null, connection, deliver }
    this.#carry(frame, faults, draw, 0)
    if (happens(draw, PART.duplicated, faults.duplicated)) {
      this.#strike('message-duplicated', link, n)
      this.#carry(frame, faults, draw, 1)
    }
    if (happens(draw, PART.replayed, faults.replayed)) {
      const ms = REPLAY_MS_MIN + fraction(deriveRandom(draw, PART.replayMs)) * faults.replayMsMax
      this.#world.after(ms, () => {
        // Drop the replay if the faults have ended meanwhile.
        if (this.faults === NO_LINK_FAULTS) return
        this.#strike('message-replayed', link, n)
        this.#arrive({ ...frame, flight: null, connection: null })
      })
    }
  }

  #strike(kind: FaultKind, link: Link, n: number): void {
    this.#counts.add(kind)
    this.#struck?.add(messageKey(link, n))
  }

  #faultsOn(link: Link, n: number): LinkFaults {
    const { faults } = this
    if (this.#kept?.has(messageKey(link, n)) === false) return NO_LINK_FAULTS
    if (this.#mutedWindows.length === 0 || faults === NO_LINK_FAULTS) return faults
    return isMuted(this.#mutedWindows, link, this.#world.now) ? NO_LINK_FAULTS : faults
  }

  #carry(frame: Frame, faults: LinkFaults, draw: number, copy: number): void {
    const part = copy * PARTS_PER_COPY
    let ms =
      LATENCY_MS_MIN +
      exponentialFromUniform(deriveRandom(draw, part + PART.latency), this.#latencyMs)
    ms += this.slowMs
    if (happens(draw, part + PART.delayed, faults.delayed)) {
      this.#strike('message-delayed', frame.link, frame.n)
      ms += exponentialFromUniform(deriveRandom(draw, part + PART.delayMs), faults.delayMsMean)
    }
    let carried = frame
    if (frame.bytes.length > 0 && happens(draw, part + PART.flipped, faults.flipped)) {
      this.#strike('message-flipped', frame.link, frame.n)
      const bytes = corrupted(frame.bytes, draw, part)
      carried = { ...frame, bytes, checksum: crc32c(frame.bytes) }
    }
    const { link } = frame
    if (this.inOrder) ms = Math.max(ms, link.arrivesMs - this.#world.now)
    link.arrivesMs = this.#world.now + ms
    const flight = this.#flights === null ? null : this.#newFlight(frame, ms, copy)
    if (flight !== null) carried = { ...carried, flight }
    this.#world.after(ms, () => this.#arrive(carried))
  }

  #newFlight({ link, n, bytes }: Frame, ms: number, copy: number): MessageInFlight {
    const key = `${messageKey(link, n)}${copy === 0 ? '' : `+${copy}`}`
    const { now } = this.#world
    const way = { from: link.from, to: link.to, sentMs: now, arrivesMs: now + ms }
    const flight = { key, bytes, ...way, heldUntilMs: 0, isLost: false }
    this.#flights?.set(key, flight)
    return flight
  }

  #arrive(frame: Frame): void {
    const { flight, link, connection, checksum } = frame
    // A partition or a broken connection also affects messages in flight.
    const isCutOff = link.blocked || (connection !== null && connection !== link.connection)
    const isLost = isCutOff || flight?.isLost === true
    const waitMs = Math.max(link.cloggedUntilMs, flight?.heldUntilMs ?? 0) - this.#world.now
    if (!isLost && waitMs > 0) {
      if (flight !== null) flight.arrivesMs = this.#world.now + waitMs
      this.#world.after(waitMs, () => this.#arrive(frame))
      return
    }
    if (flight !== null) this.#flights?.delete(flight.key)
    if (isLost) return
    if (checksum !== null && this.#verifies && crc32c(frame.bytes) !== checksum) return
    frame.deliver(frame.bytes)
  }
}

function happens(draw: number, part: number, p: number): boolean {
  return p > 0 && fraction(deriveRandom(draw, part)) < p
}

function fraction(draw: number): number {
  return draw / 0x1_0000_0000
}

/** Flips one bit, or changes a sequence of bytes. */
function corrupted(sent: Uint8Array, draw: number, part: number): Uint8Array {
  const bytes = sent.slice()
  const bit = deriveRandom(draw, part + PART.bit) % (8 * bytes.length)
  const at = bit >> 3
  bytes[at] = (bytes[at] ?? 0) ^ (1 << (bit & 7))
  if (!happens(draw, part + PART.burst, BURST_CHANCE)) return bytes
  const end = Math.min(bytes.length, at + BURST_BYTES_MAX)
  for (let i = at + 1; i < end; i++) bytes[i] = (bytes[i] ?? 0) ^ (deriveRandom(draw, i) & 0xff)
  return bytes
}
