/**
 * `partition` and `heal`. A node drops the messages that it would send, so a partition is
 * configured on the nodes of every group.
 */
import type { Client } from '../../client/client.js'
import {
  type EndpointStatus,
  fetchStatuses,
  MemberNames,
  successfulStatuses,
} from '../cluster-view.js'
import { CliError, EXIT, usageError } from '../errors.js'
import { callEachNode, findNodes, memberIds, namesIn } from '../named-nodes.js'
import { note, print } from '../output.js'
import { type ClientFlags, withOperator } from '../session.js'

interface PartitionFlags extends ClientFlags {
  readonly oneWay?: boolean
  /** The time after which the partition heals (ms). */
  readonly ttl?: number
}

/** Returns the nodes that each node has to block. Nodes in no group stay connected to all. */
export function plan(
  groups: readonly (readonly string[])[],
  oneWay: boolean,
): ReadonlyMap<string, readonly string[]> {
  const blocks = new Map<string, string[]>()
  for (const [i, group] of groups.entries()) {
    const others = groups.filter((_, j) => j !== i).flat()
    for (const name of group) blocks.set(name, oneWay && i > 0 ? [] : others)
  }
  return blocks
}

/** Splits `['n1', 'n2,n3']` into groups of names. Throws CliError. */
export function parseGroups(texts: readonly string[]): string[][] {
  const groups = texts.map((text) =>
    text
      .split(',')
      .map((name) => name.trim())
      .filter((name) => name !== ''),
  )
  const names = groups.flat()
  if (groups.length < 2 || groups.some((group) => group.length === 0))
    throw usageError('partition: expected two groups or more, such as: quorate partition n1 n2,n3')
  const twice = names.find((name, i) => names.indexOf(name) !== i)
  if (twice !== undefined) throw usageError(`partition: ${twice} is named twice`)
  return groups
}

export async function partition(texts: readonly string[], flags: PartitionFlags): Promise<void> {
  const groups = parseGroups(texts)
  const oneWay = flags.oneWay ?? false
  await withOperator(flags, async (client) => {
    const seen = await fetchStatuses(client, flags)
    const known = new MemberNames(seen)
    const blocks = plan(
      groups.map((group) => memberIds(group, seen)),
      oneWay,
    )
    const missing = [...blocks.keys()].filter(
      (name) => !successfulStatuses(seen).some((one) => one.status.name === name),
    )
    await setAll(client, successfulStatuses(seen), (name) => blocks.get(name) ?? [], flags)
    if (missing.length > 0)
      throw new CliError(
        EXIT.unavailable,
        `not reached, so still sending to all nodes: ${missing.map((id) => known.of(id)).join(', ')} (give every node's address with --endpoints)`,
      )
  })
  print(groups.map((group) => group.join(',')).join(oneWay ? ' -/-> ' : ' | '))
}

export async function heal(names: readonly string[], flags: ClientFlags): Promise<void> {
  const wanted = namesIn(names)
  await withOperator(flags, async (client) => {
    const { here, known, left } = await findNodes(client, wanted, flags)
    await setAll(client, here, () => [], flags)
    const healed = here.map(({ status }) => known.of(status.name)).sort()
    if (healed.length > 0) print(`healed ${healed.join(', ')}`)
    const faulty = here.filter(({ status }) => status.faults.length > 0)
    if (faulty.length > 0)
      note(
        `faults stay on ${faulty.map(({ status }) => known.of(status.name)).join(', ')} (to end them: quorate fault clear)`,
      )
    if (left.length > 0)
      throw new CliError(
        EXIT.unavailable,
        `not reached: ${left.join(', ')} (give every node's address with --endpoints; a node that is down clears its partition when it restarts)`,
      )
  })
}

async function setAll(
  client: Client,
  nodes: readonly EndpointStatus[],
  blockedBy: (name: string) => readonly string[],
  flags: PartitionFlags,
): Promise<void> {
  const options = { ttlMs: flags.ttl ?? 0, timeoutMs: flags.commandTimeout }
  await callEachNode(nodes, async ({ endpoint, status }) => {
    await client.setPartition(endpoint, blockedBy(status.name), options)
  })
}
