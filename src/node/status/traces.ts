/** A node's open traces. They share one step recorder, which exists only while a trace is open. */
import { randomUUID } from 'node:crypto'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { NodeId } from '../../consensus/ids.js'
import { StepFilter } from '../../diagnostics/trace/filter.js'
import { StepRecorder, type Traceable } from '../../diagnostics/trace/step-recorder.js'
import { FILTER_NUMBERS_MAX, STEPS_MAX } from '../../diagnostics/trace/trace.js'
import type {
  ReadTraceRequest,
  ReadTraceResponse,
  StartTraceResponse,
} from '../../gen/quorate/v1/incidents.js'
import { incidents } from '../../rpc/services.js'
import { Code, RpcError } from '../../rpc/status.js'
import { type Route, unary } from '../../rpc/types.js'

/** The maximum number of open traces. Opening another closes the oldest. */
const TRACES_MAX = 16
const TTL_MS_MAX = 10 * 60_000
const FILTERS_MAX = 2
/** The number of events that are filtered in one turn of the event loop. */
const SLICE_EVENTS = 4_096

type Recorder = StepRecorder<unknown, unknown>

interface Followed<M, R> {
  readonly core: Traceable<M, R>
  voters(): readonly NodeId[]
  /** Sets the recorder that receives the replica's steps. Null stops the recording. */
  attach(recorder: StepRecorder<M, R> | null): void
}

interface OpenTrace {
  readonly recorder: Recorder
  readonly fromMs: number
  readonly untilMs: number
}

export class Traces {
  recorder: Recorder | null = null
  readonly #bytesMax: number
  readonly #now: () => number
  readonly #open = new Map<string, OpenTrace>()
  #followed: Followed<unknown, unknown> | null = null

  constructor(bytesMax: number, now: () => number) {
    this.#bytesMax = bytesMax
    this.#now = now
  }

  follow<M, R>(followed: Followed<M, R>): void {
    this.#followed = followed
  }

  routes(): Route[] {
    return [
      unary(incidents.startTrace, ({ ttlMs }) => this.start(ttlMs)),
      unary(incidents.readTrace, (request) => this.read(request)),
    ]
  }

  /** Opens a trace that expires after `ttlMs`. Throws RpcError. */
  start(ttlMs: number): StartTraceResponse {
    if (this.#bytesMax === 0)
      throw new RpcError(Code.FAILED_PRECONDITION, 'it runs with --recorder-bytes 0')
    if (this.#followed === null)
      throw new RpcError(Code.FAILED_PRECONDITION, 'it has not joined its cluster yet')
    const { core, voters } = this.#followed
    // Close old traces to bound the memory: at most one full recorder is kept beside the new one.
    for (const [name, { recorder }] of this.#open)
      if (this.#open.size >= TRACES_MAX || (this.recorder?.isFull && recorder !== this.recorder))
        this.#end(name)
    if (this.recorder?.isFull !== false) {
      this.recorder = new StepRecorder(core, this.#now, this.#bytesMax)
      this.#followed.attach(this.recorder)
    }
    const [name, nowMs] = [randomUUID(), this.#now()]
    const untilMs = nowMs + Math.min(ttlMs, TTL_MS_MAX)
    this.#open.set(name, { recorder: this.recorder, fromMs: nowMs, untilMs })
    const originMs = performance.timeOrigin
    return { name, nowMs, originMs, protocol: core.protocol, voters: [...voters()] }
  }

  /** Returns the steps of a trace that match the filters. Rejects with RpcError. */
  async read({ name, filters, end }: ReadTraceRequest): Promise<ReadTraceResponse> {
    const lists = filters.flatMap(({ seqs, indices }) => [seqs, indices])
    if (filters.length > FILTERS_MAX || lists.some(({ length }) => length > FILTER_NUMBERS_MAX))
      throw new RpcError(
        Code.INVALID_ARGUMENT,
        `expected at most ${FILTERS_MAX} filters, with at most ${FILTER_NUMBERS_MAX} numbers in a list`,
      )
    const trace = this.#open.get(name)
    if (trace === undefined)
      throw new RpcError(
        Code.NOT_FOUND,
        'it has restarted, or the trace has expired or was replaced',
      )
    const nowMs = this.#now()
    const { isFull, events } = trace.recorder
    const { length } = events
    if (end) this.#end(name)
    const readers = filters.map((filter) => new StepFilter(filter))
    for (let at = 0; at < length; at += SLICE_EVENTS) {
      // Yield before the first slice too, so that the communicator reports its dropped messages.
      await nextTurn()
      for (const event of events.slice(at, Math.min(length, at + SLICE_EVENTS)))
        if (event.atMs >= trace.fromMs) for (const reader of readers) reader.take(event)
    }
    const found = readers.map(({ steps }) => ({ steps }))
    const isTruncated = isFull || found.some(({ steps }) => steps.length >= STEPS_MAX)
    return { found, nowMs, isTruncated }
  }

  tick(nowMs: number): void {
    for (const [name, { untilMs }] of this.#open) if (nowMs >= untilMs) this.#end(name)
  }

  #end(name: string): void {
    this.#open.delete(name)
    const [oldest] = this.#open.values()
    if (oldest !== undefined) return oldest.recorder.forgetBefore(oldest.fromMs)
    this.recorder = null
    this.#followed?.attach(null)
  }
}
