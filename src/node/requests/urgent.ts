/** The commands of the store that pass a backlog of writes. Leases would expire behind one. */
import { decodeCall } from '../../machine/auth/caller.js'
import { CommandTag } from '../../machine/kv/commands.js'

/** More than a batch of keep-alives. A client could pad one to pass the backlog with any load. */
const URGENT_BYTES_MAX = 48 * 1024

export function isUrgentCommand(command: Uint8Array): boolean {
  if (command.length > URGENT_BYTES_MAX) return false
  const tag = command[0] === CommandTag.AS ? decodeCall(command).command[0] : command[0]
  return (
    tag === CommandTag.LEASE_KEEP_ALIVE || tag === CommandTag.ALARM || tag === CommandTag.COMPACT
  )
}
