/**
 * Aligns the nodes' clocks by the messages that they exchanged. A message arrives after it was
 * sent, so the fastest messages in the two directions give an upper and a lower bound of the
 * offset.
 */
import type { NodeId } from '../../consensus/ids.js'

/** Maximum number of sampled messages for each peer and direction. */
const SAMPLES_MAX = 8_192
/** Only this many of the latest send/receive pairs are used, because clocks drift. */
const PAIRS_MAX = 200
/** The fraction of send/receive pairs to discard, as two different messages may have equal keys. */
const OUTLIERS = 0.1
/** With a longer round trip, one direction is ignored: it has false matches or no fast message. */
const ROUND_TRIP_MS_MAX = 500

/** When each message was first seen. Messages are sampled by hash, so both ends keep the same. */
class Samples {
  /** The time by message key. Null if the peer may have seen another message with that key. */
  readonly firstMs = new Map<number, number | null>()
  /** When the connection to the peer last closed. The peer may have restarted since. */
  closedMs = Number.NEGATIVE_INFINITY
  #mask = 0

  add(key: number, atMs: number | null): void {
    if ((key & this.#mask) !== 0) return
    const firstMs = this.firstMs.get(key)
    if (firstMs === undefined) this.firstMs.set(key, atMs)
    else if (firstMs !== null && firstMs < this.closedMs) this.firstMs.set(key, null)
    if (this.firstMs.size <= SAMPLES_MAX) return
    this.#mask = 2 * this.#mask + 1
    for (const one of this.firstMs.keys()) if ((one & this.#mask) !== 0) this.firstMs.delete(one)
  }
}

/** Samples of the messages in one recording, by peer. Both ends give a message the same key. */
export class MessageSamples {
  readonly to = new Map<NodeId, Samples>()
  readonly from = new Map<NodeId, Samples>()
  readonly #closed = new Set<NodeId>()

  sent(to: NodeId, key: number, atMs: number): void {
    samplesOf(this.to, to).add(key, this.#closed.has(to) ? null : atMs)
  }

  received(from: NodeId, key: number, atMs: number): void {
    samplesOf(this.from, from).add(key, atMs)
  }

  connection(peer: NodeId, isOpen: boolean, atMs: number): void {
    if (isOpen) return void this.#closed.delete(peer)
    if (this.#closed.has(peer)) return
    this.#closed.add(peer)
    for (const all of [this.to, this.from]) samplesOf(all, peer).closedMs = atMs
  }
}

function samplesOf(all: Map<NodeId, Samples>, peer: NodeId): Samples {
  const samples = all.get(peer) ?? new Samples()
  all.set(peer, samples)
  return samples
}

export interface NodeClock {
  readonly node: NodeId
  readonly incarnation: number
  readonly exchange: MessageSamples
  /** Messages before this time are ignored: they may be retransmissions of unrecorded ones. */
  readonly trustedFromMs: number
  /** The node's wall clock minus its monotonic clock. */
  readonly wallOffsetMs: number
}

export interface Alignment {
  /** The offset to add to the recording's times, to put them on the common clock. */
  readonly offsetMs: number
  /** How the offset was found. `wall` means that no message links to an earlier recording. */
  readonly by: 'wall' | 'messages'
}

/** An offset between two clocks, and the number of messages that it is based on. */
interface Estimate {
  readonly ms: number
  readonly pairs: number
}

/** Returns each recording's offset from the first recording's wall clock. */
export function align(clocks: readonly NodeClock[]): Alignment[] {
  const found = new Map<NodeClock, Alignment>()
  const ways: (Estimate & { readonly to: NodeClock })[] = []
  for (;;) {
    const root = clocks.find((one) => !found.has(one))
    if (root === undefined) return clocks.flatMap((clock) => found.get(clock) ?? [])
    const [best] = ways.filter(({ to }) => !found.has(to)).sort((a, b) => b.pairs - a.pairs)
    const [clock, offsetMs] = best === undefined ? [root, root.wallOffsetMs] : [best.to, best.ms]
    found.set(clock, { offsetMs, by: best === undefined ? 'wall' : 'messages' })
    for (const to of clocks) {
      const ahead = found.has(to) ? null : aheadOf(clock, to)
      if (ahead !== null) ways.push({ to, ms: offsetMs - ahead.ms, pairs: ahead.pairs })
    }
  }
}

/** Returns by how much the clock of `b` is ahead of that of `a`, or null. */
function aheadOf(a: NodeClock, b: NodeClock): Estimate | null {
  if (a.node === b.node)
    return a.incarnation === b.incarnation ? { ms: 0, pairs: Number.MAX_SAFE_INTEGER } : null
  const [there, back] = [fastest(a, b), fastest(b, a)]
  if (there !== null && back !== null && Math.abs(there.ms + back.ms) <= ROUND_TRIP_MS_MAX)
    return { ms: (there.ms - back.ms) / 2, pairs: there.pairs + back.pairs }
  return back === null || (there?.pairs ?? 0) >= back.pairs ? there : { ...back, ms: -back.ms }
}

/** Returns the smallest receive time minus send time, ignoring outliers, or null. */
function fastest(from: NodeClock, to: NodeClock): Estimate | null {
  const received = to.exchange.from.get(from.node)?.firstMs
  const differences: number[] = []
  for (const [key, sentMs] of from.exchange.to.get(to.node)?.firstMs ?? []) {
    const receivedMs = received?.get(key) ?? null
    if (sentMs === null || receivedMs === null) continue
    if (sentMs >= from.trustedFromMs && receivedMs >= to.trustedFromMs)
      differences.push(receivedMs - sentMs)
  }
  const last = differences.slice(-PAIRS_MAX).sort((a, b) => a - b)
  const ms = last[Math.floor(OUTLIERS * last.length)]
  // Require three send/receive pairs, since a single match may come from another run of the node.
  return ms === undefined || last.length < 3 ? null : { ms, pairs: last.length }
}
