import { expect, it } from 'vitest'
import { etcdKv } from '../../../src/rpc/etcd-services.js'
import { quorate } from '../../../src/rpc/services.js'
import { messageFor, type RpcError } from '../../../src/rpc/status.js'
import { type CallContext, unary } from '../../../src/rpc/types.js'
import { toRpcError, unavailable } from '../../../src/server/errors.js'
import { etcdError } from '../../../src/server/etcd/errors.js'
import { withTypedCommands } from '../../../src/server/typed-commands.js'

it.each(['grpcurl grpc-go/1.61.0', 'grpc-node-js/1.14.7'])(
  'gives %s the real reason why a node does not serve',
  async (agent) => {
    const admit = () => Promise.reject(unavailable('the cluster has not formed yet'))
    const [route] = withTypedCommands([unary(quorate.submitCommand, admit)], {
      commandBytesMax: 100,
      admit,
    })
    const call = route?.kind === 'unary' && route.handler({ get: { key: 'x' } }, {} as CallContext)
    const message = await Promise.resolve(call).catch((error: RpcError) => messageFor(error, agent))
    expect(message).toBe('the cluster has not formed yet')
  },
)

const PUT = { put: { key: 'x', value: '1' } }
const GET = { get: { key: 'x' } }

it.each([
  ['a put that found no leader', PUT, { type: 'NotLeader', leader: null }, true],
  ['a put that was not proposed', PUT, { type: 'Overloaded', reason: '', timedOut: true }, true],
  ['a get that timed out', GET, { type: 'Indeterminate', reason: '' }, true],
  ['a put with an unknown outcome', PUT, { type: 'Indeterminate', reason: '' }, false],
  ['a put during an overload', PUT, { type: 'Overloaded', reason: '' }, false],
] as const)(
  'names the new leader only if the command has no effect: %s',
  async (_, request, outcome, isRedirected) => {
    const fail = () => Promise.reject(etcdError(outcome))
    const routes = [
      unary(quorate.submitCommand, fail),
      unary(etcdKv.put, fail),
      unary(etcdKv.range, fail),
    ]
    const redirect = () => toRpcError({ type: 'NotLeader', leader: 'n2' }, () => 'n2:2379')
    const [route] = withTypedCommands(routes, { commandBytesMax: 100, redirect })
    const call = route?.kind === 'unary' && route.handler(request, {} as CallContext)
    const trailers = await Promise.resolve(call).catch((error: RpcError) => error.trailers)
    expect(trailers).toEqual(
      isRedirected ? redirect().trailers : expect.not.objectContaining(redirect().trailers),
    )
  },
)
