/**
 * The command that selects the state for a confirmed backup. It changes nothing: its position in
 * the log tells all replicas which state to back up.
 */
import { CommandTag } from '../../gen/quorate/kv/v1/kv.js'
import type { Call } from '../auth/caller.js'
import { AUTH_ERRORS } from '../auth/errors.js'
import { BACKUP_ROLE } from '../auth/rights.js'
import type { ApplyContext } from '../state-machine.js'
import { KV_ERRORS } from './errors.js'
import { encodeError } from './replies.js'
import type { Store } from './store.js'

export const BACKUP_ID_BYTES = 16

export interface BackupRequest {
  /** Chosen at random by the client, so that signatures for an earlier backup cannot be reused. */
  readonly id: Uint8Array
  readonly index: number
  /** The client key that ordered the backup. Only that key may read it. */
  readonly principal: Uint8Array
}

export function isBackupCommand(command: Uint8Array): boolean {
  return command[0] === CommandTag.BACKUP && command.length === 1 + BACKUP_ID_BYTES
}

export function runBackup(
  { auth }: Store,
  { caller, command }: Call,
  { index, principal, features }: ApplyContext,
  ordered: ((order: BackupRequest) => void) | null,
): Uint8Array {
  // Keep this error, because sessions store results and older logs must replay unchanged.
  if (principal === undefined || features?.has('confirmedBackups') !== true)
    return encodeError(KV_ERRORS.unknownCommand)
  const isPermitted = caller?.type === 'User' && auth.actsAs(caller.name, BACKUP_ROLE)
  if (auth.enabled && !isPermitted) return encodeError(AUTH_ERRORS.denied)
  ordered?.({
    id: new Uint8Array(command.subarray(1)),
    index,
    principal: new Uint8Array(principal),
  })
  return Uint8Array.of(0)
}
