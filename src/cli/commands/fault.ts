/**
 * `fault network`, `fault byzantine` and `fault clear`. Network faults apply to messages that a
 * node sends, are kept in memory only, and replace earlier ones.
 */
import type { Client } from '../../client/client.js'
import { DELAY_MS_MAX, EVERY_PEER, problemOf } from '../../consensus/fault-injection/link.js'
import type { TargetFaults } from '../../gen/quorate/v1/faults.js'
import type { MemberNames } from '../cluster-view.js'
import { CliError, EXIT, usageError } from '../errors.js'
import { faultsText } from '../format/status.js'
import { callEachNode, findNodes, namesIn } from '../named-nodes.js'
import { print } from '../output.js'
import { type ClientFlags, withOperator } from '../session.js'

interface FaultFlags extends ClientFlags {
  readonly to?: string
  readonly loss?: number
  /** The delay of each message (ms). */
  readonly delay?: number
  /** The maximum random delay on top of `delay` (ms). */
  readonly jitter?: number
  readonly duplicate?: number
  readonly reorder?: number
  /** The time after which the faults are removed (ms). */
  readonly ttl?: number
}

/** Returns the faults to set on a node. Throws CliError if there are none. */
export function targetsOf(flags: Omit<FaultFlags, keyof ClientFlags>): TargetFaults[] {
  const delayMinMs = flags.delay ?? 0
  const faults = {
    loss: flags.loss ?? 0,
    duplication: flags.duplicate ?? 0,
    reorder: flags.reorder ?? 0,
    delayMinMs,
    delayMaxMs: delayMinMs + (flags.jitter ?? 0),
  }
  if (Object.values(faults).every((value) => value === 0))
    throw usageError(
      'fault network: expected some of --loss, --delay, --jitter, --duplicate and --reorder above 0 (to remove faults: quorate fault clear)',
    )
  if (faults.delayMaxMs > DELAY_MS_MAX) {
    const given = flags.jitter === undefined ? '--delay' : '--delay plus --jitter'
    throw usageError(
      `${given}: expected at most ${DELAY_MS_MAX / 1_000}s, got ${faults.delayMaxMs / 1_000}s`,
    )
  }
  const names = namesIn(flags.to === undefined ? [] : [flags.to])
  if (flags.to !== undefined && names.length === 0)
    throw usageError('--to: expected names of nodes, such as n2,n3')
  const targets = (names.length === 0 ? [EVERY_PEER] : names).map((nodeId) => ({
    nodeId,
    ...faults,
  }))
  for (const target of targets) {
    const problem = problemOf(target)
    if (problem !== null) throw usageError(`fault network: ${problem}`)
  }
  return targets
}

export async function faultNetwork(texts: readonly string[], flags: FaultFlags): Promise<void> {
  const targets = targetsOf(flags)
  await onNodes(texts, flags, async (client, endpoint, known) => {
    const options = { ttlMs: flags.ttl ?? 0, timeoutMs: flags.commandTimeout }
    const byId = targets.map((one) => ({ ...one, nodeId: known.idOf(one.nodeId) ?? one.nodeId }))
    await client.setFaults(endpoint, byId, options)
    return `to ${faultsText(targets)}`
  })
}

/** Removes network faults, and also Byzantine behaviour, which would count against f. */
export async function faultClear(texts: readonly string[], flags: ClientFlags): Promise<void> {
  await onNodes(texts, flags, async (client, endpoint) => {
    const options = { timeoutMs: flags.commandTimeout }
    await client.setFaults(endpoint, [], options)
    await client.setByzantine(endpoint, [], options)
    return 'cleared'
  })
}

/**
 * Makes a replica Byzantine, as in `fault byzantine n4 equivocate`. Without `kinds`, shows the
 * current behaviours and how often they acted. The kind `clear` removes them.
 */
export async function faultByzantine(
  name: string,
  kinds: readonly string[],
  flags: ClientFlags,
): Promise<void> {
  const behaviours = namesIn(kinds)
  await onNodes([name], flags, async (client, endpoint) => {
    const options = { timeoutMs: flags.commandTimeout }
    if (behaviours.length > 0) {
      const wanted = behaviours.length === 1 && behaviours[0] === 'clear' ? [] : behaviours
      await client.setByzantine(endpoint, wanted, options)
    }
    const acts = await client.byzantine(endpoint, options)
    if (acts.length === 0) return 'honest'
    return acts.map(({ kind, acted }) => `${kind} (acted ${acted} times)`).join(', ')
  })
}

/** Applies faults to the named nodes or to all, and prints the results. */
async function onNodes(
  texts: readonly string[],
  flags: ClientFlags,
  tell: (client: Client, endpoint: string, known: MemberNames) => Promise<string>,
): Promise<void> {
  const wanted = namesIn(texts)
  await withOperator(flags, async (client) => {
    const { here, known, left } = await findNodes(client, wanted, flags)
    await callEachNode(here, async ({ endpoint, status }) => {
      print(`${known.of(status.name)}: ${await tell(client, endpoint, known)}`)
    })
    if (left.length > 0)
      throw new CliError(
        EXIT.unavailable,
        `not reached: ${left.join(', ')} (give every node's address with --endpoints; a node that is down clears its faults when it restarts)`,
      )
  })
}
