/**
 * Serves PBFT's unordered reads on simulated nodes. To make stale reads as likely as possible, a
 * Byzantine node immediately returns the result of the correct node that lags most.
 */
import { principalOf } from '../consensus/auth.js'
import type { Request } from '../consensus/contract.js'
import type { NodeId } from '../consensus/ids.js'
import { epochOf } from '../consensus/pbft/quorum.js'
import { encodeOk } from '../machine/answers.js'
import type { SessionMachine } from '../machine/machine.js'
import type { UnorderedAnswer } from '../replica/replica.js'
import type { ReplicaReply } from './clients/client.js'

interface ReadNode {
  readonly id: NodeId
  readonly status: { readonly term: number } | null
  readonly machine: SessionMachine | null
  readUnordered(request: Request, reply: (read: UnorderedAnswer | null) => void): void
}

/**
 * Sends an unordered read to a node. A Byzantine node responds from the state of the most outdated
 * of `accomplices`. For a correct node the list is empty.
 */
export function readAt(
  node: ReadNode,
  { request, accomplices }: { request: Request; accomplices: readonly ReadNode[] },
  reply: (answer: ReplicaReply | null) => void,
): void {
  const { session, seq } = request
  const answered = (read: UnorderedAnswer | null): void => {
    if (read === null) return reply(null)
    const view = node.status?.term ?? 0
    reply({ replica: node.id, view, session, seq, answer: read.answer, readEpoch: read.epoch })
  }
  const stale = node.status === null ? null : oldestAnswer(accomplices, request)
  if (stale === null) node.readUnordered(request, answered)
  else answered(stale)
}

function oldestAnswer(nodes: readonly ReadNode[], request: Request): UnorderedAnswer | null {
  const appliedBy = ({ machine }: ReadNode) => machine?.appliedIndex ?? 0
  const [oldest] = nodes
    .filter(({ machine }) => machine?.isBetweenEntries === true)
    .sort((a, b) => appliedBy(a) - appliedBy(b))
  if (oldest?.machine == null) return null
  const result = oldest.machine.query(request.command, { principal: principalOf(request.auth) })
  return { epoch: epochOf(oldest.status?.term ?? 0), answer: encodeOk(result) }
}
