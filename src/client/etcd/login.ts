/**
 * Keeps a user logged in, as etcd's clients do. It logs in before the first call, and again when a
 * member rejects the token. The rejected call was not executed, so it is retried.
 */
import { AUTH_ERRORS } from '../../machine/auth/errors.js'
import { Code, RpcError } from '../../rpc/status.js'
import { verdictOfError } from '../verdict.js'

/** The user as whom a client logs in (docs/users.md). */
export interface User {
  /** The user's name, as passed to `quorate user add`. */
  readonly name: string
  /** The user's password. The client sends it at each login, so use TLS. */
  readonly password: string
}

export interface LoginMember {
  readonly endpoint: string
  /** How long the call may wait for a login. Default: no limit. */
  readonly timeoutMs?: number
  /** Sends an Authenticate request, and returns the token. Rejects with RpcError. */
  authenticate(user: User, timeoutMs: number): Promise<string>
}

/**
 * The metadata key with which a client without a token says that it logs in with a password. A
 * Quorate node then ignores the name in its certificate. etcd 3.4 would reject a dummy token.
 */
export const HAS_PASSWORD = 'quorate-has-password'

/** Returns the metadata of a client that has a user. `token` is null if it has no token. */
export function loginMetadata(token: string | null): Readonly<Record<string, string>> {
  return token === null ? { [HAS_PASSWORD]: 'true' } : { token }
}

const { invalidToken, userEmpty, oldRevision, notEnabled } = AUTH_ERRORS
/** The error texts of an outdated token. etcd's clients match them too, as codes are ambiguous. */
const OUTDATED = [invalidToken.message, userEmpty.message, oldRevision.message]
const NOT_ENABLED = notEnabled.message

export class Login {
  readonly #user: User
  /**
   * The login token. Empty while authentication is disabled. Null before a login, and after a token
   * is rejected.
   */
  #token: string | null = null
  /** Logins in flight, by endpoint, so that an unresponsive member delays no call to another. */
  readonly #pending = new Map<string, Promise<string>>()
  /** Whether the last login was rejected, and `renew` has not reported that yet. */
  #isRejected = false
  #hasCalled = false
  readonly #onLogin: ((endpoint: string) => void) | undefined

  /** `onLogin` runs after each successful login, before the calls that have waited for it. */
  constructor(user: User, onLogin?: (endpoint: string) => void) {
    this.#user = user
    this.#onLogin = onLogin
  }

  /** The cached token, or null. */
  get token(): string | null {
    return this.#token === '' ? null : this.#token
  }

  /** Whether a call has to wait for a login. */
  get isNeeded(): boolean {
    return this.#token === null
  }

  /** Calls `send` with a token, or with null if authentication is disabled. */
  async call<T>(member: LoginMember, send: (token: string | null) => Promise<T>): Promise<T> {
    // Only a watch has logged in so far, and authentication may have been enabled since. etcd
    // would run a call without a token as the user of the client's or a proxy's certificate.
    if (!this.#hasCalled && this.#token === '') this.#token = null
    this.#hasCalled = true
    for (let refusals = 0; ; refusals++) {
      const isRenewed = refusals > 0 && this.#token === null
      const token = await this.#valid(member)
      try {
        return await send(token || null)
      } catch (error) {
        if (!(error instanceof RpcError) || !isOutdatedToken(error.message) || isRenewed)
          throw error
        // If another call has fetched a token meanwhile, try it once. It may be outdated too,
        // because a member's restart invalidates all earlier tokens.
        if (this.#token === token || refusals > 0) this.#token = null
      }
    }
  }

  /**
   * Handles a stream's error. Starts a new login and returns true if that may help. After a
   * rejected login it returns false only once, because the user may be created or changed later.
   */
  renew(reason: string, member: LoginMember): boolean {
    if (!isOutdatedToken(reason)) return false
    if (this.#isRejected) {
      this.#isRejected = false
      return false
    }
    this.#token = null
    // Ignore a failed login here. The next stream reports it.
    this.#valid(member).catch(() => {})
    return true
  }

  /** Replaces the outdated token, unless that has already happened. Rejects with RpcError. */
  async replace(outdated: string | null, member: LoginMember): Promise<void> {
    if (this.token === outdated) this.#token = null
    await this.#valid(member)
  }

  async #valid(member: LoginMember): Promise<string> {
    const { endpoint, timeoutMs = Number.POSITIVE_INFINITY } = member
    const end = performance.now() + timeoutMs
    for (;;) {
      if (this.#token !== null) return this.#token
      const shared = this.#pending.get(endpoint)
      if (shared === undefined) break
      try {
        return await shared
      } catch (error) {
        // Log in again if the shared login timed out: its starter's timeout may be shorter.
        const isLate = error instanceof RpcError && error.code === Code.DEADLINE_EXCEEDED
        if (!isLate || performance.now() >= end) throw error
      }
    }
    const own = this.#logIn(member, end - performance.now()).finally(() =>
      this.#pending.delete(endpoint),
    )
    this.#pending.set(endpoint, own)
    return own
  }

  async #logIn(member: LoginMember, timeoutMs: number): Promise<string> {
    try {
      this.#token = await member.authenticate(this.#user, timeoutMs)
      this.#isRejected = false
    } catch (error) {
      if (!(error instanceof RpcError)) throw error
      this.#isRejected = isLoginRejection(error)
      if (error.message !== NOT_ENABLED) throw error
      this.#token = ''
    }
    const token = this.#token
    this.#onLogin?.(member.endpoint)
    return token
  }
}

/** Whether a login has failed because of the user or its password. */
export function isLoginRejection(error: RpcError): boolean {
  return verdictOfError(error).type === 'Rejected' && error.message !== NOT_ENABLED
}

/** Matches substrings, because a watch's cancel reason embeds the error in other text. */
export function isOutdatedToken(reason: string): boolean {
  return OUTDATED.some((text) => reason.includes(text))
}
