/** Creates the dashboard of a node with its access rules. */
import { fileURLToPath } from 'node:url'
import type { KvMachine } from '../machine/kv/kv-machine.js'
import { connect } from '../rpc/channel.js'
import type { Route } from '../rpc/types.js'
import { admitHttp } from '../server/admission.js'
import { createDashboard, type Dashboard } from '../server/dashboard/dashboard.js'
import { notServing } from '../server/etcd/errors.js'
import type { Identity } from '../server/etcd/users/identity.js'
import type { AuditTrail } from '../server/etcd/users/trail.js'
import type { NodeConfig } from './config.js'
import { callersOf } from './http.js'
import type { NodeReplica } from './node-replica.js'
import type { NodeTls } from './tls.js'

/** This file is one folder below `dist`, compiled or bundled. */
export const PAGES = fileURLToPath(new URL('../web', import.meta.url))

interface Parts {
  readonly replica: NodeReplica
  readonly kv: KvMachine | null
  readonly tls: NodeTls
  readonly audit: AuditTrail
  readonly routes: readonly Route[]
  /** Null if there are no users. */
  readonly identity: Identity | null
  onError(error: unknown, path: string): void
}

export function dashboardOf(config: NodeConfig, parts: Parts): { readonly dashboard?: Dashboard } {
  if (config.dashboard === 'off') return {}
  const { replica, kv, tls, routes, identity, onError } = parts
  const options = tls.toClientPorts === null ? {} : { tls: tls.toClientPorts }
  // Over PBFT every caller has the rights of the node's own key.
  const hasUsers = () => config.protocol === 'raft' && identity?.enabled === true
  // A PBFT replica without a client key has no rights to give.
  const users =
    identity === null ? { needsSignature: () => kv?.auth.enabled === true } : { identity }
  const dashboard = createDashboard({
    admit: (path, context) => admitHttp({ ...users, trail: parts.audit }, path, context),
    access: { names: callersOf(config).hosts, hasUsers },
    folder: PAGES,
    mayWrite: config.dashboard === 'write',
    self: replica.name,
    routes,
    store: kv,
    members: () =>
      replica.members.map(({ id, name }) => ({
        ...{ id, name: name === '' ? id : name },
        endpoint: replica.clientEndpointOf(id),
      })),
    samples: () => replica.recent.samples,
    agreedTimeMs: () => replica.recent.agreedTimeMs(performance.now()),
    connect: (endpoint) => connect(endpoint, {}, options),
    requireRead(context, range) {
      const why = replica.catchingUp()
      if (why !== null) throw notServing(why)
      identity?.requireRead(context, range)
    },
    requireRoot: async (context) => {
      if (identity?.enabled !== true) return
      await identity.untilKnown(context)
      await identity.admitRoot(context)
    },
    passedOn: (context, advice) => identity?.passedOn(context, advice) ?? {},
    onError,
  })
  return { dashboard }
}
