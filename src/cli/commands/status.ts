/** `status`: shows the cluster's problems and the state of each node. */
import type { Client } from '../../client/client.js'
import { isAdvisory } from '../../diagnostics/problems.js'
import {
  fetchStatuses,
  noResponseError,
  type StatusResult,
  successfulStatuses,
  whySilent,
} from '../cluster-view.js'
import { EXIT } from '../errors.js'
import { columnsOf, fitToWidth, wrapText } from '../format/narrow.js'
import {
  collectProblems,
  findDivergedMembers,
  noAnswer,
  printProblems,
} from '../format/problems.js'
import {
  archiveLines,
  machineLines,
  missingMemberLines,
  statusJson,
  statusTable,
} from '../format/status.js'
import { epochLines, suspicionLines } from '../format/status-pbft.js'
import { printTable } from '../format/table.js'
import { note, print, printJson } from '../output.js'
import { type ClientFlags, withClient } from '../session.js'

interface StatusFlags extends ClientFlags {
  readonly json?: boolean
  readonly cluster?: boolean
  /** The lowest severity of a problem that fails the command. If absent, no problem fails it. */
  readonly check?: string
}

/** Throws CliError if no node reports its status. */
export async function status(flags: StatusFlags): Promise<number> {
  const { seen, problems } = await withClient(flags, async (client) => {
    const lookAt = async (endpoints: readonly string[]): Promise<StatusResult[]> =>
      endpoints.length === 0
        ? []
        : lookAndDiagnose(client, { ...flags, endpoints: endpoints.join() })
    const given = await lookAndDiagnose(client, flags)
    const others = flags.cluster === true ? otherEndpoints(given) : []
    const all = [...given, ...(await lookAt(others))]
    return {
      seen: all,
      problems: [...(await findDivergedMembers(all, lookAt)), ...collectProblems(all)],
    }
  })
  if (flags.directory?.isBorrowed)
    note(`no program has ${flags.dataDir} open; a command runs its node`)
  const isSilent = successfulStatuses(seen).length === 0
  if (flags.json === true) printJson(statusJson(seen, problems))
  else {
    const { cause, next } = whySilent(seen)
    printProblems(isSilent && problems.length === 0 ? [noAnswer(cause, next)] : problems)
    const columns = columnsOf(process.stdout)
    const { head, rows, lines } = fitToWidth(statusTable(seen), columns)
    printTable(head, rows)
    const notes = [epochLines, suspicionLines, missingMemberLines, machineLines, archiveLines]
    for (const line of [...lines, ...notes.flatMap((linesOf) => linesOf(seen))])
      print(wrapText(line, columns))
  }
  if (isSilent) throw noResponseError(seen)
  const fails = problems.some(
    (one) => !isAdvisory(one) && (flags.check === 'warning' || flags.check === one.severity),
  )
  return fails ? EXIT.generic : EXIT.ok
}

/**
 * Fetches each node's status, or else its diagnosis. A node without a quorum cannot log a user in,
 * and a node that waits to join has no status, but both report why without a login.
 */
async function lookAndDiagnose(client: Client, flags: ClientFlags): Promise<StatusResult[]> {
  const timeoutMs = Math.min(flags.commandTimeout, flags.dialTimeout)
  const seen = await fetchStatuses(client, flags)
  return await Promise.all(
    seen.map(async (one) => {
      if ('status' in one) return one
      const diagnosed = await client.diagnose(one.endpoint, { timeoutMs }).catch(() => undefined)
      return diagnosed === undefined ? one : { ...one, diagnosed }
    }),
  )
}

/** Returns the client endpoints of the other members that have not been queried yet. */
function otherEndpoints(seen: readonly StatusResult[]): string[] {
  const all = successfulStatuses(seen)
  const plain = (endpoint: string) => endpoint.replace(/^https?:\/\//, '')
  const others = all
    .flatMap(({ status }) => status.peers)
    .filter(({ name }) => !all.some(({ status }) => status.name === name))
    .flatMap(({ clientEndpoint }) => clientEndpoint ?? [])
    .filter((endpoint) => !seen.some((one) => plain(one.endpoint) === plain(endpoint)))
  return [...new Set(others)]
}
