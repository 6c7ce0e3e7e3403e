/**
 * One gRPC stream that carries many watches, with a heartbeat that only a member can respond to.
 * HTTP/2 PING would not do: a proxy responds to it itself, and closes idle streams.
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
import { UNRESPONSIVE_REASON } from '../liveness.js'
import { isLeaderless } from '../outages.js'
import { StreamActivity } from '../stream-activity.js'
import { verdictOfError } from '../verdict.js'
import type { Calls } from './calls.js'
import { WATCH } from './methods.js'

const HEARTBEAT_MS = 5_000
/** The stream counts as lost after this many consecutive heartbeats without any received byte. */
const MISSED_MAX = 2
/** The maximum number of unconfirmed create requests per stream. Further watches wait. */
const UNCONFIRMED_MAX = 1_024
/** The size of a create request without its keys. */
const CREATE_BYTES = 20
/** The watch id of a rejection, and of a progress response for the whole stream. */
const NO_WATCH = -1
/** Our watch ids start at 1, which reveals a server that ignores them: its ids start at 0. */
const FIRST_ID = 1

/** A create request that serves as a heartbeat: every server rejects its empty range at once. */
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
 * starts with `quorate: `. It is sent on the watch stream itself, because a proxy may route other
 * calls elsewhere.
 */
const IDENTIFY: WatchCreateRequest = {
  ...EMPTY_RANGE,
  rangeEnd: EMPTY,
  watchId: Number.MAX_SAFE_INTEGER,
}

export interface Subscription {
  /** If true, the watch does not keep the process alive. */
  readonly isBackground: boolean
  /**
   * True while the watch is cancelled at the server because its reader is behind. It still belongs
   * to a stream.
   */
  isPaused: boolean
  /** Only watches of the same group share a stream. */
  group: number
  stream: WatchStream | null
  /** Returns the create request that resumes the watch at its next revision. */
  request(): WatchCreateRequest
  /** Makes the watch start after this revision, unless it already has a start revision. */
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
  /** The stream has closed, and `watches` were on it. Empty if it was closed for being unused. */
  onClosed(stream: WatchStream, watches: Subscription[], error: RpcError): void
}

interface Entry {
  /** The watch to create. Null for a heartbeat request, and after the watch was cancelled. */
  watch: Subscription | null
  /** The server's watch id. Null until the server has confirmed the request. */
  id: number | null
  /** The number of progress requests that were sent before the server confirmed this request. */
  progressRequests: number
}

export class WatchStream {
  readonly endpoint: string
  readonly group: number
  readonly isBackground: boolean
  /** The server checks each new watch against the token with which the stream was opened. */
  readonly token: string | null
  /** False once the server has rejected a watch for a reason that applies to new watches too. */
  acceptsWatches = true
  /** The approximate total size of the create requests sent on this stream. */
  requestBytes = 0
  readonly #calls: Calls
  readonly #events: WatchStreamEvents
  readonly #channel: Channel
  readonly #stream: ClientStream<WatchResponse, WatchRequest>
  /** Each watch's create request, or null while the watch is paused or not sent yet. */
  readonly #watches = new Map<Subscription, Entry | null>()
  readonly #unsent = new Set<Subscription>()
  /** Pending create requests, in order, since a rejection does not name its watch. */
  readonly #unconfirmed: Entry[] = []
  readonly #byId = new Map<number, Entry>()
  readonly #heartbeat: NodeJS.Timeout | undefined
  readonly #stopObserving: () => void
  readonly #stopListening: () => void
  readonly #activity = new StreamActivity()
  /** Stops the failure detector's wait for a confirmation. Null if none is pending. */
  #stopWaiting: (() => void) | null = null
  /** The timeout for the server's first confirmation. Null once that has arrived. */
  #firstResponse: NodeJS.Timeout | null
  #nextId = FIRST_ID
  /**
   * Whether the server confirms create requests in order. etcd's gRPC proxy does not, and ignores
   * the client's ids, so it gets one request at a time. Null until the first watch is created.
   */
  #confirmsInOrder: boolean | null = null
  /** Whether progress responses follow all earlier events (not in etcd 3.4). Null if unknown. */
  #ordersProgress: boolean | null = null
  #progressRequests = 0
  /** The sequence number of the oldest progress request that has no response yet. */
  #awaitedProgress: number | null = null
  /** The number of heartbeat intervals since the last byte was received. */
  #heartbeats = 0
  #isClosed = false

  /** Opens a stream, by default to the next endpoint. Throws ClientError if the client is closed. */
  constructor(
    calls: Calls,
    first: Subscription,
    events: WatchStreamEvents,
    endpoint: string = calls.nextEndpoint(),
  ) {
    this.#calls = calls
    this.#events = events
    this.group = first.group
    this.isBackground = first.isBackground
    this.token = calls.token
    const received = (): void => {
      this.#heartbeats = 0
      this.#activity.stop()
    }
    const observer = { began: () => {}, received, uploaded: () => this.#activity.note() }
    const options = { observer, isBackground: first.isBackground }
    const { channel, stream } = calls.streamAt(endpoint, WATCH, this.#createOf(first), options)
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
    this.#stopListening = calls.channels.outages.onRedial(channel, () => this.#onRedial())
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

  /** Adds a new watch to the stream, or resumes a paused one. */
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

  /** Removes a watch, and closes the stream if no other is left. */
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
    const onSilent = (): void => this.abort(UNRESPONSIVE_REASON)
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
    // Prefer a progress request as the heartbeat. A create request costs a PBFT gateway a read, and
    // makes etcd log warnings once the stream's token has expired. Fall back to it if progress is
    // overdue: servers withhold that while a watch is behind or starts in the future. etcd's gRPC
    // proxy is never identified, and gets no progress request, which would crash its version 3.4.
    const isIdentified = this.#ordersProgress !== null
    const isProgressEnough = isIdentified && this.#awaitedProgress === null
    if (isIdentified) this.#requestProgress()
    if (!isProgressEnough) this.#requestRejection()
  }

  /**
   * Moves the watches to the new connection, unless the old one responds to a heartbeat. A needless
   * move would repeat a transfer, and could end an idle watch as compacted.
   */
  #onRedial(): void {
    this.#requestRejection()
    if (this.#activity.isAwaited) return
    this.#activity.note()
    this.#activity.whenQuiet(() => this.abort('no response on a replaced connection'))
  }

  /** Sends a create request that the server rejects, unless a confirmation is due anyway. */
  #requestRejection(): void {
    if (this.#unconfirmed.length > 0) return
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
   * Makes the queued watches start at the revision at which the first watch was created. Otherwise:
   * 1. An application calls `watch(a)`, `watch(b)` and `put(b)`.
   * 2. The request for b waits a round trip for the confirmation of a.
   * 3. The put overtakes it, and is never reported.
   */
  #onFirstCreation({ watchId, header }: WatchResponse): void {
    this.#confirmsInOrder = watchId === this.#nextId - 1
    // Do not use the revision of etcd's gRPC proxy. It may be the requested, future revision.
    if (header === undefined || !this.#confirmsInOrder) return
    for (const watch of this.#unsent) watch.startAfter(header.revision)
  }

  #deliver(watch: Subscription, response: WatchResponse): void {
    if (!response.canceled || response.compactRevision > 0) return watch.onResponse(response)
    this.remove(watch)
    this.#events.onCancelled(this, watch, response.cancelReason)
  }

  /**
   * Advances the watches that were confirmed before the progress request was sent. Watches
   * confirmed later may still lack older events.
   */
  #onProgress({ header, canceled }: WatchResponse): void {
    const request = this.#awaitedProgress
    if (request === null || header === undefined || canceled) return
    this.#awaitedProgress = null
    if (this.#ordersProgress !== true) return
    for (const { watch, progressRequests } of this.#byId.values())
      if (progressRequests < request) watch?.onProgress(header.revision)
  }

  #onEnd(status: RpcError | null): void {
    if (this.#isClosed) return
    this.#stopListening()
    const error = status ?? new RpcError(Code.UNAVAILABLE, 'the server ended the stream')
    const { outages } = this.#calls.channels
    const verdict = verdictOfError(error)
    outages.note(this.#channel, verdict)
    // Redial at once: a member ends an open stream only after being leaderless for longer than an
    // election takes.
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
    this.#stopListening()
    this.#activity.stop()
    this.#stream.cancel()
    const watches = [...this.#watches.keys()]
    this.#watches.clear()
    for (const watch of watches) watch.stream = null
    this.#events.onClosed(this, watches, error)
  }
}
