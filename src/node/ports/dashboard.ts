/** Creates the dashboard of a node with its access rules. */

import { warningOf } from '../../diagnostics/problems.js'
import { connect } from '../../rpc/channel.js'
import type { Route } from '../../rpc/types.js'
import { admitHttp } from '../../server/admission.js'
import { createDashboard, type Dashboard } from '../../server/dashboard/dashboard.js'
import { unavailable } from '../../server/errors.js'
import { notServing } from '../../server/etcd/errors.js'
import type { Node } from '../node.js'
import { pagesFolder } from '../pages.js'
import { allowedCallersOf } from './http.js'

export function dashboardOf(
  node: Node,
  routes: readonly Route[],
  onError: (error: unknown, path: string) => void,
): { readonly dashboard?: Dashboard } {
  const { config, tls, requests } = node
  if (config.dashboard === 'off') return {}
  const { kv } = node.replica
  const identity = requests.users?.identity ?? null
  const options = tls.toClientPorts === null ? {} : { tls: tls.toClientPorts }
  // With PBFT the dashboard has no login: every caller has the permissions of the node's own key.
  const hasUsers = () => requests.signed === null && identity?.enabled === true
  // A PBFT replica without a client key cannot act for callers, so they would need a signature.
  const users =
    identity === null ? { needsSignature: () => kv?.auth.enabled === true } : { identity }
  const dashboard = createDashboard({
    admit: (path, context) =>
      admitHttp({ ...users, trail: requests.audit }, path, context).catch((error: unknown) => {
        // If the node has no quorum, report that instead of the authentication error. Otherwise the
        // page would ask for a login, which needs a quorum.
        const problem = node.status.diagnose().problems.find(({ kind }) => kind === 'no-quorum')
        throw problem === undefined ? error : unavailable(warningOf(problem))
      }),
    access: { names: allowedCallersOf(config).hosts, hasUsers },
    folder: pagesFolder(),
    mayWrite: config.dashboard === 'write',
    self: node.name,
    routes,
    store: kv,
    watchers: requests.client.watchers,
    members: () =>
      node.members.list.map(({ id, name }) => ({
        ...{ id, name: name === '' ? id : name },
        endpoint: node.members.clientEndpointOf(id),
      })),
    gauges: async () =>
      identity === null && kv?.auth.enabled === true
        ? []
        : ((await node.status.tables?.gauges(node.life.clock.wall())) ?? []),
    samples: () => node.status.recent.samples,
    agreedTimeMs: () => node.status.recent.agreedTimeMs(performance.now()),
    connect: (endpoint) => connect(endpoint, {}, options),
    userOf: (context) => (hasUsers() ? (identity?.nameOf(context) ?? '') : ''),
    requireRead(context, range) {
      const why = node.status.catchingUp()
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
