/** Reports PBFT replicas whose client keys differ from their peers' or their cluster file's. */
import { equalBytes } from '../../base/bytes.js'
import { faultsMax } from '../../consensus/pbft/quorum.js'
import { problem } from '../../diagnostics/problems.js'
import type { ClientListSummary } from '../../gen/quorate/peer/v1/peer.js'
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import type { Node } from '../node.js'

export function clientListProblems({ protocol, members, communicator, name }: Node): Problem[] {
  const { clientList } = protocol
  if (clientList === undefined) return []
  const lists = new Map<string, ClientListSummary>()
  for (const { id } of members.list) {
    const list = id === name ? clientList.summary : communicator.clientListOf(id)
    if (list !== undefined) lists.set(members.nameOf(id), list)
  }
  return [
    ...differingLists(lists, faultsMax(members.list.length)),
    ...ignoredFile(members.nameOf(name), clientList.rejection),
  ]
}

/**
 * Reports each replica whose list of client keys differs from those of more than f others, and so
 * from a correct replica's. While the correct replicas agree, faulty ones cannot get them reported.
 */
export function differingLists(
  lists: ReadonlyMap<string, ClientListSummary>,
  f: number,
): Problem[] {
  return [...lists].flatMap(([member, own]) => {
    const others = [...lists].filter(
      ([, list]) => list.acceptsAny !== own.acceptsAny || !equalBytes(list.digest, own.digest),
    )
    if (others.length <= f) return []
    const peers = others.map(([name, list]) => `${name} (${sizeOf(list)})`).join(', ')
    return problem('client-lists-differ', {
      member,
      what: `${member} and its peers accept different client keys, so writes may stall`,
      cause: `its list (${sizeOf(own)}) differs from those of ${peers}`,
      next: 'compare `quorate cluster-file show` on all replicas, and give them the same clients. Do not use a new key or stop a replica until then',
    })
  })
}

function sizeOf({ acceptsAny, count }: ClientListSummary): string {
  if (acceptsAny) return 'any key'
  return count === 1 ? '1 key' : `${count} keys`
}

function ignoredFile(member: string, cause: string | null): Problem[] {
  if (cause === null) return []
  const what = `${member} ignores a change of its cluster file, and keeps its current keys`
  const next = `correct the file before ${member} restarts. If the change is intended and needs a restart, restart ${member}`
  return [problem('cluster-file-ignored', { member, what, cause, next })]
}
