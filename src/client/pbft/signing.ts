/**
 * Signs all requests of one event loop turn together. If enough clients that share connections have
 * requests at once, each delegates its session to a process-wide key with a warrant
 * (consensus/authentication/warrants.ts). A replica then verifies one signature instead of one per
 * client. All other clients sign for themselves.
 */
import { randomBytes } from 'node:crypto'
import {
  type DelegatedRequest,
  type SigningIdentity,
  signAsDelegate,
  signRequests,
  signWarrant,
} from '../../consensus/authentication/sealed.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import type { Warrant } from '../../consensus/authentication/warrants.js'
import type { Request } from '../../consensus/contract.js'
import { nodeSuite } from '../../crypto/node.js'

/**
 * The minimum number of clients for signing with the process-wide key. With fewer, individual
 * signatures are cheaper. Every replica verifies the shared key's signature, but only the primary
 * verifies a client's own, as the others check its MACs.
 */
const WARRANTED_CLIENTS_MIN = 5

export interface SigningClient {
  readonly voice: SigningIdentity
  /** Returns the requests to sign. Called once per turn. */
  unsigned(): readonly Request[]
  /** Receives the same requests with their signatures, in any order. */
  signed(requests: readonly Request[]): void
}

export class SigningBatcher {
  readonly #program: ProcessSigner | null
  #askers: SigningClient[] = []

  /** Without a process-wide signer, each client signs its own requests. */
  constructor(program: ProcessSigner | null = null) {
    this.#program = program
  }

  /**
   * Signs the client's requests at the end of this event loop turn. Call it once per turn. With
   * `isAlone` no more requests are expected, so signing does not wait for other I/O.
   */
  ask(asker: SigningClient, isAlone = false): void {
    if (this.#askers.push(asker) > 1) return
    if (isAlone && this.#program === null) process.nextTick(() => this.#sign())
    else setImmediate(() => this.#sign())
  }

  #sign(): void {
    const askers = this.#askers
    this.#askers = []
    const errors = new ErrorCollector()
    if (this.#program !== null && askers.length >= WARRANTED_CLIENTS_MIN)
      this.#program.sign(askers, errors)
    else for (const one of askers) errors.of(() => signAlone(one, one.unsigned()))
    errors.end()
  }
}

/** Runs work for several clients and defers errors, so that one failure affects no other client. */
class ErrorCollector {
  #failed = false
  #why: unknown

  of<T>(work: () => T): T | null {
    try {
      return work()
    } catch (error) {
      this.#why = error
      this.#failed = true
      return null
    }
  }

  end(): void {
    if (this.#failed) throw this.#why
  }
}

function signAlone(asker: SigningClient, requests: readonly Request[]): void {
  asker.signed(signRequests(asker.voice, requests))
}

interface UnsignedRequests {
  readonly asker: SigningClient
  readonly requests: readonly Request[]
  /** The requests that belong to a session. The client must sign a request to open one itself. */
  readonly inSession: readonly Request[]
}

/** The process-wide signing key. It is generated on first use and never stored. */
export class ProcessSigner {
  #signer: Signer | null = null
  /**
   * Each client's newest warrant, which delegates its session to this key. Warrants are reused,
   * because the replicas must verify the client's signature on each new one.
   */
  readonly #warrants = new WeakMap<
    SigningClient,
    { readonly session: number; readonly warrant: Warrant }
  >()

  /**
   * Signs the requests of all clients with the process-wide key, if enough of them have requests in
   * a session. Otherwise each client signs its own.
   */
  sign(askers: readonly SigningClient[], errors: ErrorCollector): void {
    const asked = askers.flatMap((asker): UnsignedRequests[] => {
      const requests = errors.of(() => asker.unsigned())
      if (requests === null) return []
      return [{ asker, requests, inSession: requests.filter(({ session }) => session !== 0) }]
    })
    if (asked.filter(({ inSession }) => inSession.length > 0).length < WARRANTED_CLIENTS_MIN) {
      for (const { asker, requests } of asked) errors.of(() => signAlone(asker, requests))
      return
    }
    this.#signer ??= nodeSuite.signer(new Uint8Array(randomBytes(32)))
    const signer = this.#signer
    const together: DelegatedRequest[] = []
    const shares = asked.flatMap(({ asker, requests, inSession }) => {
      const from = together.length
      const signed = errors.of(() => {
        const { voice } = asker
        const warranted = inSession.map((request) => ({
          voice,
          request,
          warrant: this.#warrantOf(asker, request.session, signer),
        }))
        const openings = requests.filter(({ session }) => session === 0)
        const own = signRequests(voice, openings)
        together.push(...warranted)
        return own
      })
      return signed === null ? [] : [{ asker, signed, from, to: together.length }]
    })
    const sealed = signAsDelegate({ suite: nodeSuite, signer }, together)
    for (const { asker, signed, from, to } of shares)
      errors.of(() => asker.signed([...signed, ...sealed.slice(from, to)]))
  }

  #warrantOf(asker: SigningClient, session: number, signer: Signer): Warrant {
    const known = this.#warrants.get(asker)
    if (known?.session === session) return known.warrant
    const warrant = signWarrant(asker.voice, session, signer.publicKey)
    this.#warrants.set(asker, { session, warrant })
    return warrant
  }
}
