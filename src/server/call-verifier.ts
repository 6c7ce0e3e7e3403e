/**
 * Admits calls that a client has signed for this PBFT replica, each once. They are not ordered, since
 * an operator needs them most while there is no quorum. So the users of this replica's state decide.
 */
import { createHmac, randomBytes } from 'node:crypto'
import { AUTH_ERRORS } from '../machine/auth/errors.js'
import type { KvMachine } from '../machine/kv/kv-machine.js'
import { bytesToSign, CHALLENGE } from '../rpc/signed-call.js'
import { Code, RpcError } from '../rpc/status.js'
import { authError, notServing } from './etcd/errors.js'

/** A call that was held back on its way is refused after this time. */
export const CHALLENGE_MS = 30_000
/** With so many nonces, all challenges end and the nonces are forgotten. */
export const NONCES_MAX = 4_096
const HEADER = /^(([0-9]{1,15})\.[0-9a-f]{64}) ([0-9a-f]{32}) ([0-9a-f]{64}) ([0-9a-f]{128})$/

export interface CallKeys {
  readonly clusterId: string
  readonly replica: string
  /** False also if the cluster file does not permit the key. */
  verify(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean
}

interface KnownUsers extends Pick<KvMachine['auth'], 'user' | 'actsAs'> {
  /** Returns why they may be older than before this start, or null. */
  catchingUp(): string | null
}

export class CallVerifier {
  readonly #keys: CallKeys
  readonly #auth: KnownUsers
  readonly #now: () => number
  readonly #nonces = new Set<string>()
  /** It is never stored, so that a restart ends the challenges together with the nonces. */
  #secret: Uint8Array | null = null

  /** `now`: monotonic ms. */
  constructor(keys: CallKeys, auth: KnownUsers, now: () => number) {
    this.#keys = keys
    this.#auth = auth
    this.#now = now
  }

  /**
   * `needs`: 'user' for any user, or a built-in role. Throws RpcError, with a new challenge if the
   * header has no valid one.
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
    // While the log is replayed, a deleted user exists again.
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

  /** A challenge takes no memory, as anybody can ask for one. */
  #challengeAt(ms: number): string {
    this.#secret ??= randomBytes(32)
    return `${ms}.${createHmac('sha256', this.#secret).update(String(ms)).digest('hex')}`
  }
}
