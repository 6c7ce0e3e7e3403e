/** Runs a PBFT gateway inside a command. It has no port, so no other process can use its key. */
import { randomBytes } from 'node:crypto'
import { present } from '../base/assert.js'
import { messageOf } from '../base/error-code.js'
import { endpointOf, OWN_GATEWAY } from '../client/endpoints.js'
import { EtcdClient } from '../client/etcd/client.js'
import { nodeSuite } from '../crypto/node.js'
import { Gateway } from '../node/gateway/gateway.js'
import { LocalChannel, type LocalServer } from '../rpc/local-channel.js'
import { keysOf } from './cluster-keys.js'
import { complain, usageError } from './errors.js'
import { type ClientFlags, endpointsOf, tlsOf } from './session.js'

const WATCH_MS = 100

/**
 * Runs `work` through an in-process gateway. Needs a cluster file. Throws CliError, ClientError.
 */
export async function withGateway<T>(
  flags: ClientFlags,
  work: (client: EtcdClient) => Promise<T>,
): Promise<T> {
  if (flags.user !== undefined)
    throw usageError('--user: PBFT identifies users by their keys; use --signing-key')
  if (flags.directory !== undefined)
    throw usageError('expected either --data-dir or --cluster-file, got both')
  const { cluster, signer = nodeSuite.signer(new Uint8Array(randomBytes(32))) } = keysOf(flags)
  const { tls } = tlsOf(flags)
  const gateway = await Gateway.inProcess({
    cluster: present(cluster),
    signer,
    endpoints: endpointsOf(flags).map((one) => endpointOf(one)),
    ...(tls && { replicaTls: tls }),
    commandTimeoutMs: flags.commandTimeout,
    dialTimeoutMs: flags.dialTimeout,
    watchMs: WATCH_MS,
  })
  const server: LocalServer = {
    routes: new Map(
      gateway.routes({ managesUsers: true }).map((route) => [route.method.path, route]),
    ),
    metadata: {},
    onError: (error, path) => complain(`${path}: ${messageOf(error)}`),
  }
  const client = new EtcdClient({
    endpoints: [OWN_GATEWAY],
    requestTimeoutMs: flags.commandTimeout,
    // Disable the client's hedged attempts, because the gateway does its own retries.
    attemptTimeoutMs: Number.POSITIVE_INFINITY,
    dial: (endpoint) => new LocalChannel(endpoint, server),
  })
  try {
    return await work(client)
  } finally {
    client.close()
    await gateway.close()
  }
}
