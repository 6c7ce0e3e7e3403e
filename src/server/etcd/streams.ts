/** Stream helpers: wrapping, deferred opening, and ending streams when there is no leader. */
import { Code, RpcError } from '../../rpc/status.js'
import type { ServerStream } from '../../rpc/types.js'

type AnyStream = ServerStream<unknown, unknown>

export function wrapStream<In, Out>(
  stream: ServerStream<In, Out>,
  changes: Partial<ServerStream<In, Out>>,
): ServerStream<In, Out> {
  return {
    write: (message) => stream.write(message),
    writeReserved: stream.writeReserved?.bind(stream),
    get queuedBytes() {
      return stream.queuedBytes
    },
    onDrain: (callback) => stream.onDrain(callback),
    onMessage: (callback) => stream.onMessage(callback),
    onEnd: (callback) => stream.onEnd(callback),
    onClose: (callback) => stream.onClose(callback),
    pause: () => stream.pause(),
    resume: () => stream.resume(),
    end: () => stream.end(),
    fail: (error) => stream.fail(error),
    refused: (error) => stream.refused?.(error),
    confirmRead: stream.confirmRead,
    ...changes,
  }
}

/**
 * Opens a stream once `ready` resolves, or fails it with the RpcError of `ready`. It buffers the
 * first messages, which are few because the stream is paused.
 */
export function openLater<In, Out>(
  stream: ServerStream<In, Out>,
  ready: Promise<void>,
  open: (stream: ServerStream<In, Out>) => void,
): void {
  const kept: In[] = []
  let hasEnded = false
  let hasClosed = false
  stream.onMessage((message) => kept.push(message))
  stream.onEnd(() => {
    hasEnded = true
  })
  stream.onClose(() => {
    hasClosed = true
  })
  stream.pause()
  const begin = (): void => {
    if (hasClosed) return
    let take: (message: In) => void = () => {}
    let end: () => void = () => {}
    open(
      wrapStream(stream, {
        onMessage: (callback) => {
          take = callback
          stream.onMessage(callback)
        },
        onEnd: (callback) => {
          end = callback
          stream.onEnd(callback)
        },
      }),
    )
    for (const message of kept) take(message)
    if (hasEnded) end()
    stream.resume()
  }
  ready.then(begin, (error: RpcError) => stream.fail(error))
}

/**
 * The number of election timeouts without a leader after which streams end, and clients that can
 * fail over are rejected. An election normally takes less.
 */
export const LEADERLESS_TIMEOUTS_MAX = 3

export function noLeader(): RpcError {
  return new RpcError(Code.UNAVAILABLE, 'etcdserver: no leader')
}

interface LeaderView {
  leaderKnown(): boolean
  leaderlessMs?(): number
  readonly electionTimeoutMs: number
}

/**
 * Ends streams that require a leader if the member cannot order requests, so that their clients
 * fail over. A known leader is not enough:
 * 1. A PBFT replica loses its peers. It stays in its view, so it still knows the primary.
 * 2. The others commit a write, and the replica never receives it.
 * 3. The replica still responds to its client's heartbeats, so the watch would stay silent.
 */
export class LeaderStreams {
  readonly #view: LeaderView
  readonly #error: () => RpcError
  readonly #open = new Set<AnyStream>()
  #timer: NodeJS.Timeout | null = null
  #leaderless = 0

  constructor(view: LeaderView, error: () => RpcError) {
    this.#view = view
    this.#error = error
  }

  /** Ends this stream if the leader is lost. Returns a replacement for the stream's `onClose`. */
  watch(stream: AnyStream): Pick<AnyStream, 'onClose'> {
    this.#open.add(stream)
    this.#timer ??= setInterval(() => this.#look(), this.#view.electionTimeoutMs).unref()
    let closed: (error: RpcError | null) => void = () => {}
    stream.onClose((error) => {
      this.#open.delete(stream)
      this.#rest()
      closed(error)
    })
    return {
      onClose: (callback) => {
        closed = callback
      },
    }
  }

  #look(): void {
    const canOrder = this.#view.leaderKnown() && (this.#view.leaderlessMs?.() ?? 0) === 0
    this.#leaderless = canOrder ? 0 : this.#leaderless + 1
    if (this.#leaderless < LEADERLESS_TIMEOUTS_MAX) return
    for (const stream of [...this.#open]) stream.fail(this.#error())
    this.#open.clear()
    this.#rest()
  }

  #rest(): void {
    if (this.#open.size > 0 || this.#timer === null) return
    clearInterval(this.#timer)
    this.#timer = null
    this.#leaderless = 0
  }
}
