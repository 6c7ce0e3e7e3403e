/**
 * MACs in addition to a client's signature, one for each replica in the order of their names, with
 * keys that client and replica derive from each other's (Signer.agree). A backup with a valid MAC
 * need not verify the signature of a proposed request, which is most of the request's cost. MACs
 * prove nothing to others and decide nothing:
 * 1. A client sends a MAC that is valid for the primary only.
 * 2. If the primary proposed the request because of it, the backups would reject it and consider an
 *    honest primary faulty (Aardvark, 2009).
 *
 * So a replica that orders, forwards or waits for a request verifies the signature, and so does one
 * with an invalid MAC (docs/internals/decisions/0010-pbft-authentication.md).
 *
 * A reply is for its client only. So a replica that got a valid MAC answers with a MAC under the
 * same key instead of a signature. The hashed bytes tell requests and replies apart (decision 16).
 */
import { equalBytes } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import { keepNewest } from '../../base/oldest.js'
import type { NodeId } from '../ids.js'
import { inOrder, isMacAt, MAC_BYTES, type MacOptions, macKey } from './macs.js'
import type { NamedKey } from './suite.js'

/**
 * With more requests or replies under one signature, the signature costs each of them less than a
 * MAC.
 */
export const MACED_MAX = 8
const CONTEXT = 'quorate-request-mac-1'
/**
 * The first signatures of a client have no MACs, and a replica derives no key before it has
 * verified so many. Deriving a key costs as much as verifying them (1 to 2 ms). For fewer requests
 * it would not pay, and a client that always uses new keys could multiply the usual work. With this
 * limit it can only double it. Signatures are counted instead of requests, as one can be for
 * thousands.
 */
export const BARE_SIGNATURES = 16
/** Maximum number of derived keys kept for reuse. */
export const KEYS_MAX = 4_096
/**
 * Maximum number of clients whose signatures are counted before a key is derived. Each takes a
 * hundred bytes.
 */
export const COUNTED_MAX = 16_384

/** The client's side: creates the MACs for requests and verifies those of replies. */
export class RequestMacs {
  readonly #options: MacOptions
  #replicas: readonly NamedKey[]
  #bare: number
  /** Keys by replica, each derived with its first MAC. Null for one that allows no secret. */
  readonly #keys = new Map<NodeId, Uint8Array | null>()

  /** `bare`: number of first signatures without MACs. */
  constructor(options: MacOptions, bare: number = BARE_SIGNATURES) {
    this.#options = options
    this.#replicas = inOrder(options.replicas)
    this.#bare = bare
  }

  /**
   * Takes over the replicas of a later epoch. The next signatures have no MACs: a replica that has
   * not reached that epoch would reject their number.
   */
  follow(replicas: readonly NamedKey[]): void {
    for (const { name, publicKey } of this.#replicas) {
      const now = replicas.find((one) => one.name === name)
      if (now === undefined || !equalBytes(now.publicKey, publicKey)) this.#keys.delete(name)
    }
    this.#replicas = inOrder(replicas)
    this.#bare = BARE_SIGNATURES
  }

  /**
   * Whether the next signature, which is for so many requests, needs MACs. To be called once for
   * each.
   */
  areDue(requests: number): boolean {
    if (this.#bare === 0) return requests <= MACED_MAX
    this.#bare--
    return false
  }

  /** `request`: the request's digest. */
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
   * Whether this replica made the MAC for this client. `reply`: the digest of its reply. Derives no
   * key, since a replica only sends MACs to clients that have sent some.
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
 * The replica's side: verifies its own MAC. Two maps are kept in the order of their last use, so
 * that a client in use is not displaced easily: new keys displace each other's counts, and a
 * derived key is only displaced by one with as many verified signatures. A displaced client is
 * counted from zero, and verified by its signatures until then.
 */
export class OwnMacs {
  readonly #options: MacOptions
  readonly #name: NodeId
  #place = -1
  /** Number of verified signatures by the client's key, up to the necessary one. */
  readonly #counts = new Map<string, number>()
  /** By the client's key. */
  readonly #keys = new Map<string, Uint8Array | null>()

  /** `name`: this replica, which the signer's key belongs to. */
  constructor(name: NodeId, options: MacOptions) {
    this.#options = options
    this.#name = name
    this.follow(options.replicas)
  }

  /** A client that knows other replicas may have this one's MAC elsewhere. Its signature counts then. */
  follow(replicas: readonly NamedKey[]): void {
    this.#place = inOrder(replicas).findIndex((one) => one.name === this.#name)
  }

  /** Counts a valid signature of this client that had to be verified. */
  verified(client: Uint8Array): void {
    const id = latin1Decode(client)
    if (this.#keys.has(id)) return
    const count = Math.min((this.#counts.get(id) ?? 0) + 1, BARE_SIGNATURES)
    setNewest(this.#counts, id, count)
    keepNewest(this.#counts, COUNTED_MAX)
  }

  /**
   * Returns the key if this replica's MAC is valid, otherwise null, which says nothing about the
   * request. `client`: the public key of a permitted client.
   */
  keyOf(client: Uint8Array, request: Uint8Array, macs: Uint8Array): Uint8Array | null {
    if (macs.length === 0) return null
    const { suite } = this.#options
    const id = latin1Decode(client)
    const key = this.#keyWith(id, client)
    if (key === null || !isMacAt(macs, this.#place, { suite, key, bytes: request })) return null
    // The order matters only when keys are about to be dropped.
    if (this.#keys.size > KEYS_MAX / 2) setNewest(this.#keys, id, key)
    return key
  }

  #keyWith(id: string, client: Uint8Array): Uint8Array | null {
    const known = this.#keys.get(id)
    if (known !== undefined) return known
    if ((this.#counts.get(id) ?? 0) < BARE_SIGNATURES) return null
    this.#counts.delete(id)
    const to = this.#options.signer.publicKey
    const key = macKey(this.#options, { context: CONTEXT, from: client, to })
    this.#keys.set(id, key)
    keepNewest(this.#keys, KEYS_MAX)
    return key
  }
}

/** Moves an entry to the end. */
function setNewest<K, V>(map: Map<K, V>, key: K, value: V): void {
  map.delete(key)
  map.set(key, value)
}
