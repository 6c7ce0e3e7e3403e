/** A directed link with its own random generator and its current faults. */
import type { RandomState } from '../../base/random.js'
import type { NodeId } from '../../consensus/ids.js'
import { hashOfName, STREAM, streamOf } from '../streams.js'

/** The probability of each fault, per message. */
export interface LinkFaults {
  readonly lost: number
  readonly duplicated: number
  /** Probability that a message arrives again much later, perhaps after a node has restarted. */
  readonly replayed: number
  readonly replayMsMax: number
  /** Probability that a message is delayed, so that later ones overtake it. */
  readonly delayed: number
  readonly delayMsMean: number
  readonly flipped: number
}

export const NO_LINK_FAULTS: LinkFaults = {
  lost: 0,
  duplicated: 0,
  replayed: 0,
  replayMsMax: 0,
  delayed: 0,
  delayMsMean: 0,
  flipped: 0,
}

/** A period without message faults, on the links that match `from` and `to`, or on all. */
export interface LinkWindow {
  readonly fromMs: number
  readonly toMs: number
  readonly from?: NodeId
  readonly to?: NodeId
}

export interface Link {
  readonly from: NodeId
  readonly to: NodeId
  readonly random: RandomState
  blocked: boolean
  /** Messages are held until this time, then delivered in order. */
  cloggedUntilMs: number
  /** The number of the link's current connection. Messages of an earlier one never arrive. */
  connection: number
  sent: number
  /** Time at which the last message arrives. */
  arrivesMs: number
}

export class Links {
  readonly #seed: number
  readonly #byFrom = new Map<NodeId, Map<NodeId, Link>>()

  constructor(seed: number) {
    this.#seed = seed
  }

  of(from: NodeId, to: NodeId): Link {
    let some = this.#byFrom.get(from)
    if (some === undefined) {
      some = new Map()
      this.#byFrom.set(from, some)
    }
    let link = some.get(to)
    if (link === undefined) {
      const random = streamOf(this.#seed, STREAM.link, hashOfName(`${from}>${to}`))
      const state = { blocked: false, cloggedUntilMs: 0, connection: 0, sent: 0, arrivesMs: 0 }
      link = { from, to, random, ...state }
      some.set(to, link)
    }
    return link
  }

  *all(): Iterable<Link> {
    for (const some of this.#byFrom.values()) yield* some.values()
  }
}

export function isMuted(windows: readonly LinkWindow[], link: Link, nowMs: number): boolean {
  return windows.some(
    (window) =>
      nowMs >= window.fromMs &&
      nowMs < window.toMs &&
      (window.from ?? link.from) === link.from &&
      (window.to ?? link.to) === link.to,
  )
}
