/** The audit log: reports changes of users, roles and members, and counts and logs rejections. */
import { AUTH_ERRORS } from '../../../machine/auth/errors.js'
import type { KvError } from '../../../machine/kv/errors.js'
import { Code } from '../../../rpc/status.js'
import type { CallContext } from '../../../rpc/types.js'

export interface AuditLog {
  /** Writes a line. The fields have no passwords, tokens, keys or values. */
  info(fields: Readonly<Record<string, unknown>>, text: string): void
  warn(fields: Readonly<Record<string, unknown>>, text: string): void
}

export interface AuditedChange {
  readonly user: string
  readonly address: string
  readonly method: string
  /** The kind of change, if the method alone does not show it. */
  readonly change?: string
  readonly subject: Readonly<Record<string, unknown>>
}

export class AuditTrail {
  readonly #log: AuditLog
  readonly #refusals: RefusalLogLimiter
  #logins = 0
  #requests = 0

  constructor(log: AuditLog) {
    this.#log = log
    this.#refusals = new RefusalLogLimiter({
      report: (refusal, count) => log.warn({ ...refusal, count }, 'a request was refused'),
      later: (ms, callback) => setTimeout(callback, ms).unref(),
    })
  }

  /** The numbers of rejected logins and requests, under their names in `status` and metrics. */
  get counters(): ReadonlyMap<string, number> {
    return new Map([
      ['logins_refused', this.#logins],
      ['requests_refused', this.#requests],
    ])
  }

  changed(change: AuditedChange): void {
    this.#log.info({ ...change }, 'users, roles or members were changed')
  }

  refused(refusal: Refusal, isLogin = false): void {
    if (isLogin) this.#logins++
    else this.#requests++
    this.#refusals.add(refusal)
  }
}

/** Fields of requests that name a user, role or member. */
const NAMES = [
  'name',
  'user',
  'role',
  'ID',
  'member',
  'peerURLs',
  'peerUrls',
  'isLearner',
  'size',
  'names',
] as const

export function auditSubjectOf(request: unknown): Record<string, unknown> {
  const fields = new Map(Object.entries(request ?? {}))
  return Object.fromEntries(
    NAMES.filter((name) => fields.has(name)).map((name) => [name, fields.get(name)]),
  )
}

export function addressOf({ peer }: Pick<CallContext, 'peer'>): string {
  return peer.replace(/:\d+$/, '')
}

const REFUSALS: ReadonlySet<string> = new Set([
  AUTH_ERRORS.userEmpty.message,
  AUTH_ERRORS.loginFailed.message,
  AUTH_ERRORS.noPasswordUser.message,
])

/**
 * Whether the error means that the caller lacks a permission or is unknown. `isUser` is false if
 * authentication is enabled and the caller is no user; only then does "user not found" refer to the
 * caller.
 */
export function isRefusal({ code, message }: KvError, isUser: boolean): boolean {
  if (message === AUTH_ERRORS.userNotFound.message) return !isUser
  return code === Code.PERMISSION_DENIED || code === Code.UNAUTHENTICATED || REFUSALS.has(message)
}

export interface Refusal {
  /** The caller's user name. Empty if the request named no existing user. */
  readonly user: string
  /** The client's address without the port, which changes with each connection. */
  readonly address: string
  readonly method: string
  readonly reason: string
}

export interface RefusalLogOptions {
  report(refusal: Refusal, count: number): void
  later(ms: number, callback: () => void): void
}

const WINDOW_MS = 1_000
/** The maximum number of (user, address) pairs that are tracked. Others share one bucket. */
const SOURCES_MAX = 1_000

interface Source {
  /** The latest rejection that is not logged yet, and the number of such rejections. */
  last: Refusal | null
  count: number
}

/**
 * Rate-limits the logging of rejected requests to one line a second per user and address. Each line
 * has the number of rejections since the previous one.
 */
export class RefusalLogLimiter {
  readonly #options: RefusalLogOptions
  readonly #sources = new Map<string, Source>()

  constructor(options: RefusalLogOptions) {
    this.#options = options
  }

  add(refusal: Refusal): void {
    const own = JSON.stringify([refusal.user, refusal.address])
    const key = this.#sources.has(own) || this.#sources.size < SOURCES_MAX ? own : ''
    const source = this.#sources.get(key)
    if (source !== undefined) {
      source.last = refusal
      source.count++
      return
    }
    this.#sources.set(key, { last: null, count: 0 })
    this.#options.report(refusal, 1)
    this.#options.later(WINDOW_MS, () => this.#endWindow(key))
  }

  /** Logs the rejections of the past second, and starts the next one-second window. */
  #endWindow(key: string): void {
    const { last = null, count = 0 } = this.#sources.get(key) ?? {}
    if (last === null) {
      this.#sources.delete(key)
      return
    }
    this.#sources.set(key, { last: null, count: 0 })
    this.#options.report(last, count)
    this.#options.later(WINDOW_MS, () => this.#endWindow(key))
  }
}
