/** Atomically executes the commands of an administrative change that Q replicas have signed. */
import type { UnsignedAdminChange } from '../../consensus/admin-change.js'
import { changeAsQuorum } from '../auth/auth-commands.js'
import { AuthStore } from '../auth/auth-store.js'
import { isDisarmAll } from './alarm-commands.js'
import { decodeCommand } from './commands.js'
import { KV_ERRORS } from './errors.js'
import type { Store } from './store.js'
import { checkCommand } from './validate.js'

/** Returns why nothing was changed, or null. */
export function runAdminCommands(
  { auth, alarms }: Pick<Store, 'auth' | 'alarms'>,
  { commands, replacesUsers }: UnsignedAdminChange,
): string | null {
  const { users, roles } = replacesUsers ? { users: [], roles: [] } : auth.records()
  // Authentication stays disabled in the draft, which lifts the rule that a root must remain.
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
    const error = checkCommand(command) ?? changeAsQuorum(draft, request)
    if (error !== null) return `command ${at + 1}: ${error.message}`
  }
  auth.restore({ ...draft.records(), enabled })
  if (commands.some(isDisarmAll)) for (const alarm of alarms.list()) alarms.remove(alarm)
  return null
}
