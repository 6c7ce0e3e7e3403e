/** An EtcdClient that calls its node's services directly. Like `submit`, it needs no login. */
import { dialWith } from '../../client/dial.js'
import { OWN_NODE } from '../../client/endpoints.js'
import { EtcdClient } from '../../client/etcd/client.js'
import type { EtcdClientOptions } from '../../client/etcd/options.js'
import { LocalChannel, type LocalServer } from '../../rpc/local-channel.js'
import { OWN_STORE, type OwnStore } from '../../tables/store/own-store.js'
import type { Node } from '../node.js'
import { etcdRoutes } from '../ports/etcd.js'
import { NodeStore } from './node-store.js'

class LocalClient extends EtcdClient {
  readonly #store: NodeStore | null

  constructor(store: NodeStore | null, options: EtcdClientOptions) {
    super(options)
    this.#store = store
  }

  get [OWN_STORE](): OwnStore | null {
    return this.#store
  }

  override close(): void {
    this.#store?.close()
    super.close()
  }
}

export function localClient(node: Node): EtcdClient {
  const { requests, tls, life, log } = node
  const server: LocalServer = {
    routes: new Map(etcdRoutes(node, 'own').map((route) => [route.method.path, route])),
    metadata: requests.users?.identity.proofOfProcess() ?? {},
    onError: (error, path) => log.error({ err: error, path }, 'a call failed'),
  }
  const dialMember = dialWith(tls.toClientPorts)
  const client = new LocalClient(NodeStore.of(node), {
    endpoints: [OWN_NODE],
    // Never resend a slow request, which would only add load to this same process.
    attemptTimeoutMs: Number.POSITIVE_INFINITY,
    dial: (endpoint) =>
      endpoint === OWN_NODE ? new LocalChannel(endpoint, server) : dialMember(endpoint),
  })
  if (life.hasEnded) client.close()
  else life.atEnd('replica', () => client.close())
  return client
}
