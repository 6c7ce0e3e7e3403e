/** A watch that continues on another stream after a disconnection. */

import { types } from 'node:util'
import { backoffMs } from '../../consensus/client/retry.js'
import {
  readResponse,
  reopened,
  type WatchMessage,
  type WatchPlace,
  watchFrom,
} from '../../consensus/client/watch-resume.js'
import type {
  ResponseHeader,
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Event, KeyValue } from '../../gen/etcd/api/mvccpb/kv.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { ClientStream } from '../../rpc/types.js'
import { isAborted, onAbort } from '../abort.js'
import { oneOf, whole } from '../arguments.js'
import { publish } from '../diagnostics.js'
import { ClientError, CompactedError, ofRead } from '../errors.js'
import * as kv from '../kv.js'
import { SILENT } from '../liveness.js'
import { failureOf } from '../retry.js'
import type { Calls } from './calls.js'
import { WATCH } from './methods.js'
import { isOfLearner } from './refusals.js'

/** Maximum number of unread batches. Beyond it the stream is paused. */
const BATCHES_MAX = 64
/** Error of a member with the maximum number of watches. */
const FULL = 'etcdserver: too many requests'
/** Errors of a member that tell about the caller, whatever is around them. */
const NOT_PERMITTED = /permission denied|user name is empty|invalid auth token|auth store is old/
/** Pause before a lost stream is opened again. It grows with each failure. */
const PAUSE_MS_MIN = 50
const PAUSE_MS_MAX = 1_000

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

/** One change of one key. */
export interface WatchEvent {
  /** `delete` also stands for a key whose lease has ended. */
  readonly type: 'put' | 'delete'
  /** For a deletion: the key, and the revision that deleted it. */
  readonly kv: KeyValue
  /**
   * The key before the change. Null without the option `prevKv`, for a new key, and if that version
   * is compacted.
   */
  readonly prevKv: KeyValue | null
}

/** One or more complete revisions, oldest first. */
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
 * Read it with `for await`. It ends when it is closed or its signal is aborted. It throws
 * CompactedError if the next revision is compacted, and ClientError if the cluster rejects it.
 * After any other failure it continues without missing or repeating a change.
 */
export class Watch implements AsyncIterable<WatchBatch> {
  /** The store's revision at which the watch was created. */
  readonly created: Promise<number>
  readonly #calls: Calls
  readonly #key: kv.Bytes
  readonly #rangeEnd: kv.Bytes | undefined
  readonly #options: WatchOptions
  readonly #batches: WatchBatch[] = []
  readonly #cleanUp: (() => void)[] = []
  #place: WatchPlace
  #header: ResponseHeader | undefined
  #stream: ClientStream<WatchResponse, WatchRequest> | null = null
  #waiting: { resolve: ResolveNext; reject: (error: Error) => void } | null = null
  #timer: NodeJS.Timeout | null = null
  /** Streams that were lost since the watch was last created. */
  #failures = 0
  #ended: { readonly error: Error | null } | null = null
  #settleCreated: { resolve(revision: number): void; reject(error: Error): void } | null = null

  constructor(calls: Calls, key: kv.Bytes, options: WatchOptions) {
    this.#calls = calls
    this.#key = kept(key)
    this.#rangeEnd = options.rangeEnd && kept(options.rangeEnd)
    this.#options = options
    this.#place = watchFrom(whole('startRevision', options.startRevision ?? 0))
    this.created = new Promise((resolve, reject) => {
      this.#settleCreated = { resolve, reject }
    })
    // Prevents an unhandled rejection if the caller does not use it.
    this.created.catch(() => {})
    const { signal } = options
    const isOver = isAborted(signal) || calls.closed
    // Opened first, as this throws if the options are invalid.
    if (!isOver) this.#open()
    this.#cleanUp.push(onAbort(signal, () => this.close()))
    this.#cleanUp.push(calls.onClose(() => this.close()))
    if (isOver) this.close()
  }

  /** The header of the newest response, with the member that sent it. */
  get header(): ResponseHeader | undefined {
    return this.#header
  }

  /** Returns the next batch, or `done` after the end. For one reader at a time. */
  next(): Promise<IteratorResult<WatchBatch, undefined>> {
    const batch = this.#batches.shift()
    if (batch !== undefined) {
      if (this.#batches.length < BATCHES_MAX) this.#stream?.resume()
      return Promise.resolve({ done: false, value: batch })
    }
    if (this.#ended !== null) return this.#end(this.#ended.error)
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject }
    })
  }

  /** `for await` yields its batches. */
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

  /** `using` closes it. */
  [Symbol.dispose](): void {
    this.close()
  }

  /** `await using` closes it. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }

  #end(error: Error | null): Promise<IteratorResult<WatchBatch, undefined>> {
    return error === null
      ? Promise.resolve({ done: true, value: undefined })
      : Promise.reject(error)
  }

  #open(): void {
    this.#place = reopened(this.#place)
    const requestUnion = { $case: 'createRequest', value: this.#request() } as const
    const { endpoint, channel, stream } = this.#calls.stream(WATCH, { requestUnion })
    this.#stream = stream
    // Leaves a server that accepts the connection but does not answer.
    this.#timer = setTimeout(() => {
      this.#timer = null
      this.#calls.wasSilent(endpoint)
      stream.cancel()
    }, this.#calls.settings.requestTimeoutMs)
    const { liveness } = this.#calls.channels
    let silence: RpcError | null = null
    const onSilent = (): void => {
      silence = new RpcError(Code.UNAVAILABLE, SILENT)
      stream.cancel()
    }
    // Until its first response it waits as a call does.
    const answered = liveness.wait(channel, 'call', { onSilent })
    const ended = liveness.wait(channel, 'stream', { onSilent })
    stream.onMessage((response) => {
      answered()
      if (response.cancelReason === FULL) this.#calls.refusals.note(endpoint, 'watches')
      if (this.#stream === stream) this.#take(response)
    })
    stream.onClose((error) => {
      answered()
      ended()
      if (this.#stream === stream) this.#broken(endpoint, silence ?? error)
    })
  }

  #request(): WatchCreateRequest {
    const { prefix, prevKv, progressNotify, only } = this.#options
    const rangeEnd = this.#rangeEnd
    const span = rangeEnd === undefined ? { prefix: prefix ?? false } : { rangeEnd }
    const { key, rangeEnd: end } = kv.rangeRequest(this.#key, span)
    return {
      key,
      rangeEnd: end,
      startRevision: this.#place.next,
      progressNotify: progressNotify ?? false,
      filters: only === undefined ? [] : [oneOf('only', { put: NODELETE, delete: NOPUT }, only)],
      prevKv: prevKv ?? false,
      watchId: 0,
      fragment: true,
    }
  }

  #take(response: WatchResponse): void {
    const { place, heard } = readResponse(this.#place, response)
    this.#place = place
    this.#header = response.header
    this.#act(heard)
  }

  #act(heard: WatchMessage): void {
    switch (heard.type) {
      case 'Created':
        this.#failures = 0
        this.#stopTimer()
        this.#settleCreated?.resolve(heard.revision)
        // Only after the first answer, since a paused stream would not report that the watch is
        // created.
        if (this.#batches.length >= BATCHES_MAX) this.#stream?.pause()
        return
      case 'Events':
        return this.#push({ revision: heard.revision, events: heard.events.flatMap(eventOf) })
      case 'Progress':
        return this.#push({ revision: heard.revision, events: [] })
      case 'Compacted':
        return this.#finish(new CompactedError(heard.compactRevision))
      case 'Refused':
        if (heard.reason !== FULL && !this.#calls.renewsLogin(heard.reason))
          return this.#finish(
            new ClientError(
              NOT_PERMITTED.test(heard.reason) ? 'NotPermitted' : 'InvalidRequest',
              heard.reason,
            ),
          )
        // Another member may have capacity, or this one later. Or the user has to log in again.
        this.#stream?.cancel()
        return
      case 'Ended':
        this.#stream?.cancel()
        return
      case 'Nothing':
    }
  }

  #push(batch: WatchBatch): void {
    const waiting = this.#waiting
    if (waiting !== null) {
      this.#waiting = null
      waiting.resolve({ done: false, value: batch })
      return
    }
    this.#batches.push(batch)
    if (this.#batches.length >= BATCHES_MAX) this.#stream?.pause()
  }

  #broken(endpoint: string, error: RpcError | null): void {
    this.#stopTimer()
    this.#stream = null
    const broken = error ?? new RpcError(Code.UNAVAILABLE, 'the server ended the stream')
    publish('failure', { endpoint, reason: broken.message })
    if (isOfLearner(broken.message)) this.#calls.refusals.note(endpoint, 'learner')
    const failure = failureOf(broken, endpoint)
    if (failure.type === 'Refused' && !this.#calls.renewsLogin(broken.message))
      return this.#finish(failure.error)
    this.#options.onDisconnect?.(ofRead(failure.error))
    if (this.#ended !== null) return
    const pauseMs = backoffMs(PAUSE_MS_MIN, PAUSE_MS_MAX, this.#failures++)
    this.#timer = setTimeout(() => {
      this.#timer = null
      this.#open()
    }, pauseMs)
  }

  #finish(error: Error | null): void {
    if (this.#ended !== null) return
    this.#ended = { error }
    this.#stopTimer()
    for (const undo of this.#cleanUp) undo()
    const stream = this.#stream
    this.#stream = null
    stream?.cancel()
    this.#settleCreated?.reject(error ?? new ClientError('Closed', 'the watch is closed'))
    const waiting = this.#waiting
    this.#waiting = null
    if (waiting === null) return
    if (error === null) waiting.resolve({ done: true, value: undefined })
    else waiting.reject(error)
  }

  #stopTimer(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
  }
}

const NOPUT = 0
const NODELETE = 1
const DELETE = 1

function eventOf(event: Event): WatchEvent[] {
  const { kv, prevKv } = event
  if (kv === undefined) return []
  return [{ type: event.type === DELETE ? 'delete' : 'put', kv, prevKv: prevKv ?? null }]
}

/** Copies a key, since each new stream sends it again and the caller may reuse its buffer. */
function kept(key: kv.Bytes): kv.Bytes {
  return types.isUint8Array(key) ? new Uint8Array(key) : key
}
