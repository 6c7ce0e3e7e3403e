/** Selects the traced requests' steps from a node's recorded events, and drops duplicates. */
import type { Index } from '../../consensus/ids.js'
import type { RecordedStep, TraceFilter } from '../../gen/quorate/v1/incidents.js'
import type { Event } from './step-recorder.js'
import { COMMIT_INDEX, STEPS_MAX } from './trace.js'

export const BLANK_STEP: RecordedStep = {
  ...{ atMs: 0, kind: '', index: 0, term: 0, message: '', peer: '', detail: '' },
  ...{ quorum: [], waitedMs: 0, seq: 0 },
}

/** Filters events one at a time, so that a long recording can be processed in time slices. */
export class StepFilter {
  readonly #filter: TraceFilter
  readonly #steps = new Map<string, RecordedStep>()
  /** The log indices that hold the traced requests, on this node or on others. */
  readonly #indices: Set<Index>
  /** The terms of the entries in this node's log that hold the traced requests, by index. */
  readonly #held = new Map<Index, number>()
  readonly #digests = new Set<string>()
  /** Commit events that PBFT recorded before it had the committed batch, by the batch's digest. */
  readonly #early = new Map<string, Event>()
  /** The peers to which the traced requests were sent. */
  readonly #addressed = new Set<string | undefined>()
  #unsynced: { readonly event: Event; readonly index: Index }[] = []

  constructor(filter: TraceFilter) {
    this.#filter = filter
    this.#indices = new Set(filter.indices)
  }

  get steps(): RecordedStep[] {
    return [...this.#steps.values()].sort((a, b) => a.atMs - b.atMs)
  }

  take(event: Event): void {
    const { fact } = event
    const { ids = [] } = fact
    for (let i = 0; i < ids.length; i += 3)
      if (ids[i] === this.#filter.session) this.#carries(event, ids[i + 1] ?? 0, ids[i + 2] ?? 0)
    if (event.dropped !== undefined && fact.message === 'AppendEntries') this.#dropped(event)
    const { kind, index = 0, through, digest } = fact
    if (through !== undefined) this.#covers(event, through)
    else if (digest !== undefined && kind !== 'appended') this.#voted(event, index, digest)
    else if (kind === 'synced') this.#synced(event)
    else if (kind === 'election') this.#add(event, 0)
    else if (kind === 'truncated') this.#truncated(event, index)
    else if (kind === 'restored') this.#restored(event, index)
  }

  #carries(event: Event, seq: number, index: Index): void {
    if (!this.#filter.seqs.includes(seq)) return
    const { kind } = event.fact
    if (kind === 'sent' && !event.isArrival) this.#addressed.add(event.peer)
    if (index > 0) this.#indices.add(index)
    this.#add(event, index, kind === 'appended' || kind === 'applied' ? { seq } : {})
    if (kind === 'appended') this.#appended(event, index)
  }

  #appended(event: Event, index: Index): void {
    const { term = 0, digest } = event.fact
    this.#held.set(index, term)
    this.#unsynced.push({ event, index })
    if (digest === undefined) return
    this.#digests.add(digest)
    const committed = this.#early.get(digest)
    if (committed !== undefined) this.#add(committed, index)
  }

  /**
   * Records a dropped probe for a silent follower. A leader sends such a follower no entries, so
   * only the probe shows why the request did not reach it.
   */
  #dropped(event: Event): void {
    if (this.#addressed.has(event.peer)) return
    for (const index of this.#held.keys()) this.#add(event, index, { message: 'probe' })
  }

  /** Applies a Raft acknowledgement or commit to each traced entry up to the index `through`. */
  #covers(event: Event, through: Index): void {
    const { message, matches, term } = event.fact
    for (const index of this.#indices) {
      const heldTerm = this.#held.get(index)
      const isOfEntry = heldTerm !== undefined && (term ?? heldTerm) >= heldTerm
      if (index > through || !(isOfEntry || event.isArrival)) continue
      const quorum = matches?.flatMap(([id, match]) => (match >= index ? id : [])) ?? []
      this.#add(event, index, message === 'AppendEntries' ? { message: COMMIT_INDEX } : { quorum })
    }
  }

  #voted(event: Event, index: Index, digest: string): void {
    if (!this.#indices.has(index)) return
    const { kind } = event.fact
    if (event.isArrival || this.#digests.has(digest)) {
      this.#add(event, index)
      if (kind === 'prepared') this.#unsynced.push({ event, index })
    } else if (kind === 'committed') this.#early.set(digest, event)
  }

  #synced(sync: Event): void {
    const isSynced = ({ event }: { event: Event }) => (event.batch ?? 0) <= (sync.batch ?? 0)
    for (const { event, index } of this.#unsynced.filter(isSynced)) {
      const { kind: detail, term = 0 } = event.fact
      this.#add(sync, index, { detail, term, waitedMs: sync.atMs - event.atMs })
    }
    this.#unsynced = this.#unsynced.filter((one) => !isSynced(one))
  }

  #truncated(event: Event, from: Index): void {
    for (const index of this.#held.keys()) {
      if (index < from) continue
      this.#add(event, index)
      this.#held.delete(index)
    }
    this.#unsynced = this.#unsynced.filter(({ index }) => index < from)
  }

  /**
   * Handles an installed snapshot. With Raft it replaces the whole log. PBFT's later entries are
   * still recognized by their digests.
   */
  #restored(event: Event, through: Index): void {
    for (const index of this.#indices) if (index <= through) this.#add(event, index)
    this.#held.clear()
  }

  #add(event: Event, index: Index, more: Partial<RecordedStep> = {}): void {
    const { atMs, fact, peer = '' } = event
    const kind = event.isArrival ? 'arrived' : fact.kind
    const message = more.message ?? fact.message ?? ''
    const detail = more.detail ?? event.dropped ?? fact.detail ?? ''
    const term = more.term ?? fact.term ?? (peer === '' ? this.#held.get(index) : 0) ?? 0
    const { quorum = [], seq = 0 } = fact
    const key = `${kind} ${index} ${term} ${message} ${peer} ${detail} ${seq}`
    if (this.#steps.has(key) || this.#steps.size >= STEPS_MAX) return
    const step = { atMs, kind, index, term, message, peer, detail, quorum, seq }
    this.#steps.set(key, { ...step, waitedMs: 0, ...more })
  }
}
