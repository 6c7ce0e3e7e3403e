/**
 * etcd's API of a member that runs a custom state machine. It has only the operators' calls, which
 * need no key-value store: members, status, health and backups.
 */
import { latin1Decode } from '../../base/latin1.js'
import {
  AlarmRequest,
  AlarmRequest_AlarmAction,
  AlarmResponse,
  RangeRequest,
  RangeResponse,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { etcdKv, etcdMaintenance } from '../../rpc/etcd-services.js'
import { Code, RpcError } from '../../rpc/status.js'
import { type Route, unary } from '../../rpc/types.js'
import { type MemberView, withAdmission } from '../admission.js'
import { type ClusterParts, clusterRoutes } from './cluster-service.js'
import { notServing } from './errors.js'
import { type MemberParts, memberRoutes } from './maintenance-service.js'
import { stubEtcdRoutes, stubRoute } from './stub-routes.js'
import type { AuditTrail } from './users/trail.js'

const NO_STORE = 'quorate: this node runs a custom state machine, and has no key-value store'
const NO_BACKUP =
  'quorate: this node serves no backups without pbft.clientKeyFile: use node.backup()'

interface Parts extends ClusterParts, MemberView, Omit<MemberParts, 'store' | 'space'> {
  readonly trail: AuditTrail
  /** True for a PBFT node without a client key, which serves no backups with any machine. */
  readonly isStateClosed: boolean
  diskBytes(): number
  /** Checks for a quorum. Resolves with null if this member is healthy, or else with the reason. */
  unhealthy(): Promise<string | null>
}

export function routesWithoutStore(parts: Parts): Route[] {
  const { headers, trail } = parts
  const store = () => ({ revision: 0, alarms: [], bytesHeld: parts.diskBytes() })
  const routes = [
    ...(parts.isStateClosed ? [stubRoute(NO_BACKUP)(etcdMaintenance.snapshot)] : []),
    ...clusterRoutes(parts),
    ...memberRoutes({ ...parts, store, space: { quotaBytes: null } }),
    // etcd's tools check a member's health by reading the key `health` and listing the alarms.
    unary(etcdKv.range, async (request) => {
      requireThat(() => latin1Decode(RangeRequest.decode(request).key) === 'health')
      const why = await parts.unhealthy()
      if (why !== null) throw notServing(why)
      return RangeResponse.encode({
        header: headers.of(0),
        kvs: [],
        more: false,
        count: 0,
      }).finish()
    }),
    unary(etcdMaintenance.alarm, (request) => {
      requireThat(() => AlarmRequest.decode(request).action === AlarmRequest_AlarmAction.GET)
      return AlarmResponse.encode({ header: headers.of(0), alarms: [] }).finish()
    }),
  ]
  return stubEtcdRoutes(withAdmission(routes, { member: parts, trail }), NO_STORE)
}

/** Throws UNIMPLEMENTED unless `isServed` returns true. It may throw for a malformed request. */
function requireThat(isServed: () => boolean): void {
  try {
    if (isServed()) return
  } catch {}
  throw new RpcError(Code.UNIMPLEMENTED, NO_STORE)
}
