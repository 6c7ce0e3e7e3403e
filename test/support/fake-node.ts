/** One object that stands in for all parts of a node. */
import type { RaftNode } from '../../src/node/protocols/raft-membership.js'
import type { ServedNode } from '../../src/server/served-node.js'

type Flat<N extends ServedNode> = N['replica'] & N['requests'] & N['members'] & N['status']

export type ServedParts = Flat<ServedNode> & { readonly name: string }
export type RaftParts = Partial<Flat<RaftNode> & { readonly name: string }>

export function nodeOf(parts: Partial<ServedParts> | RaftParts): RaftNode {
  if (!('firstFeatures' in parts)) Object.assign(parts, { firstFeatures: { hasBaseline: true } })
  const node = { replica: parts, requests: parts, members: parts, status: parts }
  return { name: parts.name, ...node } as unknown as RaftNode
}
