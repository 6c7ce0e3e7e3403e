/**
 * The dashboard's data requests to its node, in addition to etcd's JSON gateway. Each runs with its
 * caller's permissions.
 */

import {
  type ClusterAnswer,
  FAULT_TTL_MS,
  type NodeReport,
  type NodeStatus,
  type Sample,
} from '../../diagnostics/dashboard-answers.js'
import type { TablesNotice } from '../../diagnostics/dashboard-tables.js'
import type { TargetFaults } from '../../gen/quorate/v1/faults.js'
import { AUTH_ERRORS } from '../../machine/auth/errors.js'
import type { KeyRange } from '../../machine/kv/store.js'
import { etcdKv } from '../../rpc/etcd-services.js'
import { faultInjection, incidents, quorate } from '../../rpc/services.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { CallContext, Channel, Route, UnaryMethod } from '../../rpc/types.js'
import type { Gauges } from '../../tables/monitoring/gauges.js'
import type { HttpPath } from '../methods.js'
import type { TraceTarget } from '../trace-collector.js'
import { type ChangeHistory, listChanges } from './change-list.js'
import { type BrowsableKeys, listKeys } from './key-list.js'
import { type LeaseStore, listLeases } from './lease-list.js'
import { type PeerReport, PeerReports } from './peer-reports.js'
import { tableRequests } from './table-requests.js'
import type { RequestWatcher } from './traced-put.js'

const TIMEOUT_MS = 5_000
/** Timeouts of a traced write: for each call to a member, and in total. */
const TRACE_MS = { call: 2_000, total: 30_000 }

/** The freshness fields of this node's own status report, which is always current. */
const HEARD = { ageMs: 0, problem: '', isLate: false } as const

export interface Member {
  readonly id: string
  readonly name: string
  /** The member's client endpoint, or empty if it is unknown. */
  readonly endpoint: string
}

export interface RequestParts {
  readonly mayWrite: boolean
  readonly self: string
  readonly routes: readonly Route[]
  /** The key-value store. Null if the node runs a custom state machine. */
  readonly store: (BrowsableKeys & LeaseStore & ChangeHistory) | null
  /** Observers of the requests that the node's own client sends. */
  readonly watchers: Set<RequestWatcher>
  members(): readonly Member[]
  /** Returns the gauges of the tables under every prefix, without checking permissions. */
  gauges(): Promise<readonly Gauges[]>
  samples(): readonly Sample[]
  /** Returns the cluster's time (ms), by which leases expire. */
  agreedTimeMs(): number
  connect(endpoint: string): Channel
  /** Returns the caller's user, or '' if authentication is disabled. */
  userOf(context: CallContext): string
  /** Throws RpcError unless the caller may read these keys. */
  requireRead(context: CallContext, range: KeyRange): void
  /** Rejects with RpcError unless the caller may do everything. */
  requireRoot(context: CallContext): Promise<void>
  /** Returns metadata that identifies the caller at another node, or throws RpcError. */
  passedOn(context: CallContext, advice: string): Readonly<Record<string, string>>
  onError(error: unknown, path: string): void
}

/** The fields of a dashboard request's JSON body, not validated yet. */
type Fields = {
  readonly [name in
    | 'prefix'
    | 'from'
    | 'isFlat'
    | 'node'
    | 'peers'
    | 'targets'
    | 'kinds'
    | 'to'
    | 'name'
    | 'position'
    | 'key'
    | 'value'
    | 'since']?: unknown
}

export interface PageRequest {
  readonly isWrite: boolean
  readonly bytesMax?: number
  readonly timeoutMs?: number
  /** Handles the request, and returns the response. Throws RpcError. */
  answer(fields: Fields, context: CallContext): unknown
}

export function pageRequests(parts: RequestParts): ReadonlyMap<HttpPath, PageRequest> {
  const { self, store } = parts
  const peers = new PeerReports({ connect: parts.connect, now: () => performance.now() })
  const routes = new Map(parts.routes.map((route) => [route.method.path, route]))

  /** Calls a method on a member: on this node directly, and on another with the caller's token. */
  const callAt = async <Req, Res>(
    id: string,
    method: UnaryMethod<Req, Res>,
    request: Req,
    context: CallContext,
    timeoutMs = TIMEOUT_MS,
  ): Promise<Res> => {
    if (id === self) {
      const route = routes.get(method.path)
      if (route?.kind !== 'unary')
        throw new RpcError(Code.UNIMPLEMENTED, 'not enabled on this node')
      return (await route.handler(request, context)) as Res
    }
    // Authorize here, because the other node may see this node's certificate and not the caller's.
    await parts.requireRoot(context)
    const endpoint = parts.members().find((one) => one.id === id)?.endpoint ?? ''
    if (endpoint === '') throw new RpcError(Code.NOT_FOUND, 'the address of this node is not known')
    const metadata = parts.passedOn(context, `open the dashboard of ${endpoint}`)
    const channel = parts.connect(endpoint)
    peers.expire()
    try {
      return await channel.unary(method, request, { timeoutMs, metadata })
    } finally {
      channel.close()
    }
  }

  const cluster = async (fields: Fields, context: CallContext): Promise<ClusterAnswer> => {
    const own = await callAt(self, quorate.status, {}, context)
    const members = parts.members()
    await peers.refresh(
      members.filter(({ id }) => id !== self),
      tokenOf(context),
    )
    const nodes = members.map(({ id, name, endpoint }): NodeReport => {
      const report = id === self ? { ...HEARD, status: own } : explained(peers.of(id))
      // The cast is safe, because the status's bytes are converted to hex when it is sent.
      return { id, name, endpoint, ...report, status: report.status as NodeStatus | null }
    })
    const { mayWrite } = parts
    const since = sinceOf(fields)
    const samples = parts.samples().filter(({ atMs }) => atMs > since)
    const tables = (await parts.gauges()).filter(({ prefix }) => mayRead(context, below(prefix)))
    const [user, hasKeys] = [parts.userOf(context), store !== null]
    return { self, mayWrite, user, hasKeys, nodes, samples, tables: tables.map(noticeOf) }
  }

  const mayRead = (context: CallContext, range: KeyRange): boolean => {
    try {
      parts.requireRead(context, range)
      return true
    } catch {
      return false
    }
  }

  const keys = (fields: Fields, context: CallContext) => {
    const prefix = textOf(fields, 'prefix')
    parts.requireRead(context, { key: prefix, end: endOf(prefix) })
    const from = fields.from === undefined ? {} : { from: textOf(fields, 'from') }
    return listKeys(stored(store), { prefix, ...from, isFlat: fields.isFlat === true })
  }

  const changes = (fields: Fields, context: CallContext) => {
    const prefix = textOf(fields, 'prefix')
    parts.requireRead(context, { key: prefix, end: endOf(prefix) })
    return listChanges(stored(store), prefix, sinceOf(fields))
  }

  const leases = (_: Fields, context: CallContext) =>
    listLeases(stored(store), parts.agreedTimeMs(), (range) => mayRead(context, range))

  const partition = (fields: Fields, context: CallContext) => {
    const request = { blockedNodeIds: namesOf(fields, 'peers'), ttlMs: FAULT_TTL_MS }
    return callAt(nameOf(fields, 'node'), faultInjection.setPartition, request, context)
  }

  /** Replaces the faults that the node injects into its messages. */
  const faults = (fields: Fields, context: CallContext) => {
    const request = { targets: targetsOf(fields), ttlMs: FAULT_TTL_MS }
    return callAt(nameOf(fields, 'node'), faultInjection.setFaults, request, context)
  }

  /** PBFT: sets how the node violates the protocol. */
  const byzantine = (fields: Fields, context: CallContext) => {
    const request = { kinds: namesOf(fields, 'kinds') }
    return callAt(nameOf(fields, 'node'), faultInjection.setByzantine, request, context)
  }

  const lead = (fields: Fields, context: CallContext) => {
    const request = { to: nameOf(fields, 'to') }
    return callAt(nameOf(fields, 'node'), quorate.transferLeadership, request, context)
  }

  const listIncidents = (fields: Fields, context: CallContext) =>
    callAt(nameOf(fields, 'node'), incidents.listIncidents, {}, context)

  const captureIncident = (fields: Fields, context: CallContext) =>
    callAt(nameOf(fields, 'node'), incidents.captureIncident, {}, context)

  const readIncident = (fields: Fields, context: CallContext) => {
    const request = { name: nameOf(fields, 'name'), position: positionOf(fields) }
    return callAt(nameOf(fields, 'node'), incidents.readIncident, request, context)
  }

  const trace = async (fields: Fields, context: CallContext) => {
    stored(store)
    const targets = parts.members().map(
      ({ id, name }): TraceTarget => ({
        id,
        name,
        call: (method, request) => callAt(id, method, request, context, TRACE_MS.call),
      }),
    )
    const put = (request: Uint8Array) => callAt(self, etcdKv.put, request, context)
    const { tracedPut } = await import('./traced-put.js')
    const setup = { targets, put, watchers: parts.watchers, timeoutMs: TRACE_MS.total }
    return tracedPut(setup, nameOf(fields, 'key'), nameOf(fields, 'value'))
  }

  return new Map<HttpPath, PageRequest>([
    ['/dashboard/cluster', { isWrite: false, answer: cluster }],
    ['/dashboard/keys', { isWrite: false, answer: keys }],
    ['/dashboard/changes', { isWrite: false, answer: changes }],
    ['/dashboard/leases', { isWrite: false, answer: leases }],
    ['/dashboard/incidents', { isWrite: false, answer: listIncidents }],
    ['/dashboard/capture-incident', { isWrite: false, answer: captureIncident }],
    ['/dashboard/read-incident', { isWrite: false, answer: readIncident }],
    ['/dashboard/trace', { isWrite: true, timeoutMs: TRACE_MS.total, answer: trace }],
    ['/dashboard/partition', { isWrite: true, answer: partition }],
    ['/dashboard/faults', { isWrite: true, answer: faults }],
    ['/dashboard/byzantine', { isWrite: true, answer: byzantine }],
    ['/dashboard/lead', { isWrite: true, answer: lead }],
    ...tableRequests(async (path, fields, context) => {
      stored(store)
      parts.requireRead(context, below(nameOf(fields, 'prefix')))
      // Imported lazily, because most nodes never need the tables code.
      return (await import('./own-tables.js')).serveLocalTables(parts, path, fields, context)
    }),
  ])
}

function below(prefix: string): KeyRange {
  const key = Buffer.from(prefix).toString('latin1')
  return { key, end: endOf(key) }
}

function noticeOf({ prefix, queues }: Gauges): TablesNotice {
  const all = queues.map(({ queue, jobs, waitedMs }) => ({
    name: queue,
    dead: jobs.dead,
    waitedMs,
  }))
  return { prefix, queues: all.filter(({ dead, waitedMs }) => dead + waitedMs > 0) }
}

/** Rewords a member's "no user" error: the caller's certificate is known only to this node. */
function explained(report: PeerReport): PeerReport {
  if (report.problem !== AUTH_ERRORS.userEmpty.message) return report
  return { ...report, problem: 'it cannot see your certificate; open its own dashboard' }
}

function tokenOf(context: CallContext): Readonly<Record<string, string>> {
  const token = context.metadata('token')
  return token === undefined ? {} : { token }
}

function stored<Store>(store: Store | null): Store {
  if (store === null)
    throw new RpcError(Code.UNIMPLEMENTED, 'this cluster replicates a machine without keys')
  return store
}

/** Decodes a base64 field into a latin1 string, with one character per byte. */
function textOf(fields: Fields, name: keyof Fields): string {
  return Buffer.from(nameOf(fields, name), 'base64').toString('latin1')
}

function sinceOf({ since = 0 }: Fields): number {
  if (typeof since === 'number' && Number.isFinite(since)) return since
  throw new RpcError(Code.INVALID_ARGUMENT, 'since: expected a number')
}

function positionOf({ position }: Fields): number {
  if (typeof position === 'number' && Number.isSafeInteger(position) && position >= 0)
    return position
  throw new RpcError(Code.INVALID_ARGUMENT, 'position: expected a whole number')
}

function nameOf(fields: Fields, name: keyof Fields): string {
  const value = fields[name]
  if (typeof value === 'string') return value
  throw new RpcError(Code.INVALID_ARGUMENT, `${name}: expected a string`)
}

function namesOf(fields: Fields, name: keyof Fields): string[] {
  const value = fields[name]
  if (Array.isArray(value) && value.every((one) => typeof one === 'string')) return value
  throw new RpcError(Code.INVALID_ARGUMENT, `${name}: expected a list of strings`)
}

/** Reads the fault targets of a request. Their values are validated when the faults are set. */
function targetsOf({ targets }: Fields): TargetFaults[] {
  if (!Array.isArray(targets)) throw new RpcError(Code.INVALID_ARGUMENT, 'targets: expected a list')
  return targets.map((target: Partial<Record<keyof TargetFaults, unknown>> | null) => ({
    nodeId: String(target?.nodeId ?? ''),
    loss: Number(target?.loss ?? 0),
    duplication: Number(target?.duplication ?? 0),
    reorder: Number(target?.reorder ?? 0),
    delayMinMs: Number(target?.delayMinMs ?? 0),
    delayMaxMs: Number(target?.delayMaxMs ?? 0),
  }))
}

/** Returns the end of the range with all keys of this prefix, or null if there is no end. */
function endOf(prefix: string): string | null {
  const kept = prefix.replace(/\xff+$/, '')
  if (kept === '') return null
  return kept.slice(0, -1) + String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1)
}
