/** Grants and renews leases. */

import {
  afterFailure,
  afterRenewal,
  afterResponse,
  attemptMs,
  isLost,
  type KeepAlive,
  leftMs,
  waitMs,
} from '../../consensus/client/keep-alive.js'
import type {
  LeaseKeepAliveResponse,
  LeaseTimeToLiveResponse,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { CallObserver } from '../../rpc/types.js'
import { requireDuration, requireLeaseId } from '../arguments.js'
import type { CallTimeout } from '../client.js'
import { publish, traced } from '../diagnostics.js'
import { displayEndpoint } from '../endpoints.js'
import { ClientError } from '../errors.js'
import { checkOptions } from '../known-options.js'
import { type Attempt, type Failure, failureOf, runWithRetries } from '../retry.js'
import { verdictOfError } from '../verdict.js'
import { type Calls, callOf } from './calls.js'
import { LocalLockQueues } from './lock-queue.js'
import { LEASE_GRANT, LEASE_KEEP_ALIVE, LEASE_REVOKE, LEASE_TIME_TO_LIVE } from './methods.js'

/**
 * The options of `client.lease`. The timeout and the signal apply to the grant, not to the life of
 * the lease.
 */
export interface LeaseOptions extends CallTimeout {
  /** The lease id in decimal: any 64-bit integer except 0. Default: chosen by the cluster. */
  readonly id?: string
  /** Whether the client renews the lease. If false, call `keepAliveOnce`. Default true. */
  readonly keepAlive?: boolean
}

/**
 * Grants a lease. Rejects with ClientError. If the outcome is unknown, a lease that nobody renews
 * may exist until it expires.
 */
export async function grantLease(
  calls: Calls,
  ttl: number,
  options: LeaseOptions = {},
): Promise<Lease> {
  const sentAt = performance.now()
  const request = {
    TTL: String(Math.ceil(requireDuration('ttl', 'seconds', ttl))),
    ID: requireLeaseId(options.id ?? '0'),
  }
  // If the cluster chooses the id, a retry at worst leaves an unused lease, which expires.
  const repeat = request.ID === '0' ? 'repeatable' : 'write'
  const granted = await calls.unary(LEASE_GRANT, request, callOf(repeat, options))
  if (granted.error !== '') throw new ClientError('InvalidRequest', granted.error)
  return new Lease(calls, granted.ID, {
    ttl: granted.TTL,
    sentAt,
    keepAlive: options.keepAlive ?? true,
  })
}

/** The state of a lease, as the locks that are attached to it need it. */
export interface LeaseState {
  /** Aborted when the lease is revoked, released or lost. */
  readonly released: AbortSignal
  readonly isRenewed: boolean
}

/** A lease that is kept alive until it is revoked, released or lost. */
export class Lease {
  /** The lease's id in decimal. Keys that are put with this `lease` are deleted when it expires. */
  readonly id: string
  /** The TTL in seconds that the cluster granted, which may be more than requested. */
  readonly ttl: number
  /** Queues this process's acquisitions of each lock name under this lease. */
  readonly turns: LocalLockQueues = new LocalLockQueues()
  readonly #calls: Calls
  readonly #lost = new AbortController()
  readonly #released = new AbortController()
  readonly #forget: () => void
  readonly #keeps: boolean
  #state: KeepAlive
  #timer: NodeJS.Timeout | null = null
  #done = false

  constructor(
    calls: Calls,
    id: string,
    start: { readonly ttl: number; readonly sentAt: number; readonly keepAlive: boolean },
  ) {
    this.#calls = calls
    this.id = id
    this.ttl = start.ttl
    this.#state = afterRenewal(start.ttl, start.sentAt, !start.keepAlive)
    this.#forget = calls.onClose(() => this.release())
    this.#keeps = start.keepAlive
    this.#schedule()
  }

  /**
   * Aborted with the ClientError `LeaseLost` as soon as the lease has or may have expired. Its keys
   * and locks can no longer be relied on. Not aborted by `revoke` or `release`.
   */
  get lost(): AbortSignal {
    return this.#lost.signal
  }

  /** Returns whether the lease is renewed, and a signal for its end. For internal use by locks. */
  static lifeOf(lease: Lease): LeaseState {
    // Static, because a new instance member would break the types of applications' mocks.
    return #released in lease
      ? { released: lease.#released.signal, isRenewed: lease.#keeps }
      : { released: AbortSignal.abort(), isRenewed: false }
  }

  /** Renews the lease once and returns its TTL in seconds. Throws `LeaseLost` if it has expired. */
  async keepAliveOnce(options: CallTimeout = {}): Promise<number> {
    checkOptions('keepAliveOnce', options)
    const { ttl, sentAt } = await renewLease(this.#calls, this.id, options)
    if (ttl <= 0) throw lost(this.id, 'it has expired')
    if (!this.#keeps) this.#state = afterRenewal(ttl, sentAt, true)
    return ttl
  }

  /** Returns the remaining seconds (-1 if the lease is unknown) and, with `keys`, its keys. */
  async timeToLive(
    options: { readonly keys?: boolean } & CallTimeout = {},
  ): Promise<LeaseTimeToLiveResponse> {
    checkOptions('timeToLive', options, 'timeToLive')
    const request = { ID: this.id, keys: options.keys ?? false }
    return this.#calls.unary(LEASE_TIME_TO_LIVE, request, callOf('read', options))
  }

  /** Revokes the lease and deletes its keys. */
  async revoke(options: CallTimeout = {}): Promise<void> {
    checkOptions('revoke', options)
    this.release()
    try {
      await this.#calls.unary(LEASE_REVOKE, { ID: this.id }, callOf('repeatable', options))
    } catch (error) {
      // Ignore NOT_FOUND: an earlier attempt whose response was lost may have revoked the lease.
      if (!(error instanceof ClientError) || error.code !== Code.NOT_FOUND) throw error
    }
  }

  /** Revokes the lease at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke()
  }

  /** Stops renewing the lease, which then expires after its TTL. */
  release(): void {
    this.#done = true
    this.#forget()
    this.#released.abort(RELEASED)
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
  }

  #schedule(): void {
    const now = performance.now()
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = this.#keeps
      ? setTimeout(() => this.#beat(), waitMs(this.#state, now))
      : setTimeout(() => this.#look(), leftMs(this.#state, now)).unref()
  }

  /** Checks for expiry of a lease that the caller renews with `keepAliveOnce`. */
  #look(): void {
    if (isLost(this.#state, performance.now())) this.#lose('its TTL has elapsed')
    else this.#schedule()
  }

  #beat(): void {
    const now = performance.now()
    if (isLost(this.#state, now)) return this.#lose('no member responded within its TTL')
    const { attemptTimeoutMs, requestTimeoutMs } = this.#calls.settings
    const silentMs = attemptMs(this.#state, attemptTimeoutMs)
    const longestMs = Math.max(attemptTimeoutMs, requestTimeoutMs)
    const timeoutMs = Math.min(longestMs, leftMs(this.#state, now))
    // An outstanding request is not cancelled when the next member is asked. Otherwise a cluster
    // that responds slowly could never renew a lease.
    const asked = afterFailure(this.#state, now + silentMs)
    this.#state = asked
    const onSilent = (): void => {
      if (!this.#done && this.#state === asked) this.#beat()
    }
    keepAlive(this.#calls, this.id, { timeoutMs, silentMs, onSilent }).then(
      (answer) => this.#onAnswer(answer),
      () => {
        // Ignore the error: `lost` is aborted if the TTL elapses without a renewal.
        if (this.#state === asked) this.#state = afterFailure(asked, performance.now())
        if (!this.#done) this.#schedule()
      },
    )
    this.#schedule()
  }

  #onAnswer({ ttl, sentAt }: KeepAliveResult): void {
    const next = afterResponse(ttl, sentAt)
    if (next === null) return this.#lose('it has expired')
    // The response to a later request may have arrived first.
    if (this.#done || next.deadline <= this.#state.deadline) return
    this.#state = next
    this.#schedule()
  }

  #lose(why: string): void {
    if (this.#done) return
    this.release()
    const error = lost(this.id, why)
    this.#lost.abort(error)
    publish('lease-lost', { id: this.id, error })
  }
}

/** The abort reason of a released lease. Without one, each abort would allocate an exception. */
const RELEASED = 'released'

function lost(id: string, why: string): ClientError {
  return new ClientError('LeaseLost', `lease ${leaseIdInHex(id)} is lost: ${why}`)
}

/** Formats an id as etcd's tools and recipes do. */
export function leaseIdInHex(id: string): string {
  return BigInt.asUintN(64, BigInt(id)).toString(16)
}

interface KeepAliveResult {
  readonly ttl: number
  /** When the acknowledged request was sent (ms). */
  readonly sentAt: number
  readonly response: LeaseKeepAliveResponse
}

/** Renews a lease by id, retrying until the timeout. `ttl` is 0 if the lease is unknown. */
export function renewLease(
  calls: Calls,
  id: string,
  options: CallTimeout,
): Promise<KeepAliveResult> {
  const { requestTimeoutMs, attemptTimeoutMs } = calls.settings
  const timeoutMs = requireDuration('a timeout', 'ms', options.timeoutMs ?? requestTimeoutMs)
  const retries = { timeoutMs, attemptTimeoutMs, round: 1, stopped: calls.whyClosed }
  const attemptAt = (endpoint: string): Attempt<KeepAliveResult> => ({
    endpoint,
    send: (ms, observer) =>
      keepAlive(calls, id, {
        timeoutMs: ms,
        silentMs: Math.min(ms, attemptTimeoutMs),
        at: { endpoint, observer },
      }),
    failureOf: (error): Failure => {
      if (!(error instanceof ClientError)) throw error
      if (error.kind === 'Indeterminate') return { type: 'Unknown', error }
      return { type: AGAIN.includes(error.kind) ? 'NotExecuted' : 'Refused', error }
    },
  })
  return traced(LEASE_KEEP_ALIVE.path, options.signal, () =>
    runWithRetries({ repeat: 'repeatable', channels: calls.channels, ...retries }, (asked) => {
      options.signal?.throwIfAborted()
      const channel = calls.nextBesides(asked)
      return channel === null ? null : attemptAt(channel.endpoint)
    }),
  )
}

const AGAIN: readonly string[] = ['NoLeader', 'Unavailable', 'Overloaded']

interface Renewal {
  readonly timeoutMs: number
  /** A member that does not respond within this time is marked as slow and tried last. */
  readonly silentMs: number
  /** Called if the member does not even respond to a probe. The attempt continues. */
  readonly onSilent?: () => void
  /** The endpoint to use, and an observer for the call. Default: the next endpoint in turn. */
  readonly at?: { readonly endpoint: string; readonly observer: CallObserver }
}

/** Makes one attempt to renew a lease, after a login if that is needed. */
async function keepAlive(
  calls: Calls,
  id: string,
  { timeoutMs, silentMs, onSilent, at }: Renewal,
): Promise<KeepAliveResult> {
  const endpoint = at?.endpoint ?? calls.nextEndpoint()
  const stopWaiting = onSilent && calls.channels.wait(endpoint, { onSilent })
  const silent = setTimeout(() => calls.wasSilent(endpoint), silentMs)
  const endsAt = performance.now() + timeoutMs
  const send = () => sendKeepAlive(calls, id, { endpoint, observer: at?.observer, endsAt })
  try {
    if (!calls.needsLogin) return await send()
    // Send the request even if the login fails or is slow: etcd renews a lease without a token.
    const login = calls.loggedIn(endpoint, timeoutMs)
    const isLate = await new Promise<boolean>((resolve) => {
      const inTime = (): void => resolve(false)
      login.then(inTime, inTime)
      setTimeout(resolve, silentMs / 2, true).unref()
    })
    return await send().catch(async (error: unknown) => {
      await login
      if (isLate) return send()
      throw error
    })
  } finally {
    stopWaiting?.()
    clearTimeout(silent)
  }
}

function sendKeepAlive(
  calls: Calls,
  id: string,
  {
    endpoint,
    observer,
    endsAt,
  }: { endpoint: string; observer?: CallObserver | undefined; endsAt: number },
): Promise<KeepAliveResult> {
  return new Promise((resolve, reject) => {
    const sentAt = performance.now()
    const { channel, stream } = calls.streamAt(endpoint, LEASE_KEEP_ALIVE, { ID: id }, { observer })
    calls.channels.outages.requested(channel)
    const limit = setTimeout(() => stream.cancel(), Math.max(1, endsAt - sentAt))
    stream.onMessage((response) => {
      clearTimeout(limit)
      calls.channels.outages.served(channel, sentAt)
      resolve({ ttl: response.TTL, sentAt, response })
      stream.end()
    })
    stream.onClose((error) => {
      clearTimeout(limit)
      if (error !== null) {
        publish('failure', { endpoint, reason: error.message })
        calls.channels.outages.note(channel, verdictOfError(error))
      }
      const why = error ?? new RpcError(Code.UNAVAILABLE, 'the stream ended without a response')
      const again = new ClientError('Unavailable', `${displayEndpoint(endpoint)}: ${why.message}`)
      reject(calls.renewsLogin(why.message) ? again : failureOf(why, endpoint).error)
    })
  })
}
