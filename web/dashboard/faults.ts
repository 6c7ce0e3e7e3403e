/** Finds, sets and clears injected faults. */
import type { ClusterAnswer, NodeReport, NodeStatus } from '../../src/replica/dashboard-answers.js'
import { post } from './api.js'

export const SLOW_MS = 200

export type Fault = 'cut' | 'slow' | 'none'

/** A window event that the page fires after it has changed the cluster, to refresh its views. */
export const CLUSTER_CHANGED_EVENT = 'quorate-changed'

/** The nodes that drop, delay or lose what they send, or break the rules of PBFT. */
export function faultyNodes({ nodes }: ClusterAnswer): readonly NodeReport[] {
  return nodes.filter(
    ({ status }) =>
      status !== null && status.blocked.length + status.faults.length + status.lies.length > 0,
  )
}

/** Sets the fault on a node's link to one peer, keeping other links. Rejects with ApiError. */
export async function setFault(status: NodeStatus, to: string, fault: Fault): Promise<void> {
  const node = status.name
  const isCut = status.blocked.includes(to)
  if (isCut !== (fault === 'cut')) {
    const others = status.blocked.filter((name) => name !== to)
    await post('partition', { node, peers: fault === 'cut' ? [...others, to] : others })
  }
  const isSlow = status.faults.some(({ nodeId }) => nodeId === to)
  if (isSlow || fault === 'slow') {
    const others = status.faults.filter(({ nodeId }) => nodeId !== to)
    const slow = { nodeId: to, delayMinMs: SLOW_MS, delayMaxMs: SLOW_MS }
    await post('faults', { node, targets: fault === 'slow' ? [...others, slow] : others })
  }
  dispatchEvent(new Event(CLUSTER_CHANGED_EVENT))
}

/** Clears all injected faults on all nodes. Rejects with ApiError. */
export async function healAll(cluster: ClusterAnswer): Promise<void> {
  for (const { id, status } of faultyNodes(cluster)) {
    await post('partition', { node: id, peers: [] })
    await post('faults', { node: id, targets: [] })
    if (status?.protocol === 'pbft') await post('byzantine', { node: id, kinds: [] })
  }
  dispatchEvent(new Event(CLUSTER_CHANGED_EVENT))
}
