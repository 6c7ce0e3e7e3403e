/**
 * Admits calls that a client has signed for this PBFT replica, each only once. They bypass
 * consensus, because operators need them most when there is no quorum. So permissions are checked
 * against local state.
 */
import { createHmac, randomBytes } from 'node:crypto'
import { AUTH_ERRORS } from '../machine/auth/errors.js'
import type { KvMachine } from '../machine/kv/kv-machine.js'
import { bytesToSign, CHALLENGE } from '../rpc/signed-call.js'
import { Code, RpcError } from '../rpc/status.js'
import { authError, notServing } from './etcd/errors.js'

/** How long a challenge is valid. This rejects calls that were delayed in transit. */
export const CHALLENGE_MS = 30_000
/** The size of the replay cache. When it is full, clear it and invalidate all challenges. */
export const NONCES_MAX = 4_096
const HEADER = /^(([0-9]{1,15})\.[0-9a-f]{64}) ([0-9a-f]{32}) ([0-9a-f]{64}) ([0-9a-f]{128})$/

export interface CallKeys {
  readonly clusterId: string
  readonly replica: string
  /** Verifies a client's signature. Also false if the cluster file does not list the key. */
  verify(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean
}

interface KnownUsers extends Pick<KvMachine['auth'], 'user' | 'actsAs'> {
  /** Returns why this replica's users may be older than before its restart, or null. */
  catchingUp(): string | null
}

export class CallVerifier {
  readonly #keys: CallKeys
  readonly #auth: KnownUsers
  readonly #now: () => number
  readonly #nonces = new Set<string>()
  /**
   * The HMAC key of challenges. Never stored: a restart loses the nonces, so it must void
   * challenges.
   */
  #secret: Uint8Array | null = null

  /** `now` returns the monotonic time in ms. */
  constructor(keys: CallKeys, auth: KnownUsers, now: () => number) {
    this.#keys = keys
    this.#auth = auth
    this.#now = now
  }

  /**
   * Verifies a signed call and its user. `needs` is 'user' for any user, or a built-in role. Throws
   * RpcError, which carries a new challenge if the header has no valid one.
   */
  admit(header: string, path: string, request: Uint8Array, needs: string): void {
    const [, challenge = '', issued = '', nonce = '', key = '', signature = ''] =
      HEADER.exec(header) ?? []
    const nowMs = Math.floor(this.#now())
    if (challenge !== this.#challengeAt(Number(issued)) || nowMs - Number(issued) > CHALLENGE_MS)
      throw new RpcError(Code.UNAUTHENTICATED, 'quorate: the call needs a new challenge', {
        [CHALLENGE]: this.#challengeAt(nowMs),
      })
    const { clusterId, replica, verify } = this.#keys
    const bytes = bytesToSign({ clusterId, replica, challenge, nonce, path, request })
    if (!verify(Buffer.from(key, 'hex'), bytes, Buffer.from(signature, 'hex')))
      throw new RpcError(
        Code.PERMISSION_DENIED,
        `quorate: no client of this cluster has signed the call for ${replica}`,
      )
    // Reject calls until the log is replayed, because a deleted user exists again meanwhile.
    const why = this.#auth.catchingUp()
    if (why !== null) throw notServing(why)
    const user = this.#auth.user(key)
    if (user === null || (needs !== 'user' && !this.#auth.actsAs(key, needs)))
      throw authError(AUTH_ERRORS.denied)
    if (this.#nonces.has(nonce))
      throw new RpcError(Code.PERMISSION_DENIED, 'quorate: this signed call was received before')
    if (this.#nonces.add(nonce).size < NONCES_MAX) return
    this.#nonces.clear()
    this.#secret = null
  }

  /** Returns the challenge for this time. It is a stateless HMAC, as any caller can request one. */
  #challengeAt(ms: number): string {
    this.#secret ??= randomBytes(32)
    return `${ms}.${createHmac('sha256', this.#secret).update(String(ms)).digest('hex')}`
  }
}
