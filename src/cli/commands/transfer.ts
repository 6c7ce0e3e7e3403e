/** `transfer-leader`: requests the transfer and waits until it has happened. */
import { setTimeout as sleep } from 'node:timers/promises'
import {
  fetchStatuses,
  MemberNames,
  type StatusResult,
  successfulStatuses,
} from '../cluster-view.js'
import { CliError, EXIT, usageError } from '../errors.js'
import { print } from '../output.js'
import { type ClientFlags, withClient } from '../session.js'

const POLL_INTERVAL_MS = 50

export async function transfer(name: string, flags: ClientFlags): Promise<void> {
  await withClient(flags, async (client) => {
    const end = performance.now() + flags.commandTimeout
    const before = await fetchStatuses(client, flags)
    const members = new MemberNames(before)
    const id = members.idOf(name)
    if (id === null && members.all.length > 0)
      throw usageError(
        `${name} is not a member of this cluster; members: ${members.all.join(', ')}`,
      )
    if (reportedLeader(before) !== id) {
      await client.transferLeadership(id ?? name)
      while (reportedLeader(await fetchStatuses(client, flags)) !== (id ?? name)) {
        if (performance.now() > end)
          throw new CliError(
            EXIT.unknown,
            `${name} did not become the leader in time; check with quorate status whether it is connected and caught up`,
          )
        await sleep(POLL_INTERVAL_MS)
      }
    }
    print(`${name} leads`)
  })
}

/** Returns the leader that any node reports, since the leader itself may not be an endpoint. */
function reportedLeader(seen: readonly StatusResult[]): string | undefined {
  const statuses = successfulStatuses(seen).map(({ status }) => status)
  return statuses.filter(({ leader }) => leader !== '').sort((a, b) => b.term - a.term)[0]?.leader
}
