/**
 * One stream of etcd's Watch RPC: handles the client's requests and produces the responses. The
 * server provides the timers and the connection.
 */
import type {
  ResponseHeader,
  WatchCreateRequest,
  WatchRequest,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { KV_ERRORS } from '../../machine/kv/errors.js'
import { keyRange } from '../../machine/kv/range.js'
import type { KeyRange } from '../../machine/kv/store.js'
import type { Version } from '../../machine/kv/version.js'
import { eventOf, eventSize, sharedEventsOf, type WatchSource } from '../../machine/watch/events.js'
import type { WatchHub } from '../../machine/watch/hub.js'
import type { Watcher, WatchSink } from '../../machine/watch/watcher.js'
import { FRAGMENT_BYTES, FragmentReader } from './watch-fragments.js'
import {
  encodeEvents,
  type LargeWatchResponse,
  NO_EVENTS,
  newWatchResponse,
} from './watch-response.js'

export interface WatchStreamParts {
  readonly hub: WatchHub
  readonly source: WatchSource
  readonly headers: { of(revision: number): ResponseHeader }
  /** Returns why the client may not watch a range, or null. If absent, all ranges are allowed. */
  readonly refuses?: (range: KeyRange) => string | null
}

export interface WatchOutput {
  /** Returns false if the connection is full. Call `WatchStream.drained` once it has space. */
  write(response: LargeWatchResponse): boolean
  /** Ends the stream with an error, because a response or the backlog is too large. */
  tooLarge(message: string): void
}

/** Limits the watches of all streams together. */
export interface WatchQuota {
  left: number
}

const WATCHES_MAX = 100_000
/** Maximum number of responses queued behind a fragmented revision. With more, the stream ends. */
const BACKLOG_MAX = 10_000
/** Maximum size of a revision's events that are written at once. No stream could queue more. */
export const RESPONSE_BYTES_MAX: number = 48 * 1024 * 1024
/** The same for fragments. With 1 GiB of memory, all JSON streams together queue only 32 MiB. */
export const FRAGMENTS_BYTES_MAX: number = 24 * 1024 * 1024
/** The watch id of a response that concerns no watch, or all watches of the stream. */
const NO_WATCH = -1
/** Quorate's client requests this watch id, and recognizes a Quorate server by the rejection. */
const IDENTIFYING_ID = Number.MAX_SAFE_INTEGER
const NOPUT = 0
const NODELETE = 1

export class WatchStream implements WatchSink {
  readonly #output: WatchOutput
  readonly #parts: WatchStreamParts
  readonly #quota: WatchQuota
  readonly #watchers = new Map<number, Watcher>()
  /** The start revisions of the watches that begin at a future revision. */
  readonly #future = new Map<Watcher, number>()
  /** Watches with `progressNotify` that have had events since the last progress notification. */
  readonly #notified = new Set<Watcher>()
  /** The events encoded so far of a large revision that arrives in several parts. */
  #large: { readonly watcher: Watcher; readonly parts: Uint8Array[]; bytes: number } | null = null
  /**
   * Fragments that are sent at the client's pace, and the responses queued behind them. etcd's Go
   * client loses events if another response comes between two fragments.
   */
  #backlog: (FragmentReader | LargeWatchResponse)[] = []
  /** Unsubscribes the hub callback that sends the backlog. */
  #pacing: (() => void) | null = null
  #nextId = 0
  #writable = true
  /**
   * True if the client is Quorate's, which resumes after the reported revision. It may therefore be
   * sent progress for the revision before a watch starts. Some of etcd's clients resume at the
   * reported revision instead.
   */
  #isOwnClient = false
  /** Set while a progress request is pending. Unsubscribes its hub callback. */
  #awaited: (() => void) | null = null

  constructor(output: WatchOutput, parts: WatchStreamParts, quota: WatchQuota) {
    this.#output = output
    this.#parts = parts
    this.#quota = quota
  }

  get writable(): boolean {
    return this.#writable && this.#backlog.length === 0
  }

  take({ requestUnion }: WatchRequest): void {
    switch (requestUnion?.$case) {
      case 'createRequest':
        return this.#create(requestUnion.value)
      case 'cancelRequest':
        return this.#cancel(requestUnion.value.watchId)
      case 'progressRequest':
        // Ignore a progress request on a stream without watches.
        if (this.#watchers.size === 0) return
        this.#awaited ??= this.#parts.hub.onStep(() => this.#answerProgress())
        return this.#answerProgress()
      default:
        return
    }
  }

  drained(): void {
    this.#writable = true
    if (this.#backlog.length > 0) this.#parts.hub.requestStep()
    else this.#parts.hub.drained(this)
  }

  /**
   * Sends a progress notification to each watch that asked for them and has had no events since the
   * last call. Call it periodically.
   */
  sendProgressNotifications(): void {
    const { hub } = this.#parts
    if (!hub.inStep(this) || this.#backlog.length > 0) return
    for (const watcher of this.#watchers.values())
      if (watcher.progressNotify && !this.#notified.has(watcher) && this.#hasBegun(watcher))
        this.#send(watcher.id, hub.sentRevision, {})
    this.#notified.clear()
  }

  close(): void {
    this.#awaited?.()
    this.#pacing?.()
    this.#backlog = []
    for (const watcher of this.#watchers.values()) this.#parts.hub.remove(watcher)
    this.#quota.left += this.#watchers.size
    this.#watchers.clear()
    this.#future.clear()
  }

  part(watcher: Watcher, events: readonly Version[], isFirst: boolean): void {
    if (isFirst) this.#large = { watcher, parts: [], bytes: 0 }
    const large = this.#large
    // Stop encoding an oversized revision. `events` will reject it, or reread it in fragments.
    if (large === null || large.bytes > bytesAtOnceMax(watcher)) return
    const { compactRevision } = this.#parts.source
    const some = events.map((version) => eventOf(version, watcher.prevKv, compactRevision))
    const encoded = encodeEvents(some)
    large.parts.push(encoded)
    large.bytes += encoded.length
  }

  events(watcher: Watcher, events: readonly Version[], revision: number): void {
    const large = this.#large
    if (large?.watcher === watcher) {
      this.part(watcher, events, false)
      this.#large = null
      if (large.bytes > bytesAtOnceMax(watcher)) return this.#sendPaced(watcher, events, revision)
      return this.#sendLarge(watcher, large.parts, revision)
    }
    const { compactRevision } = this.#parts.source
    const shared = sharedEventsOf(events, watcher.prevKv, compactRevision, bytesAtOnceMax(watcher))
    if (shared === null) return this.#sendPaced(watcher, events, revision)
    if (watcher.progressNotify) this.#notified.add(watcher)
    const { events: all, bytes } = shared
    if (!watcher.fragment || bytes <= FRAGMENT_BYTES) {
      const header = this.#parts.headers.of(revision)
      this.#write(newWatchResponse(header, watcher.id, all))
      return
    }
    const size = (version: Version) => eventSize(version, watcher.prevKv, compactRevision)
    let from = 0
    for (const { length } of parted(events, size)) {
      from += length
      this.#send(watcher.id, revision, {
        events: all.slice(from - length, from),
        fragment: from < all.length,
      })
    }
  }

  #sendLarge(watcher: Watcher, encoded: readonly Uint8Array[], revision: number): void {
    if (watcher.progressNotify) this.#notified.add(watcher)
    const parts = watcher.fragment ? parted(encoded, (part) => part.length) : [encoded]
    for (const [i, encodedEvents] of parts.entries())
      this.#send(watcher.id, revision, { encodedEvents, fragment: i < parts.length - 1 })
  }

  #sendPaced(watcher: Watcher, events: readonly Version[], revision: number): void {
    if (!watcher.fragment) return this.#refuseLarge(revision)
    const { hub, source } = this.#parts
    if (watcher.progressNotify) this.#notified.add(watcher)
    this.#backlog.push(new FragmentReader(source, watcher, revision, events))
    this.#pacing ??= hub.onStep(() => this.#sendBacklog())
    hub.requestStep()
  }

  #sendBacklog(): void {
    const [first] = this.#backlog
    if (first === undefined || !this.#writable) return
    const response = first instanceof FragmentReader ? this.#nextFragment(first) : first
    if (response === first || response?.fragment === false) this.#backlog.shift()
    if (response !== null) this.#writable = this.#output.write(response)
    if (this.#backlog.length === 0) {
      this.#pacing?.()
      this.#pacing = null
    }
    if (this.#writable) this.drained()
  }

  #nextFragment(fragments: FragmentReader): LargeWatchResponse | null {
    const { watcher, revision } = fragments
    const { hub, source, headers } = this.#parts
    const { compactRevision } = source
    if (revision >= compactRevision && revision <= source.revision) {
      const fields = fragments.next()
      return fields && { ...newWatchResponse(headers.of(revision), watcher.id, []), ...fields }
    }
    // Cancel the watch: the revision was compacted, or an older snapshot has replaced the store.
    if (this.#watchers.get(watcher.id) === watcher) this.#forget(watcher)
    hub.remove(watcher)
    const why = revision < compactRevision ? { compactRevision } : {}
    return { ...newWatchResponse(headers.of(0), watcher.id, []), canceled: true, ...why }
  }

  #write(response: LargeWatchResponse): void {
    if (this.#backlog.length === 0) this.#writable = this.#output.write(response)
    else if (this.#backlog.length < BACKLOG_MAX) this.#backlog.push(response)
    else this.#output.tooLarge('the reader is too slow')
  }

  #refuseLarge(revision: number): void {
    this.#output.tooLarge(
      `quorate: the changes of revision ${revision} are too large for one response`,
    )
  }

  compacted(watcher: Watcher, compactRevision: number): void {
    this.#forget(watcher)
    this.#send(watcher.id, 0, { canceled: true, compactRevision })
  }

  refused(watcher: Watcher, cancelReason: string): void {
    this.#forget(watcher)
    this.#send(watcher.id, 0, { canceled: true, cancelReason })
  }

  #create(request: WatchCreateRequest): void {
    const { hub, source } = this.#parts
    // An empty key means the smallest possible key.
    const key = request.key.length === 0 ? Uint8Array.of(0) : request.key
    const range = keyRange(key, request.rangeEnd)
    this.#isOwnClient ||= request.watchId === IDENTIFYING_ID
    const reason = this.#refusal(request, range)
    if (reason !== null) {
      this.#send(NO_WATCH, source.revision, { created: true, canceled: true, cancelReason: reason })
      return
    }
    const { startRevision } = request
    const id = request.watchId !== 0 ? request.watchId : this.#freeId()
    const watcher: Watcher = {
      id,
      range,
      noPut: request.filters.includes(NOPUT),
      noDelete: request.filters.includes(NODELETE),
      prevKv: request.prevKv,
      fragment: request.fragment,
      progressNotify: request.progressNotify,
      sink: this,
      next: startRevision > 0 ? startRevision : source.revision + 1,
    }
    this.#watchers.set(id, watcher)
    if (startRevision > source.revision) this.#future.set(watcher, startRevision)
    this.#quota.left--
    this.#send(id, source.revision, { created: true })
    hub.add(watcher)
  }

  #refusal(request: WatchCreateRequest, range: KeyRange): string | null {
    const { end, key } = range
    if (end !== '' && end !== null && key >= end) return 'mvcc: watcher range is empty'
    if (request.startRevision < 0) return KV_ERRORS.compacted.message
    // The id 0 asks the server to assign an id, even if a watch with the id 0 exists.
    const taken = request.watchId !== 0 && this.#watchers.has(request.watchId)
    if (request.watchId === NO_WATCH || taken)
      return 'mvcc: duplicate watch ID provided on the WatchStream'
    if (Math.abs(request.watchId) >= Number.MAX_SAFE_INTEGER)
      return 'quorate: a watch id above 2^53-2'
    if (this.#watchers.size >= WATCHES_MAX || this.#quota.left <= 0)
      return 'etcdserver: too many requests'
    return this.#parts.refuses?.(range) ?? null
  }

  #freeId(): number {
    while (this.#watchers.has(this.#nextId)) this.#nextId++
    return this.#nextId++
  }

  #cancel(id: number): void {
    const watcher = this.#watchers.get(id)
    if (watcher === undefined) return
    this.#forget(watcher)
    this.#parts.hub.remove(watcher)
    this.#send(id, this.#parts.source.revision, { canceled: true })
  }

  #forget(watcher: Watcher): void {
    if (!this.#watchers.delete(watcher.id)) return
    this.#quota.left++
    this.#notified.delete(watcher)
    this.#future.delete(watcher)
    if (this.#large?.watcher === watcher) this.#large = null
  }

  /** Responds to a progress request once all events are sent and every watch has begun. */
  #answerProgress(): void {
    const { hub } = this.#parts
    if (this.#awaited === null || !hub.inStep(this)) return
    for (const [watcher, start] of [...this.#future]) {
      const isNext = this.#isOwnClient && start === hub.sentRevision + 1
      if (!isNext && !this.#hasBegun(watcher)) return
    }
    this.#awaited()
    this.#awaited = null
    this.#send(NO_WATCH, hub.sentRevision, {})
  }

  /**
   * True once the watch's start revision is reached. An earlier progress report would rewind the
   * client:
   * 1. It watches from revision 1,000, while the store is at 7.
   * 2. It gets a progress report for 7.
   * 3. It reconnects, resumes after 7, and receives events that it did not ask for.
   */
  #hasBegun(watcher: Watcher): boolean {
    const start = this.#future.get(watcher)
    if (start === undefined) return true
    if (this.#parts.hub.sentRevision < start) return false
    return this.#future.delete(watcher)
  }

  #send(watchId: number, revision: number, more: Partial<LargeWatchResponse>): void {
    const header = this.#parts.headers.of(revision)
    this.#write({ ...NO_EVENTS, header, watchId, ...more })
  }
}

/** Splits events, or encoded groups of events, into fragments of about FRAGMENT_BYTES. */
function parted<T>(events: readonly T[], size: (version: T) => number): readonly T[][] {
  const parts: T[][] = []
  let bytes = Number.POSITIVE_INFINITY
  for (const version of events) {
    if (bytes + size(version) > FRAGMENT_BYTES) {
      parts.push([])
      bytes = 0
    }
    parts[parts.length - 1]?.push(version)
    bytes += size(version)
  }
  return parts
}

function bytesAtOnceMax({ fragment }: Watcher): number {
  return fragment ? FRAGMENTS_BYTES_MAX : RESPONSE_BYTES_MAX
}
