/**
 * Stub routes for etcd's API on a PBFT node that has no client key and so cannot submit requests.
 * Each method is rejected with that reason, not as an unknown method.
 */
import {
  etcdAuth,
  etcdCluster,
  etcdElection,
  etcdKv,
  etcdLease,
  etcdLock,
  etcdMaintenance,
  etcdWatch,
} from '../../rpc/etcd-services.js'
import { Code, RpcError } from '../../rpc/status.js'
import {
  type Route,
  type StreamMethod,
  streaming,
  type UnaryMethod,
  unary,
} from '../../rpc/types.js'

const WHY =
  'etcdserver: this PBFT node has no etcd API: start it with --client-signing-key-file, or use ' +
  "quorate's own client or gateway, which need not trust a single node. Its commands for the " +
  'store take --cluster-file and --signing-key. With createNode, the option is pbft.clientKeyFile'

const SERVICES = [
  etcdKv,
  etcdWatch,
  etcdLease,
  etcdLock,
  etcdElection,
  etcdCluster,
  etcdAuth,
  etcdMaintenance,
]

/** Returns stubs for all of etcd's methods, except those that `open` serves. */
export function stubEtcdRoutes(open: readonly Route[] = [], why = WHY): Route[] {
  return SERVICES.flatMap((service) => Object.values(service).map(stubRoute(why))).map(
    (shut) => open.find(({ method }) => method.path === shut.method.path) ?? shut,
  )
}

type Method = UnaryMethod<unknown, unknown> | StreamMethod<unknown, unknown>

/** Returns a function that creates a stub route, which rejects every call with this reason. */
export function stubRoute(why: string): (method: Method) => Route {
  const refusal = () => new RpcError(Code.UNIMPLEMENTED, why)
  return (method) => {
    const route =
      method.kind === 'stream'
        ? streaming(method, (stream) => stream.fail(refusal()))
        : unary(method, () => {
            throw refusal()
          })
    return { ...route, isShut: true }
  }
}
