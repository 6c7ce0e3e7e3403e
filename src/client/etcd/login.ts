/**
 * Keeps a user logged in, as etcd's clients do: logs in before the first call, and again when a
 * member says that the token is not valid any more. Such a call was not executed, so it is repeated.
 */
import { AUTH_ERRORS } from '../../machine/auth/errors.js'
import { Code, RpcError } from '../../rpc/status.js'
import { verdictOfError } from '../verdict.js'

/** The user as whom a client logs in (docs/users.md). */
export interface User {
  /** The name that `quorate user add` got. */
  readonly name: string
  /** The user's password. The client sends it at each login, so use TLS. */
  readonly password: string
}

/** The member that a call goes to. */
export interface LoginMember {
  readonly endpoint: string
  /** How long the call may wait for a login. Default: no limit. */
  readonly timeoutMs?: number
  /** Sends an Authenticate request, and returns the token. Rejects with RpcError. */
  authenticate(user: User, timeoutMs: number): Promise<string>
}

const { invalidToken, userEmpty, oldRevision, notEnabled } = AUTH_ERRORS
/** etcd's clients recognize these errors by their texts as well, since the codes are ambiguous. */
const OUTDATED = [invalidToken.message, userEmpty.message, oldRevision.message]
const NOT_ENABLED = notEnabled.message
/** Failures of a login that say nothing about the user or its password. */
const TRANSIENT: readonly Code[] = [
  Code.UNAVAILABLE,
  Code.DEADLINE_EXCEEDED,
  Code.CANCELLED,
  Code.RESOURCE_EXHAUSTED,
  Code.INTERNAL,
]

export class Login {
  readonly #user: User
  /** Empty while the cluster has no users; null before the first login and after a token has ended. */
  #token: string | null = null
  /** By endpoint. A member that does not answer delays no call to another. */
  readonly #pending = new Map<string, Promise<string>>()
  /** Whether the last login was rejected, and `renew` has not reported that yet. */
  #isRejected = false

  constructor(user: User) {
    this.#user = user
  }

  /** Returns the token as it is known, or null. */
  get token(): string | null {
    return this.#token === '' ? null : this.#token
  }

  /** Calls `send` with a token, or with null if the cluster has no users. */
  async call<T>(member: LoginMember, send: (token: string | null) => Promise<T>): Promise<T> {
    for (let refusals = 0; ; refusals++) {
      const isRenewed = refusals > 0 && this.#token === null
      const token = await this.#valid(member)
      try {
        return await send(token || null)
      } catch (error) {
        if (!(error instanceof RpcError) || !isOutdated(error.message) || isRenewed) throw error
        // The token that another call has got meanwhile is tried once. It may be outdated as well,
        // since a restart of the member ends all earlier ones.
        if (this.#token === token || refusals > 0) this.#token = null
      }
    }
  }

  /**
   * To be called with the error of a stream. Returns whether a new login may help. It has begun
   * then. A rejection is reported once, because the user may be created or changed later.
   */
  renew(reason: string, member: LoginMember): boolean {
    if (!isOutdated(reason)) return false
    if (this.#isRejected) {
      this.#isRejected = false
      return false
    }
    this.#token = null
    // If it fails, the next stream reports it.
    this.#valid(member).catch(() => {})
    return true
  }

  /** Resolves when there is another token than this outdated one. Rejects with RpcError. */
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
        // The attempt had only the time of the call that began it.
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
      this.#isRejected = isRejection(error)
      if (error.message !== NOT_ENABLED) throw error
      this.#token = ''
    }
    return this.#token
  }
}

/** Whether a login has failed because of the user or its password. */
export function isRejection(error: RpcError): boolean {
  // A learner refuses every login, with the code of a wrong request.
  const { type } = verdictOfError(error)
  const isOfEndpoint =
    type === 'NotLeader' || type === 'Unreachable' || error.message.includes('HTTP status code 5')
  return !TRANSIENT.includes(error.code) && !isOfEndpoint && error.message !== NOT_ENABLED
}

/** The reason of a cancelled watch has the text within other words. */
export function isOutdated(reason: string): boolean {
  return OUTDATED.some((text) => reason.includes(text))
}
