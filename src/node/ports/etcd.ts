import type { Route } from '../../rpc/types.js'
import { admitted } from '../../server/admission.js'
import { ownListRoute } from '../../server/etcd/cluster-service.js'
import { etcdRoutesOf } from '../../server/etcd/routes.js'
import { shutEtcdRoutes } from '../../server/etcd/shut.js'
import { memberListing } from '../members/etcd-ids.js'
import type { Node } from '../node.js'

export function etcdRoutes(node: Node): Route[] {
  const { config, replica, requests, members, status } = node
  const { users, audit: trail } = requests
  const { store } = node.data
  if (store === null) return []
  const { kv, hub, space, backups, defragmenter } = store
  const listing = memberListing(node)
  if (users === null) {
    const needsSignature = () => kv.auth.enabled
    return shutEtcdRoutes(admitted([ownListRoute(listing)], { needsSignature, trail }))
  }
  const changes = members.changes()
  return etcdRoutesOf({
    ...listing,
    ...{ backend: requests.client, users, trail },
    ...{ store: kv, hub, space, backups, defragmenter },
    ...(changes === null ? {} : { changes }),
    isLearner: () => members.list.some(({ id, isLearner }) => isLearner && id === node.name),
    progressMs: config.limits.watchProgressMs,
    times: status.metrics.times,
    electionTimeoutMs: config.timing.electionTimeoutMs,
    leaderKnown: () => status.leaderKnown,
    leaderlessMs: () => status.leaderlessMs,
    unavailable: () => replica.unavailable(),
    hasStarted: () => status.readiness.hasStarted,
    transferLeadership: (to) => members.transferLeadership(to),
    status: () => {
      const { leader, term, committed: commitIndex, isLearner } = status.numbers()
      const problems = leader === null ? ['etcdserver: no leader'] : []
      const appliedIndex = replica.appliedIndex()
      return { leader, term, commitIndex, appliedIndex, problems, isLearner }
    },
  })
}
