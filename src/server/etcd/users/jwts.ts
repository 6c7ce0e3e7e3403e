/**
 * etcd's JSON Web Tokens. Any member with the public key verifies them, even after a restart. A
 * token carries the auth revision of its login, so any later change of users or roles invalidates
 * it.
 */
import type { KeyObject } from 'node:crypto'
import { Code, RpcError } from '../../../rpc/status.js'

export interface JwtConfig {
  /** The signing algorithm as a token's header names it, such as `RS256`. */
  readonly algorithm: string
  /** Null if this member only verifies tokens and cannot log in users. */
  readonly signingKey: KeyObject | null
  readonly verifyingKey: KeyObject
  readonly ttlMs: number
}

export interface JwtUser {
  readonly name: string
  /** The auth revision at the time of the login. */
  readonly revision: number
}

interface Verified extends JwtUser {
  /** When the token expires (ms since 1970). */
  readonly until: number
}

const VERIFIED_MAX = 10_000

type Outside = <T>(work: () => Promise<T>) => Promise<T>

export class Jwts {
  readonly #outside: Outside
  readonly #config: JwtConfig
  /** The cache of verified tokens, oldest first. */
  readonly #verified = new Map<string, Verified>()

  /** `outside` wraps calls of the JWT library, whose threads the simulator cannot control. */
  constructor(config: JwtConfig, outside: Outside = (work) => work()) {
    this.#outside = outside
    this.#config = config
  }

  /** Issues a token for a user. Rejects with RpcError if this member has no private key. */
  async sign({ name, revision }: JwtUser): Promise<string> {
    const { algorithm, signingKey, ttlMs } = this.#config
    if (signingKey === null)
      throw new RpcError(Code.UNKNOWN, 'auth: token signing attempted with verify-only key')
    return await this.#outside(async () => {
      const { SignJWT } = await import('jose')
      return new SignJWT({ username: name, revision })
        .setProtectedHeader({ alg: algorithm, typ: 'JWT' })
        .setExpirationTime(Math.floor((Date.now() + ttlMs) / 1_000))
        .sign(signingKey)
    })
  }

  /** Returns a token's user from the cache. Null if it is invalid, expired or not verified yet. */
  userOf(token: string): JwtUser | null {
    const found = this.#verified.get(token)
    return found === undefined || found.until <= Date.now() ? null : found
  }

  /** Verifies the token and, if it is valid, caches it for `userOf`. */
  async verify(token: string): Promise<void> {
    const { algorithm, verifyingKey } = this.#config
    try {
      const options = { algorithms: [algorithm], requiredClaims: ['exp'] }
      const { payload } = await this.#outside(async () => {
        const { jwtVerify } = await import('jose')
        return jwtVerify(token, verifyingKey, options)
      })
      const { username, revision, exp = 0 } = payload
      if (typeof username !== 'string' || typeof revision !== 'number') return
      this.#keep(token, { name: username, revision, until: exp * 1_000 })
    } catch {
      // The token is invalid, so it is not cached.
    }
  }

  #keep(token: string, verified: Verified): void {
    for (const oldest of this.#verified.keys()) {
      if (this.#verified.size < VERIFIED_MAX) break
      this.#verified.delete(oldest)
    }
    this.#verified.set(token, verified)
  }
}
