/** A channel that authenticates its calls. It logs in on first use, and when the token expires. */
import { Consistency, type QueryRequest } from '../gen/quorate/v1/quorate.js'
import { Code, RpcError, TIMED_OUT } from '../rpc/status.js'
import type { CallOptions, Channel, UnaryMethod } from '../rpc/types.js'
import { type Login, loginMetadata } from './etcd/login.js'
import { AUTHENTICATE } from './etcd/methods.js'
import { PROBE } from './liveness.js'
import { DIAGNOSE, QUERY, SUBMIT_COMMAND } from './methods.js'
import { verdictOfError } from './verdict.js'

/** Wraps a channel so that its unary calls carry a login token. Channels may share a `login`. */
export function asUser(channel: Channel, login: Login): Channel {
  return {
    endpoint: channel.endpoint,
    get state() {
      return channel.state
    },
    get calls() {
      return channel.calls
    },
    get heardAt() {
      return channel.heardAt
    },
    connected: (timeoutMs) => channel.connected(timeoutMs),
    unary: <Req, Res>(method: UnaryMethod<Req, Res>, request: Req, options: CallOptions = {}) =>
      method.path === DIAGNOSE.path || method.path === PROBE.path
        ? channel.unary(method, request, options)
        : callAsUser(channel, login, { method, request, options }),
    stream: (method, options) => channel.stream(method, options),
    redial: () => channel.redial?.(),
    close: () => channel.close(),
  }
}

interface Call<Req, Res> {
  readonly method: UnaryMethod<Req, Res>
  readonly request: Req
  readonly options: CallOptions
}

/**
 * Logs in if needed, and makes the call. A login needs a leader, and its timeout would not reveal
 * that, so the node is first asked to reject the login if it has none.
 */
async function callAsUser<Req, Res>(
  channel: Channel,
  login: Login,
  { method, request, options }: Call<Req, Res>,
): Promise<Res> {
  const began = performance.now()
  let callError: unknown
  const attempt = (loginOptions: CallOptions): Promise<Res> =>
    login.call(
      {
        endpoint: channel.endpoint,
        authenticate: async (user) =>
          (await channel.unary(AUTHENTICATE, { ...user }, loginOptions)).token,
      },
      (token) =>
        channel
          .unary(method, request, withMetadata(options, loginMetadata(token)))
          .catch((error: unknown) => {
            callError = error
            throw error
          }),
    )
  const isOfLogin = (error: unknown): error is RpcError =>
    error instanceof RpcError && error !== callError
  try {
    return await attempt(withMetadata(options, { hasleader: 'true' }))
  } catch (noLeader) {
    if (!isOfLogin(noLeader) || verdictOfError(noLeader).type !== 'NotLeader') throw noLeader
    if (isRetried(method.path, request)) throw noLeader
    // Nobody retries this call, so let its login wait for an election.
    return await attempt(withTimeLeft(options, began)).catch((error: unknown) => {
      throw isOfLogin(error) && isTimeout(error) ? noLeader : error
    })
  }
}

/** Whether the client retries the call until it finds a leader. */
function isRetried(path: string, request: unknown): boolean {
  if (path !== QUERY.path) return path === SUBMIT_COMMAND.path
  return (request as QueryRequest).consistency !== Consistency.STALE
}

function isTimeout({ code, message }: RpcError): boolean {
  return code === Code.DEADLINE_EXCEEDED || message === TIMED_OUT
}

function withTimeLeft(options: CallOptions, began: number): CallOptions {
  if (options.timeoutMs === undefined) return options
  return { ...options, timeoutMs: Math.max(1, options.timeoutMs - (performance.now() - began)) }
}

function withMetadata(options: CallOptions, added: Readonly<Record<string, string>>): CallOptions {
  return { ...options, metadata: { ...options.metadata, ...added } }
}
