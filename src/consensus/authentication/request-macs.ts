/**
 * MACs that accompany a client's signature, one per replica in name order, with keys derived by key
 * agreement (Signer.agree). A backup with a valid MAC need not verify the signature of a proposed
 * request, which is most of the request's cost. MACs prove nothing to third parties, so ordering
 * must not depend on them. Otherwise:
 * 1. A client sends a MAC that is valid for the primary only.
 * 2. If the primary proposed the request on that basis, the backups would reject it and suspect a
 *    correct primary (Aardvark, 2009).
 *
 * So a replica that orders, forwards or waits for a request verifies the signature, and so does a
 * replica whose MAC is invalid (docs/internals/decisions/0010-pbft-authentication.md).
 *
 * Only the requesting client needs to verify a reply. So a replica that got a valid MAC replies
 * with a MAC under the same key instead of a signature. Requests and replies hash different
 * prefixes (decision 16).
 */
import { equalBytes } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import { keepNewest } from '../../base/oldest.js'
import type { NodeId } from '../ids.js'
import { inMacOrder, isMacAt, MAC_BYTES, type MacOptions, macKey } from './macs.js'
import type { NamedKey } from './suite.js'

/** If more requests or replies than this share a signature, it is cheaper than a MAC for each. */
export const MAC_REQUESTS_MAX = 8
const CONTEXT = 'quorate-request-mac-1'
/**
 * A client's first signatures, up to this number, have no MACs, and a replica derives the client's
 * MAC key only after verifying that many. Deriving a key costs as much as those verifications (1 to
 * 2 ms), so it would not pay earlier. The limit also means that a client that keeps changing keys
 * can at most double the work. It counts signatures, not requests, because one signature can cover
 * many requests.
 */
export const SIGNATURES_BEFORE_MACS = 16
/** Maximum number of derived keys kept for reuse. */
export const KEYS_MAX = 4_096
/** Maximum number of clients without a MAC key whose signatures are counted, at 100 bytes each. */
export const COUNTED_CLIENTS_MAX = 16_384

/** The client's side: creates the MACs for requests and verifies those of replies. */
export class RequestMacs {
  readonly #options: MacOptions
  #replicas: readonly NamedKey[]
  #bare: number
  /** MAC keys by replica, derived at first use. Null if no shared secret can be derived. */
  readonly #keys = new Map<NodeId, Uint8Array | null>()

  /** `bare`: the number of initial signatures that are sent without MACs. */
  constructor(options: MacOptions, bare: number = SIGNATURES_BEFORE_MACS) {
    this.#options = options
    this.#replicas = inMacOrder(options.replicas)
    this.#bare = bare
  }

  /**
   * Switches to the replicas of a later epoch. The next signatures have no MACs, because a replica
   * that has not reached that epoch would reject a MAC vector of the new length.
   */
  follow(replicas: readonly NamedKey[]): void {
    for (const { name, publicKey } of this.#replicas) {
      const now = replicas.find((one) => one.name === name)
      if (now === undefined || !equalBytes(now.publicKey, publicKey)) this.#keys.delete(name)
    }
    this.#replicas = inMacOrder(replicas)
    this.#bare = SIGNATURES_BEFORE_MACS
  }

  /** Whether a signature over `requests` requests needs MACs. Call once per signature. */
  areDue(requests: number): boolean {
    if (this.#bare === 0) return requests <= MAC_REQUESTS_MAX
    this.#bare--
    return false
  }

  /** Returns the MAC vector for the request with this digest. */
  of(request: Uint8Array): Uint8Array {
    const macs = new Uint8Array(this.#replicas.length * MAC_BYTES)
    this.#replicas.forEach((replica, place) => {
      const key = this.#keyWith(replica)
      if (key === null) return
      const mac = this.#options.suite.mac(key, request)
      for (let i = 0; i < MAC_BYTES; i++) macs[place * MAC_BYTES + i] = mac[i] ?? 0
    })
    return macs
  }

  /**
   * Whether `replica` made this MAC over the reply digest `reply`. Derives no key, since a replica
   * only sends MACs to clients that have sent some.
   */
  isGood(mac: Uint8Array, replica: NodeId, reply: Uint8Array): boolean {
    const key = this.#keys.get(replica)
    if (key == null) return false
    return isMacAt(mac, 0, { suite: this.#options.suite, key, bytes: reply })
  }

  #keyWith({ name, publicKey: to }: NamedKey): Uint8Array | null {
    const known = this.#keys.get(name)
    if (known !== undefined) return known
    const from = this.#options.signer.publicKey
    const key = macKey(this.#options, { context: CONTEXT, from, to })
    this.#keys.set(name, key)
    return key
  }
}

/**
 * The replica's side: verifies its own MAC. Signature counts and derived keys are in separate LRU
 * maps, so that an active client is hard to evict. New clients evict only each other's counts, and
 * a derived key is evicted only by another derived key. An evicted client is counted from zero, and
 * verified by its signatures meanwhile.
 */
export class RequestMacVerifier {
  readonly #options: MacOptions
  readonly #name: NodeId
  #place = -1
  /** Verified signatures per client public key, up to SIGNATURES_BEFORE_MACS. */
  readonly #counts = new Map<string, number>()
  /** Derived MAC keys by client public key. */
  readonly #keys = new Map<string, Uint8Array | null>()

  /** `name` is this replica's name. `options.signer` must hold its key. */
  constructor(name: NodeId, options: MacOptions) {
    this.#options = options
    this.#name = name
    this.follow(options.replicas)
  }

  /**
   * Updates this replica's index in MAC vectors. A client with an outdated replica list may use
   * another index, and is then verified by its signature.
   */
  follow(replicas: readonly NamedKey[]): void {
    this.#place = inMacOrder(replicas).findIndex((one) => one.name === this.#name)
  }

  /** Counts one verified signature of this client towards deriving its MAC key. */
  verified(client: Uint8Array): void {
    const id = latin1Decode(client)
    if (this.#keys.has(id)) return
    const count = Math.min((this.#counts.get(id) ?? 0) + 1, SIGNATURES_BEFORE_MACS)
    setNewest(this.#counts, id, count)
    keepNewest(this.#counts, COUNTED_CLIENTS_MAX)
  }

  /**
   * Returns the client's MAC key if this replica's MAC is valid. After null, the request's
   * signature may still be valid. `client` must be the public key of a permitted client.
   */
  keyOf(client: Uint8Array, request: Uint8Array, macs: Uint8Array): Uint8Array | null {
    if (macs.length === 0) return null
    const { suite } = this.#options
    const id = latin1Decode(client)
    const key = this.#keyWith(id, client)
    if (key === null || !isMacAt(macs, this.#place, { suite, key, bytes: request })) return null
    // Update the LRU order only once the cache is half full, since nothing is evicted before.
    if (this.#keys.size > KEYS_MAX / 2) setNewest(this.#keys, id, key)
    return key
  }

  #keyWith(id: string, client: Uint8Array): Uint8Array | null {
    const known = this.#keys.get(id)
    if (known !== undefined) return known
    if ((this.#counts.get(id) ?? 0) < SIGNATURES_BEFORE_MACS) return null
    this.#counts.delete(id)
    const to = this.#options.signer.publicKey
    const key = macKey(this.#options, { context: CONTEXT, from: client, to })
    this.#keys.set(id, key)
    keepNewest(this.#keys, KEYS_MAX)
    return key
  }
}

/** Moves an entry to the end of the map, as the most recently used. */
function setNewest<K, V>(map: Map<K, V>, key: K, value: V): void {
  map.delete(key)
  map.set(key, value)
}
