/** Caches the other members' status, and polls it at a limited rate while a dashboard is open. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { StatusResponse } from '../../gen/quorate/v1/quorate.js'
import { quorate } from '../../rpc/services.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { Channel } from '../../rpc/types.js'

/** The minimum interval between polls of the members, however many dashboards are open. */
const ASK_EVERY_MS = 400
const ANSWER_MS_MAX = 1_500
/** The longest that a dashboard request waits for fresh status reports. */
const WAIT_MS_MAX = 150
/** Connections to the members are closed after this time without a dashboard request. */
const IDLE_MS_MAX = 10_000

export interface PeerEndpoint {
  readonly id: string
  readonly endpoint: string
}

export interface PeerReport {
  readonly status: StatusResponse | null
  readonly ageMs: number
  readonly problem: string
  readonly isLate: boolean
}

interface Peer {
  readonly endpoint: string
  readonly channel: Channel
  status: StatusResponse | null
  heardAt: number
  problem: string
  isLate: boolean
  asking: Promise<void> | null
}

export interface PeerReportsParts {
  connect(endpoint: string): Channel
  /** Returns the monotonic time in ms. */
  now(): number
}

const NOTHING: PeerReport = { status: null, ageMs: 0, problem: '', isLate: false }

export class PeerReports {
  readonly #parts: PeerReportsParts
  readonly #peers = new Map<string, Peer>()
  #askedAt = Number.NEGATIVE_INFINITY
  #answers: Promise<unknown> = Promise.resolve()
  #idle: NodeJS.Timeout | null = null

  constructor(parts: PeerReportsParts) {
    this.#parts = parts
  }

  /**
   * Polls the members, and resolves when all have reported or after a short time. `metadata` has
   * the token of a user that may request the status.
   */
  async refresh(
    members: readonly PeerEndpoint[],
    metadata: Readonly<Record<string, string>>,
  ): Promise<void> {
    this.#closeLater()
    const now = this.#parts.now()
    if (now - this.#askedAt >= ASK_EVERY_MS) {
      this.#askedAt = now
      this.#follow(members)
      this.#answers = Promise.all(
        [...this.#peers.values()].map((peer) => this.#ask(peer, metadata)),
      )
    }
    await Promise.race([this.#answers, sleep(WAIT_MS_MAX)])
  }

  /** Makes the next dashboard request poll the members again. Call it after changing a member. */
  expire(): void {
    this.#askedAt = Number.NEGATIVE_INFINITY
  }

  of(id: string): PeerReport {
    const peer = this.#peers.get(id)
    if (peer === undefined) return NOTHING
    const { status, heardAt, problem, isLate } = peer
    const ageMs = status === null ? 0 : Math.round(this.#parts.now() - heardAt)
    return { status, ageMs, problem, isLate }
  }

  close(): void {
    if (this.#idle !== null) clearTimeout(this.#idle)
    this.#idle = null
    for (const { channel } of this.#peers.values()) channel.close()
    this.#peers.clear()
    this.#askedAt = Number.NEGATIVE_INFINITY
  }

  #follow(members: readonly PeerEndpoint[]): void {
    const endpoints = new Map(members.map(({ id, endpoint }) => [id, endpoint]))
    for (const [id, { endpoint, channel }] of this.#peers) {
      if (endpoints.get(id) === endpoint) continue
      channel.close()
      this.#peers.delete(id)
    }
    for (const [id, endpoint] of endpoints) {
      if (endpoint === '' || this.#peers.has(id)) continue
      const channel = this.#parts.connect(endpoint)
      this.#peers.set(id, {
        ...{
          endpoint,
          channel,
          status: null,
          heardAt: 0,
          problem: '',
          isLate: false,
          asking: null,
        },
      })
    }
  }

  /** Requests a member's status, unless a request to it is already in flight. */
  #ask(peer: Peer, metadata: Readonly<Record<string, string>>): Promise<void> {
    peer.asking ??= peer.channel
      .unary(quorate.status, {}, { timeoutMs: ANSWER_MS_MAX, metadata })
      .then(
        (status) => {
          peer.status = status
          peer.heardAt = this.#parts.now()
          peer.problem = ''
          peer.isLate = false
        },
        (error: Error) => {
          peer.problem = error.message
          peer.isLate = error instanceof RpcError && error.code === Code.DEADLINE_EXCEEDED
        },
      )
      .finally(() => {
        peer.asking = null
      })
    return peer.asking
  }

  #closeLater(): void {
    if (this.#idle !== null) {
      this.#idle.refresh()
      return
    }
    this.#idle = setTimeout(() => this.close(), IDLE_MS_MAX).unref()
  }
}
