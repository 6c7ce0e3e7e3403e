/** `quorate scale` on the leader: sets the wanted members, and removes all others. */
import { isNodeId } from '../../consensus/ids.js'
import type { ChangeOutcome } from '../../consensus/member-change.js'
import type { ScaleRequest } from '../../gen/quorate/v1/quorate.js'
import { Code, RpcError } from '../../rpc/status.js'
import { invalid } from '../../server/errors.js'
import { executeChange } from '../members/changes.js'
import type { RaftNode } from '../protocols/raft-membership.js'

const SIZE_MAX = 64

/** Sets the wanted members, by count or by name, and removes all others. Throws RpcError. */
export function scale(
  node: RaftNode,
  { size, names }: ScaleRequest,
  timeoutMs: number,
): Promise<ChangeOutcome> {
  const { autoJoin } = node.config
  if (autoJoin === undefined)
    throw new RpcError(Code.FAILED_PRECONDITION, 'quorate: the leader runs without --auto-join')
  const count = names.length || size
  if (count < 1 || count > SIZE_MAX)
    throw invalid(`expected 1 to ${SIZE_MAX} members, got ${count}`)
  const present = node.members.list.map(({ name }) => name).filter((name) => name !== '')
  const known = [...present, ...autoJoin.peers.map(({ name }) => name)]
  const wanted = names.length > 0 ? [...new Set(names)] : numberedNames(known, size)
  if (wanted === null)
    throw invalid('the members are not numbered like n1, n2, n3: give their names, not a size')
  const odd = wanted.find((name) => !isNodeId(name))
  if (odd !== undefined)
    throw invalid(`${JSON.stringify(odd.slice(0, 300))} is not a valid node name`)
  if (!wanted.some((name) => present.includes(name)))
    throw invalid(`one of the current members has to stay: ${present.join(', ')}`)
  return executeChange(node, { type: 'Scale', wanted }, timeoutMs)
}

/** Returns `size` names of the series in `known` (`web-0`, `web-1`), or null if there is none. */
export function numberedNames(known: readonly string[], size: number): string[] | null {
  const numberOf = (name: string) => /\d{1,9}$/.exec(name)?.[0] ?? ''
  const [first = ''] = [...known].sort((a, b) => Number(numberOf(a)) - Number(numberOf(b)))
  const digits = numberOf(first)
  if (digits === '') return null
  const nameAt = (n: number) => first.slice(0, -digits.length) + `${n}`.padStart(digits.length, '0')
  const series = (length: number) => Array.from({ length }, (_, i) => nameAt(Number(digits) + i))
  // Reject a series with a gap (n1, n2, n7), where even an unchanged size would remove a member.
  const distinct = new Set(known)
  return series(distinct.size).every((name) => distinct.has(name)) ? series(size) : null
}
