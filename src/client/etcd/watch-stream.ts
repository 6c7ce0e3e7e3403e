/**
 * One gRPC stream that carries many watches, with a heartbeat that only a member can respond to. A
 * proxy responds to PING itself, and cuts streams that are idle.
 */
import { EMPTY } from '../../base/bytes.js'
import type {
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { Channel, ClientStream } from '../../rpc/types.js'
import type { ClientError } from '../errors.js'
import { SILENT } from '../liveness.js'
import { isLeaderless } from '../outages.js'
import { verdictOfError } from '../verdict.js'
import type { Calls } from './calls.js'
import { WATCH } from './methods.js'

const HEARTBEAT_MS = 5_000
/** The stream is lost after this many heartbeats in a row without a byte. */
const MISSED_MAX = 2
/** Further watches wait until the server has confirmed earlier ones. */
const UNCONFIRMED_MAX = 1_024
/** The size of a create request without its keys. */
const CREATE_BYTES = 20
/** The watch id of a rejection, and of a progress response for the whole stream. */
const NO_WATCH = -1
/** A server that ignores the client's ids starts at 0. */
const FIRST_ID = 1

/** Every server rejects an empty range, so this request always gets a response. */
const EMPTY_RANGE: WatchCreateRequest = {
  key: Uint8Array.of(2),
  rangeEnd: Uint8Array.of(1),
  startRevision: 0,
  progressNotify: false,
  filters: [],
  prevKv: false,
  watchId: 0,
  fragment: false,
}
/**
 * A create request that identifies the server: every Quorate release rejects it with a reason that
 * starts with `quorate: `. It must use this stream, as a proxy may route other calls elsewhere.
 */
const IDENTIFY: WatchCreateRequest = {
  ...EMPTY_RANGE,
  rangeEnd: EMPTY,
  watchId: Number.MAX_SAFE_INTEGER,
}

/** A watch, as its stream and the pool see it. */
export interface Subscription {
  /** If true, the watch does not keep the process alive. */
  readonly isBackground: boolean
  /** Cancelled at the server because its consumer is behind. It still belongs to a stream. */
  isPaused: boolean
  /** Only watches of the same group share a stream. */
  group: number
  stream: WatchStream | null
  /** Returns the request that continues from its position. */
  request(): WatchCreateRequest
  /** Sets its position, unless it has one. */
  startAfter(revision: number): void
  onResponse(response: WatchResponse): void
  /** Called when the watch has received all of its events up to this revision. */
  onProgress(revision: number): void
  onDisconnect(error: ClientError): void
  onRejected(error: ClientError): void
}

export interface WatchStreamEvents {
  onCreated(): void
  /** The server rejected or ended a watch, which has left the stream. `reason` may be empty. */
  onCancelled(stream: WatchStream, watch: Subscription, reason: string): void
  /** All of these watches have left the stream. There are none if it was closed as unused. */
  onClosed(stream: WatchStream, watches: Subscription[], error: RpcError): void
}

/** One create request. */
interface Entry {
  /** Null for a heartbeat, and after a cancellation. */
  watch: Subscription | null
  /** Null until it is confirmed. */
  id: number | null
  /** The number of progress requests that were sent before its confirmation. */
  progressRequests: number
}

export class WatchStream {
  readonly endpoint: string
  readonly group: number
  readonly isBackground: boolean
  /** The server checks each new watch against the token with which the stream was opened. */
  readonly token: string | null
  /** False after a rejection that further watches would get too. */
  acceptsWatches = true
  /** The approximate size of its create requests. */
  requestBytes = 0
  readonly #calls: Calls
  readonly #events: WatchStreamEvents
  readonly #channel: Channel
  readonly #stream: ClientStream<WatchResponse, WatchRequest>
  /** The entry is null while the watch is paused or unsent. */
  readonly #watches = new Map<Subscription, Entry | null>()
  readonly #unsent = new Set<Subscription>()
  /** Pending create requests, in order, since a rejection does not name its watch. */
  readonly #unconfirmed: Entry[] = []
  readonly #byId = new Map<number, Entry>()
  readonly #heartbeat: NodeJS.Timeout | undefined
  readonly #stopObserving: () => void
  /** Ends the wait for a confirmation. */
  #stopWaiting: (() => void) | null = null
  /** Null after the first response. */
  #firstResponse: NodeJS.Timeout | null
  #nextId = FIRST_ID
  /**
   * etcd's gRPC proxy ignores the client's ids, and confirms concurrent requests in any order. Such
   * a server gets one at a time. Null until the first watch is created.
   */
  #confirmsInOrder: boolean | null = null
  /** Whether the server sends progress after all earlier events (not etcd 3.4). Null: unknown. */
  #ordersProgress: boolean | null = null
  #progressRequests = 0
  /** The number of the oldest progress request without a response. */
  #awaitedProgress: number | null = null
  /** The heartbeats since the last byte. */
  #heartbeats = 0
  #isClosed = false

  /** Opens a stream to the next endpoint. Throws ClientError if the client is closed. */
  constructor(calls: Calls, first: Subscription, events: WatchStreamEvents) {
    this.#calls = calls
    this.#events = events
    this.group = first.group
    this.isBackground = first.isBackground
    this.token = calls.token
    const received = (): void => {
      this.#heartbeats = 0
    }
    const options = { observer: { began: () => {}, received }, isBackground: first.isBackground }
    const { endpoint, channel, stream } = calls.stream(WATCH, this.#createOf(first), options)
    first.stream = this
    this.endpoint = endpoint
    this.#channel = channel
    this.#stream = stream
    this.#firstResponse = setTimeout(() => {
      calls.wasSilent(endpoint)
      this.abort('no response to a new watch')
    }, calls.settings.requestTimeoutMs).unref()
    this.#stopObserving = this.#observe('stream')
    this.#stopWaiting = this.#observe('call')
    // An in-process channel cannot be cut, so it needs no heartbeat.
    if (channel.heardAt !== undefined)
      this.#heartbeat = setInterval(() => this.#beat(), HEARTBEAT_MS).unref()
    stream.onMessage((response) => {
      received()
      if (!this.#isClosed) this.#take(response)
    })
    stream.onClose((error) => this.#onEnd(error))
  }

  get size(): number {
    return this.#watches.size
  }

  get hasUnconfirmed(): boolean {
    return this.#unconfirmed.some(({ watch }) => watch !== null)
  }

  /** Creates a watch that is new or was paused. */
  add(watch: Subscription): void {
    watch.stream = this
    this.#watches.set(watch, null)
    if (!watch.isPaused) this.#unsent.add(watch)
    this.#sendUnsent()
  }

  /** Cancels the watch at the server. Its events that are in flight are dropped. */
  pause(watch: Subscription): void {
    this.#unsent.delete(watch)
    const entry = this.#watches.get(watch)
    if (entry == null) return
    this.#watches.set(watch, null)
    entry.watch = null
    if (entry.id !== null) this.#cancel(entry.id)
  }

  /** The stream closes with its last watch. */
  remove(watch: Subscription): void {
    this.pause(watch)
    this.#watches.delete(watch)
    watch.stream = null
    if (this.size === 0) this.abort('no watch is left')
  }

  /** Removes and returns the watches whose requests are still queued. */
  takeUnsent(): Subscription[] {
    const unsent = [...this.#unsent]
    for (const watch of unsent) this.remove(watch)
    return unsent
  }

  abort(reason: string): void {
    this.#close(new RpcError(Code.UNAVAILABLE, reason))
  }

  #observe(kind: 'call' | 'stream'): () => void {
    const onSilent = (): void => this.abort(SILENT)
    return this.#calls.channels.liveness.wait(this.#channel, kind, { onSilent })
  }

  #sendUnsent(): void {
    const unconfirmedMax = this.#confirmsInOrder ? UNCONFIRMED_MAX : 1
    for (const watch of this.#unsent) {
      if (this.#unconfirmed.length >= unconfirmedMax) return
      this.#unsent.delete(watch)
      this.#stream.write(this.#createOf(watch))
      this.#stopWaiting ??= this.#observe('call')
    }
  }

  #createOf(watch: Subscription): WatchRequest {
    const value = { ...watch.request(), watchId: this.#nextId++ }
    const entry = { watch, id: null, progressRequests: 0 }
    this.#watches.set(watch, entry)
    this.#unconfirmed.push(entry)
    this.requestBytes += CREATE_BYTES + value.key.length + value.rangeEnd.length
    return { requestUnion: { $case: 'createRequest', value } }
  }

  #cancel(watchId: number): void {
    this.#byId.delete(watchId)
    this.#stream.write({ requestUnion: { $case: 'cancelRequest', value: { watchId } } })
  }

  #beat(): void {
    if (this.#heartbeats++ >= MISSED_MAX) {
      this.#calls.wasSilent(this.endpoint)
      this.#calls.channels.outages.redial(this.#channel)
      return this.abort('no response to the heartbeat')
    }
    // Quorate withholds progress while a watch is behind or starts in the future. A create request
    // always gets a response, but it costs a PBFT gateway a read.
    const isProgressEnough = this.#ordersProgress === true && this.#awaitedProgress === null
    if (this.#ordersProgress === true) this.#requestProgress()
    if (isProgressEnough || this.#unconfirmed.length > 0) return
    const identifies = this.#ordersProgress === null && this.#confirmsInOrder === true
    this.#unconfirmed.push({ watch: null, id: null, progressRequests: 0 })
    const value = identifies ? IDENTIFY : EMPTY_RANGE
    if (identifies) this.#ordersProgress = false
    this.#stream.write({ requestUnion: { $case: 'createRequest', value } })
  }

  #requestProgress(): void {
    this.#progressRequests++
    this.#awaitedProgress ??= this.#progressRequests
    this.#stream.write({ requestUnion: { $case: 'progressRequest', value: {} } })
  }

  #take(response: WatchResponse): void {
    if (response.created) return this.#onConfirmation(response)
    if (response.watchId === NO_WATCH) return this.#onProgress(response)
    const watch = this.#byId.get(response.watchId)?.watch
    if (watch != null) this.#deliver(watch, response)
  }

  #onConfirmation(response: WatchResponse): void {
    const { watchId, canceled, cancelReason } = response
    const entry = this.#unconfirmed.shift()
    if (entry === undefined) return
    if (this.#firstResponse !== null) {
      clearTimeout(this.#firstResponse)
      this.#firstResponse = null
    }
    if (this.#unconfirmed.length === 0) {
      this.#stopWaiting?.()
      this.#stopWaiting = null
    }
    if (!canceled) {
      if (this.#confirmsInOrder === null) this.#onFirstCreation(response)
      entry.id = watchId
      entry.progressRequests = this.#progressRequests
      if (entry.watch === null) this.#cancel(watchId)
      else {
        this.#byId.set(watchId, entry)
        this.#events.onCreated()
      }
    } else if (this.#ordersProgress === false && cancelReason.startsWith('quorate: ')) {
      this.#ordersProgress = true
      this.#requestProgress()
    }
    if (entry.watch !== null) this.#deliver(entry.watch, response)
    if (!this.#isClosed) this.#sendUnsent()
  }

  /**
   * The queued watches start at the revision of the first one. Otherwise:
   * 1. An application calls `watch(a)`, `watch(b)` and `put(b)`.
   * 2. The request for b waits a round trip for the confirmation of a.
   * 3. The put overtakes it, and is never reported.
   */
  #onFirstCreation({ watchId, header }: WatchResponse): void {
    this.#confirmsInOrder = watchId === this.#nextId - 1
    // etcd's gRPC proxy may report the requested revision, which can be in the future.
    if (header === undefined || !this.#confirmsInOrder) return
    for (const watch of this.#unsent) watch.startAfter(header.revision)
  }

  #deliver(watch: Subscription, response: WatchResponse): void {
    if (!response.canceled || response.compactRevision > 0) return watch.onResponse(response)
    this.remove(watch)
    this.#events.onCancelled(this, watch, response.cancelReason)
  }

  /** Advances the watches confirmed before the request. Later ones may still lack older events. */
  #onProgress({ header, canceled }: WatchResponse): void {
    const request = this.#awaitedProgress
    if (request === null || header === undefined || canceled) return
    this.#awaitedProgress = null
    for (const { watch, progressRequests } of this.#byId.values())
      if (progressRequests < request) watch?.onProgress(header.revision)
  }

  #onEnd(status: RpcError | null): void {
    if (this.#isClosed) return
    const error = status ?? new RpcError(Code.UNAVAILABLE, 'the server ended the stream')
    const { outages } = this.#calls.channels
    const verdict = verdictOfError(error)
    outages.note(this.#channel, verdict)
    // A member ends open streams only after it has had no leader for longer than an election takes.
    if (this.#firstResponse === null && isLeaderless(verdict)) outages.redial(this.#channel)
    this.#close(error)
  }

  #close(error: RpcError): void {
    if (this.#isClosed) return
    this.#isClosed = true
    clearInterval(this.#heartbeat)
    clearTimeout(this.#firstResponse ?? undefined)
    this.#stopWaiting?.()
    this.#stopObserving()
    this.#stream.cancel()
    const watches = [...this.#watches.keys()]
    this.#watches.clear()
    for (const watch of watches) watch.stream = null
    this.#events.onClosed(this, watches, error)
  }
}
