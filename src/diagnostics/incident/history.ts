/** Merges all recordings of one node into a history, on the clock that all nodes are aligned to. */
import type { NodeId } from '../../consensus/ids.js'
import { FIRST_FORMAT, type Observation, type Standing } from './format.js'
import { SLOW_SHARE } from './observer.js'
import {
  type ApplySpan,
  burstsOf,
  coveredMs,
  type DelayBurst,
  isDiskAtFault,
  isLongApply,
  type LoopDelay,
  type SyncSpan,
} from './slowness.js'
import { gapsIn, includes, lengthOf, mergeSpans, overlapOf, type Span, shiftSpan } from './spans.js'
import { type RecordingScan, type TimedObservation, usualGapMs } from './survey.js'

/** A recording, and the offset from its clock to the incident's common timeline. */
export interface AlignedRecording<M extends { readonly type: string }, C> {
  readonly survey: RecordingScan<M, C>
  readonly offsetMs: number
}

type Of<T extends Observation['type']> = Extract<Observation, { type: T }> & { atMs: number }

export class NodeHistory {
  readonly id: NodeId
  readonly name: string
  /** The intervals that the node's recordings cover. Empty if the node has no recording. */
  readonly covered: readonly Span[]
  /** The intervals in which the process ran no timer and read no message. */
  readonly stalls: readonly Span[]
  /** All event loop delays, and the bursts of delays that are too short to be stalls. */
  readonly delays: readonly LoopDelay[]
  readonly bursts: readonly DelayBurst[]
  readonly longApplies: readonly ApplySpan[]
  readonly slowSyncs: readonly SyncSpan[]
  /** The times at which the node started, if a recording reaches back that far. */
  readonly starts: readonly number[]
  readonly observed: readonly TimedObservation[]
  readonly #heard = new Map<NodeId, Span[]>()
  readonly #gapMs: number

  constructor(
    id: NodeId,
    name: string,
    tracks: readonly AlignedRecording<{ type: string }, unknown>[],
  ) {
    this.id = id
    this.name = name
    const gapMs = Math.max(0, ...tracks.map(({ survey }) => usualGapMs(survey.recording.header)))
    this.#gapMs = gapMs
    const all = (pick: (survey: RecordingScan<{ type: string }, unknown>) => readonly Span[]) =>
      tracks.flatMap(({ survey, offsetMs }) => pick(survey).map((one) => shiftSpan(one, offsetMs)))
    this.covered = mergeSpans(all(({ covered }) => covered))
    this.stalls = gapsIn(this.covered, mergeSpans(all(({ running }) => running.spans)), gapMs)
    for (const peer of new Set(tracks.flatMap(({ survey }) => [...survey.heard.keys()])))
      this.#heard.set(peer, mergeSpans(all(({ heard }) => heard.get(peer)?.spans ?? [])))
    this.starts = tracks.flatMap(({ survey: { recording, covered }, offsetMs }) =>
      recording.blocks[0]?.number === 0 ? [(covered[0]?.fromMs ?? 0) + offsetMs] : [],
    )
    this.observed = onceEach(tracks)
    const slowMs = SLOW_SHARE * (tracks[0]?.survey.recording.header.electionTimeoutMs ?? 0)
    // The oldest recordings have no delay records, so use the pauses between inputs instead.
    const pauses = all(({ recording, covered, running }) =>
      recording.header.format === FIRST_FORMAT ? gapsIn(covered, running.spans, 0) : [],
    )
    this.delays = [
      ...mergeSpans(pauses, -1).map((pause) => ({ ...pause, cpuShare: null })),
      ...this.all('delay').map(({ atMs, ms, cpuMs }) => ({
        ...{ fromMs: atMs - ms, toMs: atMs },
        cpuShare: typeof cpuMs === 'number' ? Math.min(1, cpuMs / ms) : null,
      })),
    ]
    const short = this.delays.filter((one) => 2 * coveredMs(one, this.stalls) < lengthOf(one))
    this.bursts = burstsOf(short, slowMs)
    this.longApplies = this.all('apply')
      .map(({ atMs, agoMs, ms, index }) => ({
        fromMs: atMs - agoMs - ms,
        toMs: atMs - agoMs,
        index,
      }))
      .filter((apply) => isLongApply(apply, this.delays, slowMs))
    this.slowSyncs = this.#slowSyncs(slowMs)
  }

  #slowSyncs(slowMs: number): SyncSpan[] {
    const delayed = mergeSpans([...this.stalls, ...this.delays])
    const syncs = this.all('sync').map(({ atMs, ms, isOver, loopMs = 0 }) => ({
      ...{ fromMs: atMs - ms, toMs: atMs, isOver, loopMs },
    }))
    return syncs.filter((sync) => {
      const isSeenLater =
        !sync.isOver && syncs.some((one) => one.isOver && overlapOf(one, sync) > 2)
      const delayedMs = Math.max(sync.loopMs, coveredMs(sync, delayed))
      return !isSeenLater && isDiskAtFault(sync, delayedMs, slowMs)
    })
  }

  all<T extends Observation['type']>(type: T): Of<T>[] {
    return this.observed.flatMap(({ atMs, seen }) =>
      seen.type === type ? [{ ...(seen as Of<T>), atMs }] : [],
    )
  }

  /** Returns the node's last recorded note with this event name within the span. */
  noted(event: string, span: Span): Of<'note'> | undefined {
    return this.all('note').findLast((note) => note.event === event && includes(span, note.atMs))
  }

  isCovered(atMs: number): boolean {
    return this.covered.some((span) => includes(span, atMs))
  }

  standingAt(atMs: number): Standing | null {
    const last = this.observed.findLast((one) => one.atMs <= atMs && one.seen.type === 'standing')
    return last?.seen.type === 'standing' ? last.seen : null
  }

  /** Returns the intervals without a message from the peer. Between followers they are normal. */
  silencesOf(peer: NodeId): Span[] {
    return gapsIn(this.covered, this.#heard.get(peer) ?? [], this.#gapMs)
  }
}

/** Merges the observations without duplicates, since two files of a node may overlap. */
function onceEach(
  tracks: readonly AlignedRecording<{ type: string }, unknown>[],
): TimedObservation[] {
  const beginOf = ({ survey, offsetMs }: (typeof tracks)[number]) =>
    (survey.covered[0]?.fromMs ?? 0) + offsetMs
  const observed: TimedObservation[] = []
  const taken: Span[] = []
  for (const { survey, offsetMs } of [...tracks].sort((a, b) => beginOf(a) - beginOf(b))) {
    for (const { atMs, seen } of survey.observed)
      if (!taken.some((span) => includes(span, atMs + offsetMs)))
        observed.push({ atMs: atMs + offsetMs, seen })
    taken.push(...survey.covered.map((span) => shiftSpan(span, offsetMs)))
  }
  return observed.sort((a, b) => a.atMs - b.atMs)
}
