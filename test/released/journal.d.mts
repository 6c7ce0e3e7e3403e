import type { LocalCluster } from '../../src/cli/local/cluster.js'
import type { createNode, QuorateNode } from '../../src/index.js'

export function embedJournal(
  create: typeof createNode,
  cluster: LocalCluster,
  name: string,
): Promise<QuorateNode>
export function appendJournal(nodes: readonly QuorateNode[], text: string): Promise<void>
export function readJournal(node: QuorateNode): Promise<string>
