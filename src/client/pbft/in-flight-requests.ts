/**
 * Tracks the requests that wait for f+1 replies: which replicas each was sent to, and which replies
 * have arrived. Each is signed once, with the others of its event loop turn (signing.ts).
 */

import { requestDigest, type Voice } from '../../consensus/authentication/sealed.js'
import { numberOf, type PbftClientState } from '../../consensus/client/pbft-state.js'
import { PROBE_BYTES_MAX } from '../../consensus/client/retry.js'
import type { Request } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type { ConnectedCluster } from './connect-cluster.js'
import type { ReplicaLink } from './link.js'
import type { Signing, SigningClient } from './signing.js'

/**
 * A replica responds to each copy within its request timeout, but drops replies if the client reads
 * too slowly. So a copy without a response counts as lost after this time.
 */
const OUTSTANDING_MS_MAX = 15_000

type Numbered = Pick<Request, 'session' | 'seq'>

/** `to` is null for all replicas. */
interface Send {
  readonly to: NodeId | null
  readonly request: Request
  readonly unordered?: true
}

export interface InFlightRequest {
  readonly digest: Uint8Array
  readonly signed: Request
  /** Number of copies that were or may have been sent, by link. */
  readonly copies: Map<ReplicaLink, number>
  /** The last copy on each link, until the replica responds. Null for a small request. */
  readonly outstanding: Map<
    ReplicaLink,
    { readonly generation: number; readonly sentAt: number }
  > | null
  /** The replies so far. */
  readonly answers: { readonly link: ReplicaLink; readonly answer: Uint8Array }[]
  /** Endpoints that reject it as invalid, why, and how many of its copies. */
  readonly invalid: Map<string, { readonly reason: string; readonly copies: number }>
}

export class InFlightRequests implements SigningClient {
  readonly voice: Voice
  readonly #signing: Signing
  readonly #links: readonly ReplicaLink[]
  readonly #core: PbftClientState
  readonly #byNumber = new Map<string, InFlightRequest>()
  #toSend: Send[] = []
  /** What is being signed now. */
  #beingSigned: Send[] = []
  /** The last request that was signed, if no other was in flight then. */
  #lone: InFlightRequest | null = null
  #closed = false

  constructor(
    { voice, links, core }: Pick<ConnectedCluster, 'voice' | 'links' | 'core'>,
    signing: Signing,
  ) {
    this.voice = voice
    this.#signing = signing
    this.#links = links
    this.#core = core
  }

  of(numbered: Numbered): InFlightRequest | undefined {
    return this.#byNumber.get(numberOf(numbered))
  }

  /** Returns a new array, since handling one request may remove others. */
  all(): InFlightRequest[] {
    return [...this.#byNumber.values()]
  }

  send(one: Send): void {
    if (this.#toSend.push(one) > 1) return
    // Skip batching only after a reply. A loop of requests that fail at once would starve I/O.
    const isAlone = this.#byNumber.size === 0 && (this.#lone?.answers.length ?? 0) > 0
    this.#lone = null
    this.#signing.ask(this, isAlone)
  }

  forget(numbered: Numbered): void {
    const entry = this.of(numbered)
    if (entry === undefined) return
    this.#byNumber.delete(numberOf(numbered))
    for (const link of entry.copies.keys()) link.forget(entry.signed)
  }

  /** Sends nothing from now on. */
  close(): void {
    this.#closed = true
  }

  unsigned(): Request[] {
    // Removed from the queue first, so that a failure does not affect later requests.
    this.#beingSigned = this.#toSend
    this.#toSend = []
    if (this.#closed) return []
    const requests = new Set(this.#beingSigned.map(({ request }) => request))
    return [...requests].filter(
      (request) => this.of(request) === undefined && this.#isOpen(request),
    )
  }

  signed(requests: readonly Request[]): void {
    for (const signed of requests) {
      const digest = requestDigest(this.voice, signed)
      const outstanding = signed.command.length > PROBE_BYTES_MAX ? new Map() : null
      const entry = {
        digest,
        signed,
        outstanding,
        copies: new Map(),
        answers: [],
        invalid: new Map(),
      }
      this.#byNumber.set(numberOf(signed), entry)
      this.#lone = this.#byNumber.size === 1 ? entry : null
    }
    this.#send()
  }

  #send(): void {
    const sends = this.#beingSigned
    this.#beingSigned = []
    if (this.#closed) return
    for (const { to, request, unordered } of sends) {
      const entry = this.of(request)
      if (entry === undefined) continue
      for (const link of this.#links) link.claim(request.session)
      const deadline =
        request.session === 0 ? undefined : this.#core.byNumber.get(numberOf(request))?.deadline
      // Copied fields come last, or Node 20 gives each copy a hidden class of its own.
      const outgoing =
        unordered === true ? { unordered, ...entry.signed } : { deadline, ...entry.signed }
      const named =
        to === null ? [] : this.#links.filter((link) => link.name === to && !link.isSilent)
      for (const link of named.length > 0 ? named : this.#links) {
        if (to === null && this.#isOutstanding(entry, link)) continue
        if (unordered !== true)
          entry.outstanding?.set(link, { generation: link.generation, sentAt: this.#core.now })
        entry.copies.set(link, (entry.copies.get(link) ?? 0) + 1)
        link.send(outgoing)
      }
    }
    for (const link of this.#links) link.flush()
  }

  /** Whether the last copy is still pending. Streams are reliable, so a resend would only queue. */
  #isOutstanding({ outstanding }: InFlightRequest, link: ReplicaLink): boolean {
    const copy = outstanding?.get(link)
    if (copy === undefined || copy.generation !== link.generation) return false
    return this.#core.now - copy.sentAt < OUTSTANDING_MS_MAX
  }

  /** Whether the request's operation is still pending. */
  #isOpen(request: Request): boolean {
    return this.#core.byNumber.has(numberOf(request))
  }
}
