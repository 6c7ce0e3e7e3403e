/**
 * Executes the entries of etcd's log that its db file does not contain yet. etcd writes that file
 * ten times a second, so after a crash it lacks writes that were acknowledged.
 *
 * Entries that are not known to be committed are executed too. etcd does not sync its commit index,
 * so clients may have received their answers; if not, they had to expect either outcome.
 */
import { base64Decode } from '@bufbuild/protobuf/wire'
import { latin1Decode } from '../../base/latin1.js'
import { finish } from '../../base/steps.js'
import { utf8Decode } from '../../base/utf8.js'
import { AlarmMember } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Caller } from '../auth/caller.js'
import { permit } from '../auth/permit.js'
import { type Command, CommandTag, decodeCommand, encodeCommand } from '../kv/commands.js'
import { KV_ERRORS } from '../kv/errors.js'
import { runCommand } from '../kv/run-command.js'
import type { Store } from '../kv/store.js'
import { checkCommand } from '../kv/validate.js'
import { BackupError, type BoltReader } from './bolt-reader.js'
import { BUCKETS, META_KEYS, readNumber } from './etcd-file.js'
import { type EtcdEntry, type Fields, fieldsOf } from './etcd-wal.js'

const HEADER = 100

/** The fields of etcd's InternalRaftRequest that change what a backup contains. */
const TAGS: ReadonlyMap<number, CommandTag> = new Map([
  [4, CommandTag.PUT],
  [5, CommandTag.DELETE_RANGE],
  [6, CommandTag.TXN],
  [7, CommandTag.COMPACT],
  [8, CommandTag.LEASE_GRANT],
  [9, CommandTag.LEASE_REVOKE],
  [10, CommandTag.ALARM],
  [1000, CommandTag.AUTH_ENABLE],
  [1011, CommandTag.AUTH_DISABLE],
  [1100, CommandTag.USER_ADD],
  [1101, CommandTag.USER_DELETE],
  [1103, CommandTag.USER_CHANGE_PASSWORD],
  [1104, CommandTag.USER_GRANT_ROLE],
  [1105, CommandTag.USER_REVOKE_ROLE],
  [1200, CommandTag.ROLE_ADD],
  [1201, CommandTag.ROLE_DELETE],
  [1203, CommandTag.ROLE_GRANT_PERMISSION],
  [1204, CommandTag.ROLE_REVOKE_PERMISSION],
])

/** The header, the v2 API, reads, checkpoints of leases, logins, and what concerns etcd's members. */
const WITHOUT_EFFECT: ReadonlySet<number> = new Set([
  ...[HEADER, 2, 3, 11, 1012, 1013, 1102, 1106, 1107, 1202],
  ...[1300, 1301, 1302, 9900],
])

/** Returns the index of the last entry that the file contains. Throws BackupError. */
export function appliedIndexOf(file: BoltReader): number {
  for (const { key, value } of file.entries(BUCKETS.meta)) {
    if (latin1Decode(key) !== META_KEYS.consistentIndex) continue
    const index = readNumber(value, 0)
    if (index === null) throw new BackupError('its consistent_index is malformed')
    return index
  }
  return 0
}

export interface Replay {
  /** The file that the store was read from, with its users. */
  readonly file: BoltReader
  readonly entries: readonly EtcdEntry[]
  /** Returns bcrypt's hash. The log of etcd 3.4 has passwords in clear text. */
  hash(password: string): string
}

/** Throws BackupError for an entry that Quorate cannot execute as etcd did. */
export function replay(store: Store, { file, entries, hash }: Replay): void {
  // etcd has rejected writes while an alarm was active.
  for (const { key } of file.entries(BUCKETS.alarm)) store.alarms.add(AlarmMember.decode(key))
  for (const { index, request } of entries) {
    const fields = fieldsOf(request)
    if (fields === null) throw new BackupError(`entry ${index} of its log is malformed`)
    // A request of the v2 API has a method in field 2, and other fields with other meanings.
    if (fields.messages.includes(2)) continue
    for (const field of fields.messages.filter((one) => !WITHOUT_EFFECT.has(one))) {
      const tag = TAGS.get(field)
      if (tag === undefined)
        throw new BackupError(`entry ${index} of its log is of an unknown kind (${field})`)
      const command = withHash(decodeCommand(encodeCommand(tag, fields.bytes(field))), hash)
      execute(store, command, { index, header: fieldsOf(fields.bytes(HEADER)) })
    }
  }
  for (const alarm of store.alarms.list()) store.alarms.remove(alarm)
}

function execute(
  store: Store,
  command: Command,
  { index, header }: { readonly index: number; readonly header: Fields | null },
): void {
  const invalid = checkCommand(command)
  // etcd's limits can be raised by flags.
  if (invalid !== null && (command.type === 'Refused' || invalid === KV_ERRORS.tooManyOps))
    throw new BackupError(`entry ${index} of its log cannot be executed: ${invalid.message}`)
  const caller = callerOf(store, command, header)
  if ((invalid ?? permit(store, caller, command) ?? store.alarms.refusal(command)) !== null) return
  const context = { index, time: 0 }
  const listeners = { tokens: null, compacting: () => {}, compacted: () => {} }
  finish(runCommand(store, command, { caller, context, readAt: null, ...listeners }))
  store.commit()
}

/** etcd checks no rights for some requests once they are in its log. */
function callerOf({ auth, leases }: Store, command: Command, header: Fields | null): Caller | null {
  const isUnchecked =
    ['Compact', 'Alarm', 'LeaseGrant'].includes(command.type) ||
    (command.type === 'LeaseRevoke' && leases.get(command.request.ID)?.keys.size === 0)
  if (isUnchecked) return { type: 'Cluster', revision: auth.revision }
  const name = header === null ? '' : utf8Decode(header.bytes(2))
  return name === '' ? null : { type: 'User', name, revision: Number(header?.number(3)) }
}

/** From 3.5 on, etcd's log has the hash of a password, in base64. */
function withHash(command: Command, hash: Replay['hash']): Command {
  if (command.type !== 'Auth') return command
  const hashed = <T extends { password: string; hashedPassword: string }>(request: T): T => ({
    ...request,
    password: '',
    hashedPassword:
      request.hashedPassword === ''
        ? hash(request.password)
        : latin1Decode(base64Decode(request.hashedPassword)),
  })
  const auth = command.request
  if (auth.type === 'UserAdd')
    return { type: 'Auth', request: { ...auth, request: hashed(auth.request) } }
  if (auth.type === 'UserChangePassword')
    return { type: 'Auth', request: { ...auth, request: hashed(auth.request) } }
  return command
}
