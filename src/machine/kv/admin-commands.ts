/** Atomically executes the commands of an administrative change that a quorum has signed. */
import type { UnsignedAdminChange } from '../../consensus/admin-change.js'
import { applyQuorumAuthChange } from '../auth/auth-commands.js'
import { AuthStore } from '../auth/auth-store.js'
import { isDisarmAll } from './alarm-commands.js'
import { decodeCommand } from './commands.js'
import { KV_ERRORS } from './errors.js'
import type { Store } from './store.js'
import { checkCommand } from './validate.js'

/** Returns null on success. Otherwise it changes nothing, and returns the reason. */
export function runAdminCommands(
  { auth, alarms }: Pick<Store, 'auth' | 'alarms'>,
  { commands, replacesUsers }: UnsignedAdminChange,
): string | null {
  const { users, roles } = replacesUsers ? { users: [], roles: [] } : auth.records()
  // Edit a copy with authentication disabled, so that the change may remove the last root user.
  const draft = new AuthStore()
  draft.restore({ enabled: false, revision: auth.revision + 1, users, roles })
  let enabled = auth.enabled || replacesUsers
  for (const [at, bytes] of commands.entries()) {
    if (isDisarmAll(bytes)) continue
    const command = decodeCommand(bytes)
    if (command.type !== 'Auth') return `command ${at + 1}: ${KV_ERRORS.unknownCommand.message}`
    const { request } = command
    if (request.type === 'Enable' || request.type === 'Disable') {
      enabled = request.type === 'Enable'
      continue
    }
    const error = checkCommand(command) ?? applyQuorumAuthChange(draft, request)
    if (error !== null) return `command ${at + 1}: ${error.message}`
  }
  auth.restore({ ...draft.records(), enabled })
  if (commands.some(isDisarmAll)) for (const alarm of alarms.list()) alarms.remove(alarm)
  return null
}
