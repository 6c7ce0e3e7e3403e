import { expect, it } from 'vitest'
import { quorate } from '../../../src/rpc/services.js'
import { messageFor, type RpcError } from '../../../src/rpc/status.js'
import { type CallContext, unary } from '../../../src/rpc/types.js'
import { unavailable } from '../../../src/server/errors.js'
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
