/**
 * Batches the keep-alives of all of a node's streams. All waiting keep-alives become one command
 * as soon as one of them is due (keep-alive-delays.ts), unless too many commands are in flight. A
 * response follows the commit, so a delay never shortens the time that it promises.
 */

import type {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
} from '../../../gen/etcd/api/etcdserverpb/rpc.js'
import { LeaseKeepAlives, LeaseKeepAlivesResponse } from '../../../gen/quorate/kv/v1/kv.js'
import { CommandTag, encodeCommand } from '../../../machine/kv/commands.js'
import { KEEP_ALIVES_MAX } from '../../../machine/kv/validate.js'
import { Code, RpcError } from '../../../rpc/status.js'
import type { ServerStream } from '../../../rpc/types.js'
import type { EtcdBackend } from '../backend.js'
import { answerOf } from '../commands.js'
import type { Headers } from '../header.js'
import { DELAY_MS, KeepAliveDelays, type KeepAliveSource } from './keep-alive-delays.js'

export type KeepAliveOutcome =
  /** `ttl`: seconds from now on; 0 if the lease does not exist. */
  { readonly ttl: number; readonly revision: number } | RpcError

const INFLIGHT_MAX = 4
/** Maximum number of waiting keep-alives. More are rejected. */
const WAITING_MAX = 200_000

interface PendingKeepAlive {
  readonly id: string
  readonly source: KeepAliveSource
  readonly done: (outcome: KeepAliveOutcome) => void
}

export class KeepAlives {
  readonly #backend: EtcdBackend
  readonly #delays: KeepAliveDelays
  #waiting: PendingKeepAlive[] = []
  /** Set while the waiting keep-alives are delayed. */
  #timer: NodeJS.Timeout | null = null
  #isScheduled = false
  #inflight = 0

  constructor(backend: EtcdBackend, leaseLeftMs: (id: string) => number) {
    this.#backend = backend
    this.#delays = new KeepAliveDelays(leaseLeftMs)
  }

  /** Queues a keep-alive for the lease. Calls `done` once, asynchronously. */
  ask(id: string, source: KeepAliveSource, done: (outcome: KeepAliveOutcome) => void): void {
    if (this.#waiting.length >= WAITING_MAX) {
      const error = new RpcError(Code.RESOURCE_EXHAUSTED, 'etcdserver: too many requests')
      setImmediate(() => done(error))
      return
    }
    this.#waiting.push({ id, source, done })
    if (!this.#delays.mayWait(id, source, performance.now())) this.#endDelay()
    else if (this.#waiting.length === 1) this.#timer = setTimeout(() => this.#endDelay(), DELAY_MS)
  }

  #endDelay(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled || this.#timer !== null) return
    if (this.#inflight >= INFLIGHT_MAX || this.#waiting.length === 0) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      const batch = this.#waiting.slice(0, KEEP_ALIVES_MAX)
      this.#waiting = this.#waiting.slice(KEEP_ALIVES_MAX)
      this.#inflight++
      void this.#order(batch).finally(() => {
        this.#inflight--
        this.#schedule()
      })
      this.#schedule()
    })
  }

  async #order(batch: readonly PendingKeepAlive[]): Promise<void> {
    const ids = batch.map(({ id }) => id)
    const message = LeaseKeepAlives.encode({ ids }).finish()
    const command = encodeCommand(CommandTag.LEASE_KEEP_ALIVE, message)
    const sentAt = performance.now()
    try {
      const outcome = await this.#backend.submit(command, this.#backend.commandTimeoutMs)
      const { header, ttls } = LeaseKeepAlivesResponse.decode(answerOf(outcome))
      const revision = header?.revision ?? 0
      const now = performance.now()
      for (const [i, { source, done }] of batch.entries()) {
        this.#delays.responded(source, sentAt, now)
        done({ ttl: ttls[i] ?? 0, revision })
      }
    } catch (error) {
      if (!(error instanceof RpcError)) throw error
      for (const { done } of batch) done(error)
    }
  }
}

/** The maximum pending keep-alives per stream. At this number the stream is paused. */
const UNANSWERED_MAX = 1_024
const UNANSWERED_LOW = 512

/**
 * Serves one keep-alive stream. `admit` rejects with RpcError if the client may not renew a lease,
 * and returns null if no check is needed. A missing lease gets TTL 0. If a keep-alive cannot be
 * committed, the stream fails, and the client opens another.
 */
export function serveKeepAlives(
  stream: ServerStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>,
  keepAlives: KeepAlives,
  headers: Headers,
  {
    peer,
    admit,
  }: { readonly peer: string; readonly admit: (id: string) => Promise<unknown> | null },
): void {
  const source: KeepAliveSource = { peer, respondedAt: null }
  let unanswered = 0
  let isOpen = true
  let hasEnded = false
  const endOnceAnswered = () => {
    if (hasEnded && unanswered === 0 && isOpen) stream.end()
  }
  stream.onMessage(({ ID }) => {
    if (++unanswered === UNANSWERED_MAX) stream.pause()
    const done = (outcome: KeepAliveOutcome): void => {
      if (--unanswered === UNANSWERED_LOW) stream.resume()
      if (!isOpen) return
      if (outcome instanceof RpcError) {
        isOpen = false
        stream.fail(outcome)
        return
      }
      stream.write({ header: headers.of(outcome.revision), ID, TTL: outcome.ttl })
      endOnceAnswered()
    }
    const admitted = admit(ID)
    if (admitted === null) keepAlives.ask(ID, source, done)
    else admitted.then(() => keepAlives.ask(ID, source, done), done)
  })
  stream.onEnd(() => {
    hasEnded = true
    endOnceAnswered()
  })
  stream.onClose(() => {
    isOpen = false
  })
}
