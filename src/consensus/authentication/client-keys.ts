/**
 * Verifies the signatures of client requests. A request is signed with a permitted client's key, or
 * with a key to which that client has delegated its session (warrants.ts).
 *
 * A replica that orders, forwards or waits for a request verifies the signature. A backup that
 * receives the request in a proposal may accept a MAC instead.
 */

import { EMPTY, equalBytes } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import { keepNewest } from '../../base/oldest.js'
import { principalOf, proofOf } from '../auth.js'
import type { Request } from '../contract.js'
import type { NodeId } from '../ids.js'
import { MAC_BYTES } from './macs.js'
import { isInManifest } from './manifest.js'
import type { SigningRealm } from './realm.js'
import type { ReplicaKeys } from './replica-keys.js'
import { RequestMacVerifier } from './request-macs.js'
import { requestDigest } from './sealed.js'
import type { Signatures } from './signatures.js'
import { KeyError, type NamedKey, type Signer, type Verifier } from './suite.js'
import { readWarrantProof, type Warrant, warrantBytes } from './warrants.js'

/** Size of each cache of verifiers: for anonymous clients, and for delegated keys. */
const ANONYMOUS_KEYS_MAX = 4_096
/** Maximum cached delegations (warrants) per client. A client uses one session at a time. */
const WARRANTS_OF_CLIENT_MAX = 4

export interface ClientKeysOptions extends SigningRealm {
  readonly replicas: readonly NamedKey[]
  /** Whether clients may use keys that are not on the list of permitted keys. */
  readonly allowAnonymousClients: boolean
  /** This replica's name and key. If set, MACs replace signature checks where possible. */
  readonly own?: { readonly name: NodeId; readonly signer: Signer }
}

interface VerifiedWarrant extends Warrant {
  readonly session: number
  readonly verifier: Verifier
}

export class ClientKeys {
  readonly #options: ClientKeysOptions
  readonly #signatures: Signatures
  readonly #clients = new Map<string, Verifier>()
  readonly #anonymous = new Map<string, Verifier | null>()
  readonly #delegates = new Map<string, Verifier | null>()
  /** Each client's verified delegations (warrants), newest last. */
  readonly #warrants = new WeakMap<Verifier, VerifiedWarrant[]>()
  readonly #macs: RequestMacVerifier | null
  readonly #replicas: ReplicaKeys
  /** The valid numbers of MACs per request: 0, or the replica count of an epoch up to `#epoch`. */
  readonly #macCounts: Set<number>
  #epoch = 0
  #macsTaken = 0

  constructor(options: ClientKeysOptions, signatures: Signatures, replicas: ReplicaKeys) {
    this.#options = options
    this.#replicas = replicas
    this.#macCounts = new Set([0, options.replicas.length])
    this.#signatures = signatures
    const { own } = options
    this.#macs =
      own === undefined
        ? null
        : new RequestMacVerifier(own.name, { ...options, signer: own.signer })
  }

  get macsTaken(): number {
    return this.#macsTaken
  }

  add(client: Verifier): void {
    this.#clients.set(latin1Decode(client.publicKey), client)
  }

  /** Returns the verifier for a client's public key, or null if the key is not permitted. */
  find(principal: Uint8Array): Verifier | null {
    const known = this.#clients.get(latin1Decode(principal))
    if (known !== undefined) return known
    if (!this.#options.allowAnonymousClients || principal.length === 0) return null
    return this.#verifierIn(this.#anonymous, principal)
  }

  /** Whether a permitted client has signed the request, directly or through a delegated key. */
  verifyRequest(request: Request): boolean {
    const { auth } = request
    if (auth === undefined) return false
    const client = this.find(principalOf(auth))
    if (client === null) return false
    const warranted = readWarrantProof(proofOf(auth))
    if (warranted !== null) {
      const delegate = this.#delegateOf(client, request.session, warranted.warrant)
      return delegate !== null && this.#isListed(delegate, request, warranted.place)
    }
    const proof = this.#readProof(auth)
    if (proof === null) return false
    const before = this.#signatures.verifications
    const good = this.#isListed(client, request, proof.place)
    // Count only real verifications towards deriving a MAC key: a replayed signature costs nothing.
    if (good && this.#signatures.verifications > before) this.#macs?.verified(client.publicKey)
    return good
  }

  /** Verifies a request in a proposal. The primary has verified its signature, or is faulty. */
  verifyProposed(request: Request): boolean {
    const { auth, manifest = EMPTY } = request
    if (this.#macs === null || auth === undefined) return this.verifyRequest(request)
    const principal = principalOf(auth)
    const digest = this.#digestOf(request)
    const proof = this.#readProof(auth)
    if (proof === null || proof.macs.length === 0 || this.find(principal) === null)
      return this.verifyRequest(request)
    // Check that the manifest lists this request, even if its signature is not verified, because
    // the manifest is stored and forwarded with the request.
    if (!isInManifest(manifest, { digest, place: proof.place })) return false
    if (this.#macs.keyOf(principal, digest, proof.macs) === null) return this.verifyRequest(request)
    this.#macsTaken++
    return true
  }

  /** Whether the request names a client that is not permitted here. */
  isStranger({ auth }: Request): boolean {
    return auth !== undefined && this.find(principalOf(auth)) === null
  }

  /**
   * Returns the key with which to MAC replies to this client. Null if the request has no valid MAC,
   * in which case the reply needs a signature.
   */
  replyKey(auth: Uint8Array, request: Uint8Array): Uint8Array | null {
    if (this.#macs === null) return null
    const macs = this.#readProof(auth)?.macs ?? EMPTY
    return this.#macs.keyOf(principalOf(auth), request, macs)
  }

  #isListed(by: Verifier, request: Request, place: number): boolean {
    const { manifest = EMPTY } = request
    return this.#signatures.verifyListed(by, manifest, { digest: this.#digestOf(request), place })
  }

  #digestOf(request: Request): Uint8Array {
    return requestDigest(this.#options, request)
  }

  /**
   * Parses a request's manifest position and MACs. There must be no MACs, or one per replica of
   * some known epoch, since the client may be behind. Every replica rejects any other length.
   */
  #readProof(auth: Uint8Array): { readonly place: number; readonly macs: Uint8Array } | null {
    const proof = proofOf(auth)
    const [place] = proof
    if (place === undefined) return null
    const macs = proof.subarray(1)
    if (this.#epoch !== this.#replicas.epoch) this.#followReplicas()
    return this.#macCounts.has(macs.length / MAC_BYTES) ? { place, macs } : null
  }

  #followReplicas(): void {
    const replicas = this.#replicas
    for (let epoch = this.#epoch; epoch <= replicas.epoch; epoch++)
      this.#macCounts.add(replicas.replicasIn(epoch).length)
    this.#epoch = replicas.epoch
    this.#macs?.follow(replicas.newest)
  }

  /**
   * Returns the key that may sign for the client in this session. Null if the delegation
   * (`warrant`) lacks the client's signature.
   */
  #delegateOf(client: Verifier, session: number, warrant: Warrant): Verifier | null {
    // Only the client's own key may open a session. A delegated key may not.
    if (session === 0) return null
    const known = this.#warrants.get(client) ?? []
    for (const one of known)
      if (one.session === session && isSame(one, warrant)) return one.verifier
    const { delegate, signature } = warrant
    const bytes = warrantBytes(this.#options, { session, delegate })
    // Verify first, or anyone could make this replica do the costly import of an arbitrary key.
    if (!this.#signatures.verify(client, bytes, signature)) return null
    const verifier = this.#verifierIn(this.#delegates, delegate)
    if (verifier === null) return null
    // Copy the signature, because a view would keep its whole message in memory.
    const kept = { delegate: verifier.publicKey, signature: new Uint8Array(signature) }
    known.push({ ...kept, session, verifier })
    if (known.length > WARRANTS_OF_CLIENT_MAX) known.shift()
    this.#warrants.set(client, known)
    return verifier
  }

  /**
   * Returns a cached verifier. Invalid keys are cached too, because importing a key costs more than
   * a signature check, and a faulty replica can name the same key in each request.
   */
  #verifierIn(keys: Map<string, Verifier | null>, publicKey: Uint8Array): Verifier | null {
    const key = latin1Decode(publicKey)
    const known = keys.get(key)
    if (known !== undefined) return known
    const verifier = this.#verifierOf(publicKey)
    keys.set(key, verifier)
    keepNewest(keys, ANONYMOUS_KEYS_MAX)
    return verifier
  }

  #verifierOf(publicKey: Uint8Array): Verifier | null {
    try {
      return this.#options.suite.verifier(publicKey)
    } catch (error) {
      if (error instanceof KeyError) return null
      throw error
    }
  }
}

function isSame(a: Warrant, b: Warrant): boolean {
  return equalBytes(a.signature, b.signature) && equalBytes(a.delegate, b.delegate)
}
