/** A watch that continues on another stream after a disconnection. */

import { types } from 'node:util'
import {
  readResponse,
  type WatchPosition,
  watchFrom,
  withoutFragments,
  withProgress,
} from '../../consensus/client/watch-resume.js'
import type {
  ResponseHeader,
  WatchCreateRequest,
  WatchResponse,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Event, KeyValue } from '../../gen/etcd/api/mvccpb/kv.js'
import { isAborted, onAbort } from '../abort.js'
import { oneOf, requireInteger } from '../arguments.js'
import { ClientError, CompactedError } from '../errors.js'
import * as kv from '../kv.js'
import type { Calls } from './calls.js'
import { WATCH } from './methods.js'
import type { Subscription } from './watch-stream.js'

/**
 * A watch whose unread batches exceed both limits is cancelled at the server, since a paused stream
 * would delay other watches. It is created again when half of them are read.
 */
const UNREAD_BATCHES_MAX = 64
const UNREAD_BYTES_MAX = 1024 * 1024
/** The estimated memory overhead of each batch and of each event. */
const OVERHEAD_BYTES = 128
/**
 * The time before a new watch is checked for a restore. A member often lags behind the read that
 * the watch follows, and most waits for a lock end sooner.
 */
const FIRST_CHECK_MS = 1_000

/** Which changes `client.watch` reports. */
export interface WatchOptions {
  /** Watch all keys that start with this key. */
  readonly prefix?: boolean
  /** End of the range, exclusive. */
  readonly rangeEnd?: kv.Bytes
  /** First revision to report. Default: changes after the watch is created. */
  readonly startRevision?: number
  /** Report previous values as well, unless they are compacted. */
  readonly prevKv?: boolean
  /** Report progress regularly while nothing changes, in batches without events. */
  readonly progressNotify?: boolean
  /** Report only one kind of change. */
  readonly only?: 'put' | 'delete'
  /** Ends the watch. */
  readonly signal?: AbortSignal
  /** Called when a stream is lost. The watch continues on another one. */
  readonly onDisconnect?: (error: ClientError) => void
}

export interface InternalWatchOptions extends WatchOptions {
  /** If true, the watch does not keep the process alive. */
  readonly isBackground?: boolean
  /** If true, a read has returned the revision before `startRevision`. */
  readonly followsRead?: boolean
}

/** One change of one key. */
export interface WatchEvent {
  /** The kind of change. The expiry of a key's lease is a `delete` too. */
  readonly type: 'put' | 'delete'
  /** The key after the change. For a deletion, it has only the key and the deleting revision. */
  readonly kv: KeyValue
  /**
   * The key before the change. Null without the option `prevKv`, for a new key, and if that version
   * is compacted.
   */
  readonly prevKv: KeyValue | null
}

/** The events of one or more complete revisions, oldest first. */
export interface WatchBatch {
  /**
   * All changes up to this revision are reported. A watch from the next revision on misses none.
   */
  readonly revision: number
  /** The changes in the order in which they were made. A report of progress has none. */
  readonly events: readonly WatchEvent[]
}

type ResolveNext = (result: IteratorResult<WatchBatch, undefined>) => void

/**
 * A stream of changes to keys. Read it with `for await`. It ends when it is closed or its signal is
 * aborted. It throws CompactedError if the next revision is compacted or the cluster was restored,
 * and ClientError if the cluster rejects it. After any other failure it continues without missing
 * or repeating a change.
 */
export class Watch implements AsyncIterable<WatchBatch> {
  /** The store's revision at which the watch was created. */
  readonly created: Promise<number>
  readonly #calls: Calls
  readonly #subscription: Subscription
  readonly #batches: WatchBatch[] = []
  readonly #cleanUp: (() => void)[] = []
  #unreadBytes = 0
  #place: WatchPosition
  /** The revision for `created`, if the start was fixed before the server confirmed the watch. */
  #createdAt: number | null = null
  #header: ResponseHeader | undefined
  readonly #key: Uint8Array
  /** The newest header that names the cluster whose history the watch follows. */
  #origin: ResponseHeader | null = null
  /** The highest revision that is known to have existed in that cluster. */
  #knownRevision: number
  /** True while the watch is at a member with another cluster id, whose events may not be its own. */
  #isForeign = false
  #stopCheck: (() => void) | null = null
  #waiting: { resolve: ResolveNext; reject: (error: Error) => void } | null = null
  #ended: { readonly error: Error | null } | null = null
  #settleCreated: { resolve(revision: number): void; reject(error: Error): void } | null = null

  constructor(calls: Calls, key: kv.Bytes, options: WatchOptions) {
    const { signal, isBackground = false, followsRead }: InternalWatchOptions = options
    this.#calls = calls
    this.#place = watchFrom(requireInteger('startRevision', options.startRevision ?? 0))
    const request = createRequest(key, options)
    this.#key = request.key.length > 0 ? request.key : Uint8Array.of(0)
    this.#knownRevision = followsRead === true ? this.#place.next - 1 : 0
    this.#subscription = {
      isBackground,
      isPaused: false,
      group: 0,
      stream: null,
      request: () => {
        this.#place = withoutFragments(this.#place)
        return { ...request, startRevision: this.#place.next }
      },
      startAfter: (revision) => {
        if (this.#place.next !== 0) return
        this.#place = watchFrom(revision + 1)
        this.#createdAt = revision
        this.#knownRevision = revision
      },
      onResponse: (response) => this.#take(response),
      onProgress: (revision) => {
        if (this.#isForeign) return
        this.#place = withProgress(this.#place, revision)
        this.#knownRevision = Math.max(this.#knownRevision, revision)
      },
      onDisconnect: (error) => options.onDisconnect?.(error),
      onRejected: (error) => this.#finish(error),
    }
    this.created = new Promise((resolve, reject) => {
      this.#settleCreated = { resolve, reject }
    })
    // Prevents an unhandled rejection if the caller never awaits `created`.
    this.created.catch(() => {})
    const isOver = isAborted(signal) || calls.closed
    if (!isOver) calls.watches.add(this.#subscription)
    this.#cleanUp.push(onAbort(signal, () => this.close()))
    this.#cleanUp.push(calls.onClose(() => this.close()))
    if (isOver) this.close()
  }

  /** The header of the newest response, which names the member that sent it. */
  get header(): ResponseHeader | undefined {
    return this.#header
  }

  /** Returns the next batch, or `done` after the end. For one reader at a time. */
  next(): Promise<IteratorResult<WatchBatch, undefined>> {
    const batch = this.#batches.shift()
    if (batch !== undefined) {
      this.#unreadBytes -= sizeOf(batch)
      this.#resumeIfRead()
      return Promise.resolve({ done: false, value: batch })
    }
    if (this.#ended !== null) return this.#end(this.#ended.error)
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject }
    })
  }

  /** Lets `for await` iterate over the batches. */
  [Symbol.asyncIterator](): AsyncIterator<WatchBatch, undefined> {
    return {
      next: () => this.next(),
      return: () => {
        this.close()
        return Promise.resolve({ done: true, value: undefined })
      },
    }
  }

  /** Ends the watch. Received batches can still be read. */
  close(): void {
    this.#finish(null)
  }

  /** Closes the watch at the end of a `using` block. */
  [Symbol.dispose](): void {
    this.close()
  }

  /** Closes the watch at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }

  #end(error: Error | null): Promise<IteratorResult<WatchBatch, undefined>> {
    return error === null
      ? Promise.resolve({ done: true, value: undefined })
      : Promise.reject(error)
  }

  #take(response: WatchResponse): void {
    const { place, heard } = readResponse(this.#place, response)
    // etcd's gRPC proxy invents some headers, without a cluster id and with the requested revision.
    const header = response.header?.clusterId === '0' ? undefined : response.header
    if (heard.type === 'Created' && header !== undefined) this.#checkForRestore(header)
    else if (this.#isForeign && heard.type !== 'Created' && heard.type !== 'Compacted')
      return this.#calls.watches.pause(this.#subscription)
    if (header !== undefined && !this.#isForeign) this.#follow(header)
    this.#place = place
    this.#header = response.header
    switch (heard.type) {
      case 'Created':
        return this.#settleCreated?.resolve(this.#createdAt ?? heard.revision)
      case 'Events':
        return this.#push({ revision: heard.revision, events: heard.events.flatMap(eventOf) })
      case 'Progress':
        return this.#push({ revision: heard.revision, events: [] })
      case 'Compacted':
        return this.#finish(new CompactedError(heard.compactRevision))
      default:
      // The pool handles other cancellations.
    }
  }

  #follow(header: ResponseHeader): void {
    this.#origin = header
    this.#knownRevision = Math.max(this.#knownRevision, header.revision)
  }

  /** Starts a check if the member that has confirmed the watch may have another history. */
  #checkForRestore(header: ResponseHeader): void {
    const [origin, revision] = [this.#origin, this.#knownRevision]
    const former = origin?.clusterId === header.clusterId ? null : origin
    this.#stopCheck?.()
    this.#isForeign = former !== null
    if (former === null && header.revision >= revision) return
    const onVerdict = (isRestored: boolean): void => {
      if (isRestored) return this.#finish(restoredError(header.revision))
      this.#isForeign = false
      this.#follow(header)
      this.#resumeIfRead()
    }
    const check = (): void => {
      this.#stopCheck = this.#calls.restores.check({
        header,
        former,
        revision,
        key: this.#key,
        onVerdict,
      })
    }
    if (origin !== null) return check()
    const timer = setTimeout(check, FIRST_CHECK_MS).unref()
    this.#stopCheck = () => clearTimeout(timer)
  }

  #resumeIfRead(): void {
    if (this.#subscription.isPaused && !this.#isForeign && !this.#isFull(1 / 2))
      this.#calls.watches.resume(this.#subscription)
  }

  #push(batch: WatchBatch): void {
    const waiting = this.#waiting
    if (waiting !== null) {
      this.#waiting = null
      waiting.resolve({ done: false, value: batch })
      return
    }
    this.#batches.push(batch)
    this.#unreadBytes += sizeOf(batch)
    if (this.#isFull(1)) this.#calls.watches.pause(this.#subscription)
  }

  #isFull(share: number): boolean {
    const hasMany = this.#batches.length >= share * UNREAD_BATCHES_MAX
    return hasMany && this.#unreadBytes >= share * UNREAD_BYTES_MAX
  }

  #finish(error: Error | null): void {
    if (this.#ended !== null) return
    this.#ended = { error }
    for (const undo of this.#cleanUp) undo()
    this.#stopCheck?.()
    this.#calls.watches.remove(this.#subscription)
    this.#settleCreated?.reject(error ?? new ClientError('Closed', 'the watch is closed'))
    const waiting = this.#waiting
    this.#waiting = null
    if (waiting === null) return
    if (error === null) waiting.resolve({ done: true, value: undefined })
    else waiting.reject(error)
  }
}

/** Reports a restore as a compaction, because the caller has to react in the same way. */
function restoredError(revision: number): CompactedError {
  const error = new CompactedError(revision)
  error.message = `the cluster was restored or replaced, and is at revision ${revision}: read again, and watch from there`
  return error
}

const NOPUT = 0
const NODELETE = 1
const DELETE = 1

function eventOf(event: Event): WatchEvent[] {
  const { kv, prevKv } = event
  if (kv === undefined) return []
  return [{ type: event.type === DELETE ? 'delete' : 'put', kv, prevKv: prevKv ?? null }]
}

function sizeOf({ events }: WatchBatch): number {
  let bytes = OVERHEAD_BYTES
  for (const { kv, prevKv } of events)
    bytes += OVERHEAD_BYTES + kv.key.length + kv.value.length + (prevKv?.value.length ?? 0)
  return bytes
}

/** Builds a watch's create request. Throws ClientError (InvalidRequest). */
function createRequest(given: kv.Bytes, options: WatchOptions): WatchCreateRequest {
  const { prefix, rangeEnd, prevKv, progressNotify, only } = options
  const span = rangeEnd === undefined ? { prefix: prefix ?? false } : { rangeEnd: kept(rangeEnd) }
  const { key, rangeEnd: end } = kv.rangeRequest(kept(given), span)
  const value: WatchCreateRequest = {
    key,
    rangeEnd: end,
    startRevision: options.startRevision ?? 0,
    progressNotify: progressNotify ?? false,
    filters: only === undefined ? [] : [oneOf('only', { put: NODELETE, delete: NOPUT }, only)],
    prevKv: prevKv ?? false,
    watchId: 0,
    fragment: true,
  }
  try {
    // Encode once to validate. The stream may send the request later, when nobody can catch errors.
    WATCH.request.encode({ requestUnion: { $case: 'createRequest', value } })
  } catch (error) {
    throw new ClientError('InvalidRequest', `not a request: ${String(error)}`)
  }
  return value
}

/** Copies a key, since each new stream sends it again and the caller may reuse its buffer. */
function kept(key: kv.Bytes): kv.Bytes {
  return types.isUint8Array(key) ? new Uint8Array(key) : key
}
