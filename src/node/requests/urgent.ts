/** Selects the commands that may overtake a backlog of writes, such as lease keep-alives. */
import { decodeCall } from '../../machine/auth/caller.js'
import { CommandTag } from '../../machine/kv/commands.js'

/**
 * The size limit of a command that may skip the queue. It fits a batch of keep-alives, but stops a
 * client from padding such a command to overload the node.
 */
export const URGENT_BYTES_MAX: number = 48 * 1024

export function isUrgentCommand(command: Uint8Array): boolean {
  if (command.length > URGENT_BYTES_MAX) return false
  const tag = command[0] === CommandTag.AS ? decodeCall(command).command[0] : command[0]
  return (
    tag === CommandTag.LEASE_KEEP_ALIVE || tag === CommandTag.ALARM || tag === CommandTag.COMPACT
  )
}
