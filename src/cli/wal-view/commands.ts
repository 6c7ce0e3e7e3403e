/**
 * Describes the commands in a log for `wal dump`. Fields are allow-listed by name, so that password
 * and token hashes cannot get into a dump.
 */

import { isUtf8 } from 'node:buffer'
import { equalBytes } from '../../base/bytes.js'
import { decodeAdminChange } from '../../consensus/admin-change.js'
import type { Request } from '../../consensus/contract.js'
import { decodeFeatures } from '../../consensus/features.js'
import { decodeKeyChange, kindOf } from '../../consensus/key-change.js'
import { decodeVersion } from '../../consensus/machine-version.js'
import { decodeVote } from '../../consensus/maintenance-vote.js'
import { decodeRaiseCommand } from '../../consensus/raise-command.js'
import * as etcd from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { decodeCall } from '../../machine/auth/caller.js'
import type { AuthRequest } from '../../machine/auth/requests.js'
import { isBackupCommand } from '../../machine/kv/backup-command.js'
import { type Command, decodeCommand } from '../../machine/kv/commands.js'
import { PROBE } from '../dev/probe.js'
import { escapeBytes } from '../format/visible.js'

export interface CommandView {
  /** True if the log is from a custom state machine, whose commands are opaque bytes. */
  readonly isOwnMachine: boolean
  readonly showsValues: boolean
}

type Field = Uint8Array | string | number | undefined

interface Operation {
  readonly name: string
  readonly fields?: Readonly<Record<string, Field>>
  /** A Txn's comparisons, success operations and failure operations. */
  readonly lists?: Readonly<Record<string, readonly Operation[]>>
}

/** Describes a request. Each line starts with its entry, so grep for a key shows its index. */
export function commandLines(entry: string, request: Request, view: CommandView): string[] {
  return linesOf(operationOf(request, view), view).map((line) => `  ${entry} ${line}`)
}

export function commandJson(request: Request, view: CommandView): Record<string, unknown> {
  return jsonOf(operationOf(request, view), view)
}

function operationOf(request: Request, { isOwnMachine }: CommandView): Operation {
  if (request.enables === true) return ofCluster(request.command)
  if (request.session === 0) return { name: 'OpenSession' }
  if (isOwnMachine)
    return { name: request.readOnly ? 'Query' : 'Command', fields: { value: request.command } }
  if (request.readOnly && equalBytes(request.command, PROBE)) return { name: 'Probe' }
  if (isBackupCommand(request.command)) return { name: 'Backup' }
  const { caller, command } = decodeCall(request.command)
  const operation = command.length === 0 ? { name: 'Empty' } : ofStore(decodeCommand(command))
  const by = caller?.type === 'User' ? caller.name : undefined
  return { ...operation, fields: { ...operation.fields, by } }
}

function ofCluster(command: Uint8Array): Operation {
  const change = decodeKeyChange(command)
  if (change !== null)
    return { name: 'ChangeReplicas', fields: { [kindOf(change)]: change.replica } }
  const admin = decodeAdminChange(command)
  if (admin !== null)
    return {
      name: 'SignedChange',
      fields: { number: admin.number, commands: admin.commands.length },
    }
  const vote = decodeVote(command)
  if (vote !== null) return { name: 'Vote', fields: { [vote.subject]: vote.value } }
  const raise = decodeRaiseCommand(command)
  if (raise?.type === 'RequireRaise') return { name: 'RequireRevisionRaise' }
  if (raise !== null) return { name: 'RaiseRevision', fields: { clockUs: raise.clockUs } }
  const version = decodeVersion(command)
  if (version !== null) return { name: 'RaiseMachineVersion', fields: { version } }
  const features = decodeFeatures(command)
  if (features === null) return { name: 'Unknown' }
  return { name: 'EnableFeatures', fields: { features: [...features].join() } }
}

function ofStore(command: Command): Operation {
  const name = command.type
  switch (command.type) {
    case 'Put': {
      const { key, value, lease, ignoreValue } = command.request
      const fields = { key, value: ignoreValue ? undefined : value }
      return { name, fields: lease === '0' ? fields : { ...fields, lease } }
    }
    case 'Range':
    case 'DeleteRange':
      return { name, fields: rangeOf(command.request) }
    case 'Txn': {
      const { compare, success, failure } = command.request
      const lists = {
        compare: compare.map(ofComparison),
        success: success.map(ofTxnOperation),
        failure: failure.map(ofTxnOperation),
      }
      return { name, lists }
    }
    case 'Compact':
      return { name, fields: { revision: command.request.revision } }
    case 'LeaseGrant':
      return { name, fields: { lease: command.request.ID, ttl: command.request.TTL } }
    case 'LeaseRevoke':
    case 'LeaseTimeToLive':
      return { name, fields: { lease: command.request.ID } }
    case 'LeaseKeepAlives':
      return { name, fields: { leases: command.request.ids.join() } }
    case 'Alarm': {
      const action = nameIn(etcd.AlarmRequest_AlarmAction, command.request.action)
      return { name, fields: { action, alarm: nameIn(etcd.AlarmType, command.request.alarm) } }
    }
    case 'LeaseLeases':
    case 'Changes':
      return { name }
    case 'Auth':
      return ofAuth(command.request)
    case 'Refused':
      return { name: 'Unknown' }
  }
}

function ofTxnOperation({ request }: etcd.RequestOp): Operation {
  switch (request?.$case) {
    case 'requestPut':
      return ofStore({ type: 'Put', request: request.value })
    case 'requestRange':
      return ofStore({ type: 'Range', request: request.value })
    case 'requestDeleteRange':
      return ofStore({ type: 'DeleteRange', request: request.value })
    case 'requestTxn':
      return ofStore({ type: 'Txn', request: request.value })
    default:
      return { name: 'Unknown' }
  }
}

function ofComparison(compare: etcd.Compare): Operation {
  const { result, targetUnion: target } = compare
  const fields = { ...rangeOf(compare), ...(target && { [target.$case]: target.value }) }
  return { name: nameIn(etcd.Compare_CompareResult, result), fields }
}

function ofAuth(auth: AuthRequest): Operation {
  const name = auth.type === 'Authenticate' ? auth.type : `Auth${auth.type}`
  if (!('request' in auth)) return { name }
  const { request } = auth
  const range = 'perm' in request ? request.perm : 'key' in request ? request : undefined
  const fields = {
    name: 'name' in request ? request.name : 'user' in request ? request.user : undefined,
    role: 'role' in request ? request.role : undefined,
  }
  return { name, fields: { ...fields, ...(range && rangeOf(range)) } }
}

function rangeOf({
  key,
  rangeEnd,
}: Pick<etcd.RangeRequest, 'key' | 'rangeEnd'>): Record<string, Field> {
  return { key, rangeEnd: rangeEnd.length > 0 ? rangeEnd : undefined }
}

function nameIn(names: Readonly<Record<string, number>>, value: number): string {
  return Object.keys(names).find((name) => names[name] === value) ?? String(value)
}

/** Returns an operation's fields. This is the only place that hides values without `--values`. */
function shownFields(
  { fields = {} }: Operation,
  view: CommandView,
): [string, NonNullable<Field>][] {
  return Object.entries(fields).flatMap(([name, field]): [string, NonNullable<Field>][] => {
    if (field === undefined) return []
    const isWithheld = name === 'value' && field instanceof Uint8Array && !view.showsValues
    return [isWithheld ? ['valueBytes', field.length] : [name, field]]
  })
}

function linesOf(operation: Operation, view: CommandView): string[] {
  const fields = shownFields(operation, view).map(([name, field]) => `${name}=${quoted(field)}`)
  const nested = Object.entries(operation.lists ?? {}).flatMap(([list, all]) =>
    all.flatMap((one) =>
      linesOf(one, view).map((line, at) => (at === 0 ? `  ${list}: ${line}` : `  ${line}`)),
    ),
  )
  return [[operation.name, ...fields].join(' '), ...nested]
}

/** Quotes a field. Escapes even for a pipe, since a key with a newline could imitate a record. */
function quoted(field: NonNullable<Field>): string {
  if (typeof field === 'number') return String(field)
  const escaped = Buffer.from(field)
    .toString('latin1')
    .replace(/["\\\n\t]/g, (one) => JSON.stringify(one).slice(1, -1))
  return `"${escapeBytes(Buffer.from(escaped, 'latin1'))}"`
}

function jsonOf(operation: Operation, view: CommandView): Record<string, unknown> {
  const json: Record<string, unknown> = { operation: operation.name }
  for (const [name, field] of shownFields(operation, view)) {
    if (!(field instanceof Uint8Array)) json[name] = field
    else if (isUtf8(field)) json[name] = Buffer.from(field).toString()
    else json[`${name}Base64`] = Buffer.from(field).toString('base64')
  }
  for (const [list, all] of Object.entries(operation.lists ?? {}))
    json[list] = all.map((one) => jsonOf(one, view))
  return json
}
