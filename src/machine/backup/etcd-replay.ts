/**
 * Executes the entries of etcd's log that its db file does not contain yet. etcd writes that file
 * ten times a second, so after a crash it lacks writes that were acknowledged.
 *
 * Entries that are not known to be committed are executed too. etcd does not sync its commit index,
 * so clients may have received their responses; if not, they had to expect either outcome.
 */
import { base64Decode } from '@bufbuild/protobuf/wire'
import { present } from '../../base/assert.js'
import { latin1Decode } from '../../base/latin1.js'
import { finish } from '../../base/steps.js'
import { utf8Decode } from '../../base/utf8.js'
import { AlarmMember, AlarmRequest, type RequestOp } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Caller } from '../auth/caller.js'
import { AUTH_ERRORS } from '../auth/errors.js'
import { isAlarmQuery, runAlarm } from '../kv/alarm-commands.js'
import { type Alarm, Alarms } from '../kv/alarms.js'
import { type Command, CommandTag, decodeCommand, encodeCommand } from '../kv/commands.js'
import { KV_ERRORS, type KvError } from '../kv/errors.js'
import { decodeResult } from '../kv/replies.js'
import { runCommand } from '../kv/run-command.js'
import type { Store } from '../kv/store.js'
import { checkCommand } from '../kv/validate.js'
import { BackupError, type BoltReader } from './bolt-reader.js'
import { BUCKETS, META_KEYS, readNumber } from './etcd-file.js'
import { outcomeInEtcd } from './etcd-rules.js'
import { type EtcdEntry, type EtcdLog, type Fields, fieldsOf } from './etcd-wal.js'

const HEADER = 100
const ALARM = 10

/** The fields of etcd's InternalRaftRequest that change what a backup contains. */
const TAGS: ReadonlyMap<number, CommandTag> = new Map([
  [4, CommandTag.PUT],
  [5, CommandTag.DELETE_RANGE],
  [6, CommandTag.TXN],
  [7, CommandTag.COMPACT],
  [8, CommandTag.LEASE_GRANT],
  [9, CommandTag.LEASE_REVOKE],
  [ALARM, CommandTag.ALARM],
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

/** Ignored fields: the header, the v2 API, reads, lease checkpoints, logins and membership. */
const WITHOUT_EFFECT: ReadonlySet<number> = new Set([
  ...[HEADER, 2, 3, 11, 1012, 1013, 1102, 1106, 1107, 1202],
  ...[1300, 1301, 1302, 9900],
])

/** Returns the index of the last log entry applied to the db file. Throws BackupError. */
export function appliedIndexOf(file: BoltReader): number {
  for (const { key, value } of file.entries(BUCKETS.meta)) {
    if (latin1Decode(key) !== META_KEYS.consistentIndex) continue
    const index = readNumber(value, 0)
    if (index === null) throw new BackupError('its consistent_index is malformed')
    return index
  }
  return 0
}

/** Invalid requests that reach etcd's log, and that every version rejects on apply. */
const REJECTED: readonly KvError[] = [
  KV_ERRORS.leaseTtlTooLarge,
  AUTH_ERRORS.userEmpty,
  AUTH_ERRORS.roleEmpty,
  AUTH_ERRORS.permissionNotGiven,
]

/** The log is intact, but the effect that one of its entries had in etcd cannot be determined. */
export class UnknownOutcome extends BackupError {
  constructor(index: number, why: string) {
    super(`entry ${index} of its log cannot be executed: ${why}`)
  }
}

export interface ReplayInput {
  /** The db file from which the store, including its users, was read. */
  readonly file: Pick<BoltReader, 'entries'>
  /** `log.earlier` must include the entries for which `changesAlarms` is true. */
  readonly log: Pick<EtcdLog, 'earlier' | 'entries'>
  /** Returns bcrypt's hash. The log of etcd 3.4 has passwords in clear text. */
  hash(password: string): string
}

export function changesAlarms(entry: EtcdEntry): boolean {
  return alarmChangeOf(entry) !== null
}

function alarmChangeOf({ request }: EtcdEntry): AlarmRequest | null {
  const fields = fieldsOf(request)
  const alarm = fields?.messages.includes(ALARM) ? AlarmRequest.decode(fields.bytes(ALARM)) : null
  return alarm === null || isAlarmQuery(alarm) ? null : alarm
}

/** Replays the log, then clears and returns the active alarms. Throws BackupError. */
export function replay(store: Store, { file, log, hash }: ReplayInput): readonly Alarm[] {
  // Replay older alarm entries too, because etcd 3.4's file can be ahead of its consistent index:
  // 1. A key is deleted during an alarm. The file gets the index of that entry.
  // 2. A put is rejected, and the alarm is cleared. Neither moves the index.
  // 3. The file has no alarm, so the put would be executed here.
  const repeated = log.earlier.filter(changesAlarms)
  for (const { key } of file.entries(BUCKETS.alarm)) store.alarms.add(AlarmMember.decode(key))
  for (const entry of repeated) store.alarms.remove(present(alarmChangeOf(entry)))
  const obeyed = new Alarms()
  for (const alarm of store.alarms.list()) obeyed.add(alarm)
  for (const { index, request } of [...repeated, ...log.entries]) {
    const fields = fieldsOf(request)
    if (fields === null) throw new BackupError(`entry ${index} of its log is malformed`)
    // Skip requests of the v2 API, which have a method in field 2 and a different schema.
    if (fields.messages.includes(2)) continue
    for (const field of fields.messages.filter((one) => !WITHOUT_EFFECT.has(one))) {
      const tag = TAGS.get(field)
      if (tag === undefined) throw new UnknownOutcome(index, `it is of an unknown kind (${field})`)
      const command = decodeCommand(encodeCommand(tag, fields.bytes(field)))
      const caller = callerOf(fieldsOf(fields.bytes(HEADER)))
      if (command.type === 'Alarm') changeAlarms(store, command.request, obeyed)
      else execute(store, command, { index, caller, obeyed, hash })
    }
  }
  const active = store.alarms.list()
  for (const alarm of active) store.alarms.remove(alarm)
  return active
}

/** A running etcd enforces only the last raised alarm type, and none once a type is cleared. */
function changeAlarms(store: Store, request: AlarmRequest, obeyed: Alarms): void {
  const isActive = () => store.alarms.list(request.alarm).length > 0
  const was = isActive()
  runAlarm(store, request, 0)
  if (isActive() === was) return
  for (const alarm of obeyed.list()) obeyed.remove(alarm)
  if (!was) obeyed.add(request)
}

interface Execution extends Pick<ReplayInput, 'hash'> {
  readonly index: number
  readonly caller: Caller | null
  readonly obeyed: Alarms
}

function execute(store: Store, logged: Command, execution: Execution): void {
  const { index, caller, hash } = execution
  const verdict = outcomeInEtcd(store, logged, execution)
  if (verdict === 'rejected') return
  const command = withHash(logged, hash)
  const invalid = checkCommand(command)
  if (invalid !== null && REJECTED.includes(invalid)) return
  // Accept a logged transaction with too many operations: a flag can raise etcd's limit.
  if (invalid !== null && invalid !== KV_ERRORS.tooManyOps)
    throw new UnknownOutcome(index, invalid.message)

  const run = (one: Command, doubt: string | null): boolean => {
    const state = () =>
      [store.revision, store.compactRevision, store.leases.size, store.auth.revision].join()
    const before = state()
    const listeners = { tokens: null, compacting: () => {}, compacted: () => {} }
    const context = { caller, context: { index, time: 0 }, readAt: null, ...listeners }
    const result = decodeResult(finish(runCommand(store, one, context)))
    store.commit()
    // It is unknown whether etcd executed the command, which matters only if it changes state.
    if (doubt !== null && state() !== before) throw new UnknownOutcome(index, doubt)
    // RESOURCE_EXHAUSTED here means a limit of Quorate that etcd does not have.
    if (result?.ok === false && result.error.code === KV_ERRORS.answerTooLarge.code)
      throw new UnknownOutcome(index, result.error.message)
    return result?.ok === true
  }
  if (run(command, verdict === 'executed' ? null : verdict.doubt) || command.type !== 'Txn') return
  // The Txn failed, so retry it without its ranges. In etcd, only the responding member runs them.
  const isWrite = ({ request }: RequestOp) => request?.$case !== 'requestRange'
  const { compare, success, failure } = command.request
  const request = { compare, success: success.filter(isWrite), failure: failure.filter(isWrite) }
  run({ type: 'Txn', request }, 'a range in it fails, which only some members of etcd notice')
}

function callerOf(header: Fields | null): Caller | null {
  const name = header === null ? '' : utf8Decode(header.bytes(2))
  return name === '' ? null : { type: 'User', name, revision: Number(header?.number(3)) }
}

/** Replaces a logged password by its hash. Since 3.5, etcd logs the hash itself, in base64. */
function withHash(command: Command, hash: ReplayInput['hash']): Command {
  if (command.type !== 'Auth') return command
  const hashed = <T extends { password: string; hashedPassword: string }>(request: T): T => ({
    ...request,
    password: '',
    hashedPassword:
      request.hashedPassword === '' ? hash(request.password) : decoded(request.hashedPassword),
  })
  const auth = command.request
  if (auth.type === 'UserAdd')
    return { type: 'Auth', request: { ...auth, request: hashed(auth.request) } }
  if (auth.type === 'UserChangePassword')
    return { type: 'Auth', request: { ...auth, request: hashed(auth.request) } }
  return command
}

/** A client can put any text into the log. Invalid base64 is treated as an invalid hash. */
function decoded(base64: string): string {
  try {
    return latin1Decode(base64Decode(base64))
  } catch {
    return 'malformed'
  }
}
