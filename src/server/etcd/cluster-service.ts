/** etcdserverpb.Cluster: the members. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeId } from '../../consensus/ids.js'
import type { Member } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { etcdCluster } from '../../rpc/etcd-services.js'
import { Code, RpcError } from '../../rpc/status.js'
import { type CallContext, type Route, unary } from '../../rpc/types.js'
import type { EtcdBackend } from './backend.js'
import { etcdError, notServing } from './errors.js'
import type { Headers } from './header.js'
import type { EtcdIds } from './ids.js'
import {
  changeError,
  type MemberChanges,
  memberChangeRoutes,
  requirePeerUrls,
} from './member-changes.js'

/** Time between two checks whether a change is committed. */
const COMMIT_PAUSE_MS = 5

export interface ListedMember {
  readonly name: NodeId
  /** The address of the member's peer port: `host:port` or `https://host:port`. */
  readonly address: string
  readonly others?: readonly string[]
  /** The member's display name. Default: its name in the cluster's log. */
  readonly label?: string
  readonly isLearner?: boolean
}

export interface ClusterParts {
  readonly backend: EtcdBackend
  readonly headers: Headers
  readonly ids: EtcdIds
  readonly members: () => readonly ListedMember[]
  /** Changes the membership. Absent if it cannot be changed through this API. */
  readonly changes?: MemberChanges
  /** Returns a member's client endpoints, each as `host:port` or a URL. Empty while unknown. */
  clientEndpointsOf(name: NodeId): readonly string[]
}

export function clusterRoutes(parts: ClusterParts): Route[] {
  const { ids } = parts
  /** Rejects a member change with advice on the PBFT command to use, or with "member not found". */
  const refuse = (request: { readonly ID: string }) => {
    if (ids.nameOf(request.ID) === null)
      throw new RpcError(Code.NOT_FOUND, 'etcdserver: member not found')
    throw changeError({ type: 'Unsupported' })
  }
  const { changes } = parts
  const changing: Route[] =
    changes !== undefined
      ? memberChangeRoutes({ ...parts, changes, members: () => listMembers(parts) })
      : [
          unary(etcdCluster.memberAdd, ({ peerURLs }) => {
            requirePeerUrls(peerURLs)
            throw changeError({ type: 'Unsupported' })
          }),
          unary(etcdCluster.memberRemove, refuse),
          unary(etcdCluster.memberUpdate, refuse),
          unary(etcdCluster.memberPromote, refuse),
        ]
  return [
    unary(etcdCluster.memberList, async ({ linearizable }, context) => {
      if (linearizable) await confirm(parts, context)
      // The header has no revision, as in etcd.
      return { header: parts.headers.of(0), members: listMembers(parts) }
    }),
    ...changing,
  ]
}

/** MemberList from local state, for a PBFT node that cannot submit requests. */
export function localMemberListRoute(parts: Omit<ClusterParts, 'backend' | 'changes'>): Route {
  return unary(etcdCluster.memberList, () => ({
    header: parts.headers.of(0),
    members: listMembers(parts),
  }))
}

/** Resolves when this node's member list is current, and contains no uncommitted change. */
async function confirm({ backend, changes }: ClusterParts, context: CallContext): Promise<void> {
  if (!backend.serving()) throw notServing()
  const until = performance.now() + Math.min(context.remainingMs(), backend.commandTimeoutMs)
  const outcome = await backend.read(until - performance.now())
  // `Unsupported` means PBFT, where no read is needed and this node's list is used as it is.
  if (outcome.type !== 'Ready' && outcome.type !== 'Unsupported') throw etcdError(outcome)
  while (changes?.isChanging() === true) {
    if (performance.now() >= until) throw changeError({ type: 'Refused', refusal: 'busy' })
    await sleep(COMMIT_PAUSE_MS)
  }
}

export function listMembers({
  members,
  ids,
  clientEndpointsOf,
}: Pick<ClusterParts, 'members' | 'ids' | 'clientEndpointsOf'>): Member[] {
  return members().map(({ name, address, others = [], label = name, isLearner = false }) => ({
    ID: ids.memberOf(name),
    name: label,
    peerURLs: [address, ...others].map(urlOf),
    clientURLs: clientEndpointsOf(name)
      .filter((endpoint) => endpoint !== '')
      .map(urlOf),
    isLearner,
  }))
}

function urlOf(endpoint: string): string {
  return endpoint.includes('://') ? endpoint : `http://${endpoint}`
}
