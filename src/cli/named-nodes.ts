/** Finds the nodes that a command names, or all of them, and sends each the same request. */
import type { Client } from '../client/client.js'
import { mayFollowHint } from '../client/endpoints.js'
import { Code } from '../rpc/status.js'
import {
  type EndpointStatus,
  fetchStatuses,
  MemberNames,
  membersOf,
  noResponseError,
  type StatusResult,
  successfulStatuses,
} from './cluster-view.js'
import { CliError, complain, exitCodeOf, lineOf, usageError } from './errors.js'
import { type ClientFlags, endpointsOf, withMember } from './session.js'

interface NamedNodes {
  readonly here: readonly EndpointStatus[]
  readonly known: MemberNames
  /** Names of the nodes that do not respond. */
  readonly left: readonly string[]
}

/** Splits `['n1, n2', 'n3']` into names without duplicates. */
export function namesIn(texts: readonly string[]): string[] {
  const names = texts.flatMap((text) => text.split(',')).map((name) => name.trim())
  return [...new Set(names.filter((name) => name !== ''))]
}

/**
 * Finds the named nodes, or all if `names` is empty. Throws CliError if no node responds or a name
 * is unknown.
 */
export async function findNodes(
  client: Client,
  names: readonly string[],
  flags: ClientFlags,
): Promise<NamedNodes> {
  const seen = await fetchStatuses(client, flags)
  const ids = memberIds(names, seen)
  const here = successfulStatuses(seen).filter(
    ({ status }) => ids.length === 0 || ids.includes(status.name),
  )
  const reached = new Set(here.map(({ status }) => status.name))
  const all = ids.length > 0 ? ids : membersOf(seen)
  const known = new MemberNames(seen)
  return { here, known, left: all.filter((id) => !reached.has(id)).map((id) => known.of(id)) }
}

/** Gets the status of the endpoints and, if members are missing, of their listed client URLs. */
export async function fetchMemberStatuses(
  client: Client,
  flags: ClientFlags,
): Promise<StatusResult[]> {
  const seen = await fetchStatuses(client, flags)
  const found = new Set(successfulStatuses(seen).map(({ status }) => status.name))
  if (membersOf(seen).every((id) => found.has(id))) return seen
  const brief = { ...flags, commandTimeout: Math.min(flags.commandTimeout, flags.dialTimeout) }
  // Ignore a failure, because a PBFT replica without a client key serves no member list.
  const list = await withMember(brief, (etcd) => etcd.memberList({ linearizable: false })).catch(
    () => null,
  )
  const asked = seen.map(({ endpoint }) => endpoint)
  const urls = list?.members.flatMap(({ clientURLs }) => clientURLs.slice(0, 1)) ?? []
  const endpoints = urls.filter((url) => mayFollowHint(asked, url)).join()
  if (endpoints === '') return seen
  const others = endpointsOf({ ...flags, endpoints }).filter((one) => !asked.includes(one))
  if (others.length === 0) return seen
  return [...seen, ...(await fetchStatuses(client, { ...flags, endpoints: others.join() }))]
}

/** Resolves member ids or names to ids. Throws CliError if no node responds or one is unknown. */
export function memberIds(texts: readonly string[], seen: readonly StatusResult[]): string[] {
  if (successfulStatuses(seen).length === 0) throw noResponseError(seen)
  const known = new MemberNames(seen)
  return texts.map((text) => {
    const id = known.idOf(text)
    if (id !== null) return id
    throw usageError(`${text}: expected names of this cluster's nodes: ${known.all.join(', ')}`)
  })
}

/** Sends the request to every node, even if one rejects it, and reports the first error. */
export async function callEachNode(
  nodes: readonly EndpointStatus[],
  tell: (node: EndpointStatus) => Promise<void>,
): Promise<void> {
  const failures = await Promise.all(
    nodes.map(async (node) => {
      try {
        await tell(node)
        return null
      } catch (error) {
        return { name: node.status.name, endpoint: node.endpoint, error }
      }
    }),
  )
  const bad = failures.filter((failure) => failure !== null)
  const [first] = bad
  if (first === undefined) return
  for (const { name, endpoint, error } of bad.slice(1))
    complain(`${name} (${endpoint}): ${whyRefused(error)}`)
  throw new CliError(
    exitCodeOf(first.error),
    `${first.name} (${first.endpoint}) refused: ${whyRefused(first.error)}`,
  )
}

/** Explains a failed fault injection call. Its RPCs exist only with --enable-fault-injection. */
function whyRefused(error: unknown): string {
  const isOff = error instanceof Error && 'code' in error && error.code === Code.UNIMPLEMENTED
  return isOff
    ? 'fault injection is disabled; start it with --enable-fault-injection, as quorate dev does'
    : lineOf(error)
}
