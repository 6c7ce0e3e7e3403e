/**
 * Tracks the requests that wait for f+1 replies: which replicas each was sent to, and which replies
 * have arrived. Each is signed once, with the others of its event loop turn (signing.ts).
 */

import { requestDigest, type SigningIdentity } from '../../consensus/authentication/sealed.js'
import { operationKey, type PbftClientState } from '../../consensus/client/pbft-state.js'
import type { Request } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type { ConnectedCluster } from './connect-cluster.js'
import type { ReplicaLink } from './link.js'
import type { SigningBatcher, SigningClient } from './signing.js'

/**
 * A sent request without a response counts as lost after this time. A replica responds to each copy
 * within its request timeout, but drops replies if the client reads too slowly.
 */
const OUTSTANDING_MS_MAX = 15_000

type Numbered = Pick<Request, 'session' | 'seq'>

/** A request to send. `to` is null for a broadcast to all replicas. */
interface Send {
  readonly to: NodeId | null
  readonly request: Request
  readonly unordered?: true
}

export interface InFlightRequest {
  readonly digest: Uint8Array
  readonly signed: Request
  /** By link: how many times the request was or may have been sent. */
  readonly copies: Map<ReplicaLink, number>
  /** By link: when the request was last sent, until the replica responds. */
  readonly outstanding: Map<ReplicaLink, { readonly generation: number; readonly sentAt: number }>
  readonly answers: { readonly link: ReplicaLink; readonly answer: Uint8Array }[]
  /** By endpoint: why it rejected the request as invalid, and how many times. */
  readonly invalid: Map<string, { readonly reason: string; readonly copies: number }>
}

export class InFlightRequests implements SigningClient {
  readonly voice: SigningIdentity
  readonly #signing: SigningBatcher
  readonly #links: readonly ReplicaLink[]
  readonly #core: PbftClientState
  readonly #byNumber = new Map<string, InFlightRequest>()
  #toSend: Send[] = []
  /** The requests that are being signed now, and are sent next. */
  #beingSigned: Send[] = []
  /** The last request that was signed, if no other was in flight then. */
  #lone: InFlightRequest | null = null
  #closed = false

  constructor(
    { voice, links, core }: Pick<ConnectedCluster, 'voice' | 'links' | 'core'>,
    signing: SigningBatcher,
  ) {
    this.voice = voice
    this.#signing = signing
    this.#links = links
    this.#core = core
  }

  of(numbered: Numbered): InFlightRequest | undefined {
    return this.#byNumber.get(operationKey(numbered))
  }

  /** Returns a new array, since handling one request may remove others. */
  all(): InFlightRequest[] {
    return [...this.#byNumber.values()]
  }

  send(one: Send): void {
    if (this.#toSend.push(one) > 1) return
    // Sign without waiting for a batch only if the previous lone request got a reply. Otherwise a
    // loop of requests that fail at once would starve I/O.
    const isAlone = this.#byNumber.size === 0 && (this.#lone?.answers.length ?? 0) > 0
    this.#lone = null
    this.#signing.ask(this, isAlone)
  }

  forget(numbered: Numbered): void {
    const entry = this.of(numbered)
    if (entry === undefined) return
    this.#byNumber.delete(operationKey(numbered))
    for (const link of entry.copies.keys()) link.forget(entry.signed)
  }

  close(): void {
    this.#closed = true
  }

  unsigned(): Request[] {
    // Empty the queue first, so that a failure to sign does not affect later requests.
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
      const entry = {
        digest,
        signed,
        outstanding: new Map(),
        copies: new Map(),
        answers: [],
        invalid: new Map(),
      }
      this.#byNumber.set(operationKey(signed), entry)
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
        request.session === 0 ? undefined : this.#core.byNumber.get(operationKey(request))?.deadline
      // The spread comes last, or Node 20 gives each of these objects its own hidden class.
      const outgoing =
        unordered === true ? { unordered, ...entry.signed } : { deadline, ...entry.signed }
      const named =
        to === null ? [] : this.#links.filter((link) => link.name === to && !link.isSilent)
      for (const link of named.length > 0 ? named : this.#links) {
        if (to === null && this.#isOutstanding(entry, link)) continue
        if (unordered !== true)
          entry.outstanding.set(link, { generation: link.generation, sentAt: this.#core.now })
        entry.copies.set(link, (entry.copies.get(link) ?? 0) + 1)
        link.send(outgoing)
      }
    }
    for (const link of this.#links) link.flush()
  }

  /**
   * Whether the request was sent on this link and still awaits its response. Streams are reliable,
   * so sending it again would only lengthen the queue. Even small copies would then keep an
   * overloaded replica busy long after their callers have given up.
   */
  #isOutstanding({ outstanding }: InFlightRequest, link: ReplicaLink): boolean {
    const copy = outstanding.get(link)
    if (copy === undefined || copy.generation !== link.generation) return false
    return this.#core.now - copy.sentAt < OUTSTANDING_MS_MAX
  }

  #isOpen(request: Request): boolean {
    return this.#core.byNumber.has(operationKey(request))
  }
}
