/** Finds, sets and clears injected faults. */
import type {
  ClusterAnswer,
  NodeReport,
  NodeStatus,
} from '../../src/diagnostics/dashboard-answers.js'
import { messageOf, post } from './api.js'
import { refreshViews } from './use-polled.js'

export const SLOW_MS = 200

export type Fault = 'cut' | 'slow' | 'none'

/** The nodes that drop, delay or lose what they send, or break the rules of PBFT. */
export function faultyNodes({ nodes }: ClusterAnswer): readonly NodeReport[] {
  return nodes.filter(
    ({ status }) =>
      status !== null && status.blocked.length + status.faults.length + status.lies.length > 0,
  )
}

/** Sets the fault on each link from a node to a peer. Resolves with the failures, or ''. */
export function setFaults(
  links: readonly (readonly [from: NodeReport, to: NodeReport])[],
  fault: Fault,
): Promise<string> {
  return changeEach(
    links.flatMap(([{ name, status }, to]) =>
      status === null ? [] : { name, change: () => setFault(status, to.id, fault) },
    ),
  )
}

/** Sets the fault on a node's link to one peer, keeping other links. Rejects with ApiError. */
async function setFault(status: NodeStatus, to: string, fault: Fault): Promise<void> {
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
}

/** Clears the injected faults of all nodes that respond. Resolves with the failures, or ''. */
export function healAll(cluster: ClusterAnswer): Promise<string> {
  const heal = async ({ id, status }: NodeReport) => {
    await post('partition', { node: id, peers: [] })
    await post('faults', { node: id, targets: [] })
    if (status?.protocol === 'pbft') await post('byzantine', { node: id, kinds: [] })
  }
  return changeEach(
    faultyNodes(cluster).map((node) => ({ name: node.name, change: () => heal(node) })),
  )
}

/** Changes the nodes concurrently, so that one that does not respond delays no other. */
async function changeEach(
  nodes: readonly { readonly name: string; change(): Promise<void> }[],
): Promise<string> {
  const failures = await Promise.all(
    nodes.map(({ name, change }) =>
      change()
        .then(
          () => [],
          (error: unknown) => [`${name} (${messageOf(error)})`],
        )
        .finally(refreshViews),
    ),
  )
  return failures.flat().join(', ')
}
