/** Scans a recording once, and keeps what is needed to explain it. Times use the node's clock. */
import type { Effect, Entry } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'
import { MessageSamples } from './clocks.js'
import type { Header, Observation } from './format.js'
import { hashOf, Playback, type PlayedRecord } from './playback.js'
import type { Replayable } from './recordable.js'
import type { Recording } from './recording.js'
import { type Span, SpanCollector } from './spans.js'

export interface TimedObservation {
  readonly atMs: number
  readonly seen: Observation
}

/** The hash of a recorded core state, and the hash that the replay had reached at that point. */
export interface StateComparison {
  readonly atMs: number
  readonly recorded: string
  readonly replayed: string
}

/** Returns the longest normal pause between two of a core's inputs, or two messages of a peer. */
export function usualGapMs({ electionTimeoutMs, heartbeatMs }: Header): number {
  return Math.max(electionTimeoutMs / 2, 3 * heartbeatMs)
}

/** Returns the longest normal pause between inputs. Even an idle node ticks once per heartbeat. */
function tickGapMs({ heartbeatMs }: Header): number {
  return 1.5 * heartbeatMs
}

export class RecordingScan<M extends { readonly type: string }, C> {
  readonly recording: Recording
  readonly isReplayed: boolean
  readonly covered: Span[] = []
  /** When the core received any input, and when it received messages from each peer. */
  readonly running: SpanCollector
  readonly heard = new Map<NodeId, SpanCollector>()
  readonly observed: TimedObservation[] = []
  readonly comparisons: StateComparison[] = []
  readonly exchange = new MessageSamples()
  /** The first invariant that a recorded core state violated. */
  violation: string | null = null
  /** The core's first exception during the replay. */
  thrown: { readonly atMs: number; readonly message: string } | null = null
  hasInvalid = false
  hasTooLargeState = false
  /** The number of recorded inputs, and how many of them were replayed. */
  inputs = 0
  replayedInputs = 0
  readonly #protocol: Replayable<M, C>
  readonly #applied: (index: Index, content: string) => void
  #batch = 0
  #syncedBatch = 0
  /** Messages that wait for the disk. */
  #held: { readonly batch: number; readonly to: NodeId; readonly key: number }[] = []

  /** `applied` gets each entry that the replayed core applies. */
  constructor(
    recording: Recording,
    protocol: Replayable<M, C>,
    replays: boolean,
    applied: (index: Index, content: string) => void,
  ) {
    this.recording = recording
    this.isReplayed = replays
    this.#protocol = protocol
    this.#applied = applied
    this.running = new SpanCollector(tickGapMs(recording.header))
    const playback = new Playback(recording, protocol, replays)
    let span: { fromMs: number; toMs: number } | null = null
    for (let played = playback.next(); played !== null; played = playback.next()) {
      if (played.type === 'gap') span = null
      else if (span !== null) span.toMs = played.atMs
      else {
        span = { fromMs: played.atMs, toMs: played.atMs }
        this.covered.push(span)
      }
      try {
        this.#take(played)
      } catch {
        this.hasInvalid = true
        playback.core = null
      }
    }
  }

  #take(played: PlayedRecord<M, C>): void {
    const { atMs } = played
    if (played.type === 'observation') this.#observe(played)
    else if (played.type === 'gap') this.hasInvalid ||= played.isInvalid
    else if (played.type === 'thrown') this.thrown ??= played
    else if (played.type === 'state') {
      const { recorded, replayed } = played
      this.hasTooLargeState ||= played.isTooLarge
      this.violation ??= recorded?.check() ?? null
      if (recorded !== null && replayed !== null)
        this.comparisons.push({ atMs, recorded: hashOf(recorded), replayed: hashOf(replayed) })
    } else {
      const { input, effects } = played
      this.inputs++
      this.running.add(atMs)
      if (input.type === 'Receive') this.#received(input.from, input.message, atMs)
      if (input.type === 'Persisted') this.#synced(input.batch, atMs)
      if (effects !== null) this.replayedInputs++
      for (const effect of effects ?? []) this.#effect(effect, atMs)
    }
  }

  #observe(observed: TimedObservation): void {
    const { seen, atMs } = observed
    this.observed.push(observed)
    if (seen.type === 'connection') this.exchange.connection(seen.peer, seen.isOpen, atMs)
  }

  #received(from: NodeId, message: M, atMs: number): void {
    const heard = this.heard.get(from) ?? new SpanCollector(usualGapMs(this.recording.header))
    this.heard.set(from, heard)
    heard.add(atMs)
    this.exchange.received(from, this.#keyOf(message), atMs)
  }

  #synced(batch: number, atMs: number): void {
    this.#syncedBatch = batch
    for (const one of this.#held) if (one.batch <= batch) this.exchange.sent(one.to, one.key, atMs)
    this.#held = this.#held.filter((one) => one.batch > batch)
  }

  #effect(effect: Effect<M, unknown>, atMs: number): void {
    if (effect.type === 'Persist') this.#batch = effect.batch
    else if (effect.type === 'Apply') for (const entry of effect.entries) this.#apply(entry)
    else if (effect.type === 'Send') {
      const { to, gate, message } = effect
      const key = this.#keyOf(message)
      if (gate === 'none' || this.#batch <= this.#syncedBatch) this.exchange.sent(to, key, atMs)
      else this.#held.push({ batch: this.#batch, to, key })
    }
  }

  #apply(entry: Entry): void {
    this.#applied(entry.index, this.#protocol.contentOf(entry))
  }

  #keyOf(message: M): number {
    let key = message.type.length * 256 + message.type.charCodeAt(1)
    for (const number of this.#protocol.numbersOf(message)) {
      key = Math.imul(key ^ number, 0x9e3779b1)
      key ^= key >>> 15
    }
    return key >>> 2
  }
}
