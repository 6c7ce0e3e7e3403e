/** Channels to the methods of a member, without a socket. */
import type {
  CallOptions,
  Channel,
  ClientStream,
  StreamMethod,
  UnaryMethod,
} from '../../../../../src/rpc/types.js'
import type { callsOf } from './calls.js'

/** The name of each called method is added to `calls`. */
export function dialer(
  { member, call }: Pick<ReturnType<typeof callsOf>, 'member' | 'call'>,
  calls: string[] = [],
  commonName?: string,
): (endpoint: string) => Channel {
  return (endpoint) => ({
    endpoint,
    state: 'ready',
    calls: 0,
    connected: async () => {},
    unary: async <Req, Res>(
      method: UnaryMethod<Req, Res>,
      request: Req,
      { metadata = {} }: CallOptions = {},
    ) => {
      const { path } = method
      calls.push(path.split('/').at(-1) ?? '')
      // The server encodes some messages itself.
      const served = member.routes.find((one) => one.method.path === path)?.method
      const sent = served?.request.decode(method.request.encode(request))
      const answer = await call(served as UnaryMethod<unknown, unknown>, sent, {
        metadata,
        commonName,
      })
      return method.response.decode(served?.response.encode(answer) ?? new Uint8Array(0))
    },
    stream: <Req, Res>(_: StreamMethod<Req, Res>): ClientStream<Res, Req> => {
      throw new Error('no streams here')
    },
    close: () => {},
  })
}
