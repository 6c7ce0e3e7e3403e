/**
 * The command that fixes the state of a confirmed backup. It changes nothing: its position in the order
 * tells all replicas which state is meant.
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

export interface BackupOrder {
  /** Random bytes of the client, so that nothing said about an earlier backup holds for this one. */
  readonly id: Uint8Array
  readonly index: number
  /** The key that has ordered it, and alone may read it. */
  readonly principal: Uint8Array
}

export function isBackupCommand(command: Uint8Array): boolean {
  return command[0] === CommandTag.BACKUP && command.length === 1 + BACKUP_ID_BYTES
}

export function runBackup(
  { auth }: Store,
  { caller, command }: Call,
  { index, principal, features }: ApplyContext,
  ordered: ((order: BackupOrder) => void) | null,
): Uint8Array {
  // A replica of 0.5.0 gives this result, and its session keeps it.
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
