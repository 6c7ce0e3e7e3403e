/** A channel that authenticates its calls. It logs in on first use, and when the token expires. */
import type { CallOptions, Channel, UnaryMethod } from '../rpc/types.js'
import type { Login } from './etcd/login.js'
import { AUTHENTICATE } from './etcd/methods.js'
import { PROBE } from './liveness.js'
import { DIAGNOSE } from './methods.js'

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
        : login.call(
            {
              endpoint: channel.endpoint,
              authenticate: async (user) =>
                (await channel.unary(AUTHENTICATE, { ...user }, options)).token,
            },
            (token) =>
              channel.unary(method, request, token === null ? options : withToken(options, token)),
          ),
    stream: (method, options) => channel.stream(method, options),
    redial: () => channel.redial?.(),
    close: () => channel.close(),
  }
}

function withToken(options: CallOptions, token: string): CallOptions {
  return { ...options, metadata: { ...options.metadata, token } }
}
