/**
 * etcd's simple tokens: 16 letters, a dot, and the index of the entry that logged the user in. The
 * log has only a digest of the letters, so neither a log nor a backup can be used to log in. Each
 * member keeps the tokens in memory until they have been unused there for the TTL.
 */
import { createHash, randomInt } from 'node:crypto'
import type { TokenListener } from '../../../machine/auth/auth-commands.js'

/** Time that a token stays valid after its last use on a member, as in etcd (ms). */
export const TOKEN_TTL_MS = 300_000
/** The maximum number of tokens. Beyond it, the least recently used one is evicted. */
const TOKENS_MAX = 100_000
/** Size of the cache of digests. When it is full, it is cleared. */
const DIGESTS_MAX = 10_000
const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz'
const SECRET_LETTERS = 16
const TOKEN = /^([A-Za-z]{16})\.([0-9]{1,16})$/

interface Login {
  readonly user: string
  readonly index: number
  /** When the token expires (monotonic ms). */
  readonly until: number
}

export interface SimpleTokensOptions {
  /** Returns the monotonic time in ms. */
  now(): number
  /**
   * False while the member replays its log after startup. Replayed logins are ignored, because they
   * would make an expired token valid again.
   */
  caughtUp(): boolean
  readonly ttlMs?: number
}

export class SimpleTokens implements TokenListener {
  /** Logins by digest, least recently used first. */
  readonly #logins = new Map<string, Login>()
  /**
   * The digests of secrets that were valid, because each request is identified several times. A
   * digest grants nothing: only `#logins` decides whether a token is still valid.
   */
  readonly #digests = new Map<string, string>()
  readonly #options: SimpleTokensOptions

  constructor(options: SimpleTokensOptions) {
    this.#options = options
  }

  get size(): number {
    return this.#logins.size
  }

  loggedIn({ user, digest, index }: Parameters<TokenListener['loggedIn']>[0]): void {
    if (!this.#options.caughtUp()) return
    this.#dropOld()
    this.#keep(digest, { user, index })
  }

  loggedOut(user: string | null): void {
    if (user === null) this.#logins.clear()
    for (const [digest, login] of this.#logins) if (login.user === user) this.#logins.delete(digest)
  }

  /** Returns the token's user and prolongs the token, or returns null if it is not valid here. */
  userOf(token: string): string | null {
    const [, secret = '', index = ''] = TOKEN.exec(token) ?? []
    const cached = this.#digests.get(secret)
    const digest = cached ?? digestOf(secret)
    const login = this.#logins.get(digest)
    if (login === undefined || String(login.index) !== index) return null
    this.#logins.delete(digest)
    if (login.until <= this.#options.now()) return null
    this.#keep(digest, login)
    if (cached === undefined) this.#cacheDigest(secret, digest)
    return login.user
  }

  #cacheDigest(secret: string, digest: string): void {
    if (this.#digests.size >= DIGESTS_MAX) this.#digests.clear()
    this.#digests.set(secret, digest)
  }

  #keep(digest: string, { user, index }: Pick<Login, 'user' | 'index'>): void {
    const until = this.#options.now() + (this.#options.ttlMs ?? TOKEN_TTL_MS)
    this.#logins.set(digest, { user, index, until })
  }

  #dropOld(): void {
    const now = this.#options.now()
    for (const [digest, { until }] of this.#logins) {
      if (until > now && this.#logins.size < TOKENS_MAX) return
      this.#logins.delete(digest)
    }
  }
}

export function newSecret(): string {
  return Array.from({ length: SECRET_LETTERS }, () => LETTERS[randomInt(LETTERS.length)]).join('')
}

export function digestOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex')
}

/** Returns the index of the token's login entry, or null if it is not a simple token. */
export function loginIndexOf(token: string): number | null {
  const index = TOKEN.exec(token)?.[2]
  return index === undefined ? null : Number(index)
}
