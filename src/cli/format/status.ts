/** `status`, as a table and as JSON. */

import { bytesText } from '../../base/bytes-text.js'
import { EVERY_PEER } from '../../consensus/fault-injection/link.js'
import type { SharedProblem } from '../../diagnostics/problems.js'
import type { TargetFaults } from '../../gen/quorate/v1/faults.js'
import { machineDisplayName } from '../../machine/identity.js'
import {
  type EndpointStatus,
  leaderOf,
  MemberNames,
  membersOf,
  reasonOf,
  type StatusResult,
  successfulStatuses,
} from '../cluster-view.js'
import { crossNodeProblemsOf, problemsOf } from './problems.js'
import {
  PBFT_STATUS_HEAD,
  pbftFields,
  roleOf,
  suspectsOf,
  trustedAppliedIndex,
  windowOf,
} from './status-pbft.js'

/** The number of a state hash's characters that the table shows. JSON has all of them. */
const HASH_SHOWN = 16

export interface StatusRow {
  readonly name: string | null
  readonly endpoint: string
  readonly [field: string]: unknown
}

export function statusJson(
  seen: readonly StatusResult[],
  found: readonly SharedProblem[] = [],
): StatusRow[] {
  const lagOf = lagIn(seen)
  return seen.map((one) => {
    const problems = [...crossNodeProblemsOf(one, seen, found), ...problemsOf(one)]
    if ('error' in one) return { name: null, endpoint: one.endpoint, error: one.error, problems }
    const { status } = one
    const number = status.protocol === 'pbft' ? { view: status.term } : { term: status.term }
    return {
      name: status.name,
      label: status.label ?? status.name,
      endpoint: one.endpoint,
      pid: status.pid,
      version: status.version,
      protocol: status.protocol,
      role: status.role,
      ...number,
      leader: status.leader === '' ? null : status.leader,
      lastIndex: status.lastIndex,
      commitIndex: status.commitIndex,
      appliedIndex: status.appliedIndex,
      stateHash: status.stateHash,
      blocked: status.blocked,
      faults: status.faults,
      lies: status.lies,
      formed: status.formed,
      snapshotIndex: status.snapshotIndex,
      lag: lagOf(one),
      entriesBehind: status.entriesBehind ?? null,
      catchUpMs: status.catchUpMs ?? null,
      storeBytes: status.storeBytes,
      quotaBytes: status.quotaBytes ?? null,
      ...pbftFields(status),
      uptimeMs: status.uptimeMs,
      faultInjection: status.faultInjection,
      warnings: status.warnings,
      problems,
      ...(status.machine && { machine: status.machine }),
      ...(status.archive && { archive: status.archive }),
      counters: Object.fromEntries(status.counters.map(({ name, value }) => [name, value])),
    }
  })
}

/**
 * Returns a function that gives a node's lag in entries, or null if unknown. Raft compares with the
 * leader. PBFT trusts no single node, and compares with what some correct replica has executed.
 */
function lagIn(seen: readonly StatusResult[]): (one: EndpointStatus) => number | null {
  const all = successfulStatuses(seen)
  if (speaksPbft(all)) {
    const progress = trustedAppliedIndex(all)
    return ({ status }) => (progress === null ? null : Math.max(0, progress - status.appliedIndex))
  }
  const leader = leaderOf(seen)
  return ({ status }) =>
    leader === null ? null : Math.max(0, leader.status.lastIndex - status.lastIndex)
}

function speaksPbft(all: readonly EndpointStatus[]): boolean {
  return all.some(({ status }) => status.protocol === 'pbft')
}

const STATUS_HEAD = [
  'name',
  'endpoint',
  'role',
  'term',
  'last',
  'commit',
  'applied',
  'trails leader by',
  'store',
  'blocks',
  'faults',
  'state hash',
  'version',
] as const

/** Formats injected faults, as in `n2: loss 0.1, delay 50-70ms; all: reorder 0.1; lies: silent`. */
export function faultsText(faults: readonly TargetFaults[], lies: readonly string[] = []): string {
  const byzantine = lies.length === 0 ? [] : [`lies: ${lies.join(', ')}`]
  return [...faults.map(faultText), ...byzantine].join('; ') || '-'
}

function faultText(one: TargetFaults): string {
  const { nodeId, delayMinMs, delayMaxMs } = one
  const parts = (['loss', 'duplication', 'reorder'] as const)
    .filter((kind) => one[kind] > 0)
    .map((kind) => `${kind} ${one[kind]}`)
  const range = delayMinMs === delayMaxMs ? delayMinMs : `${delayMinMs}-${delayMaxMs}`
  if (delayMaxMs > 0) parts.push(`delay ${range}ms`)
  const named = nodeId === EVERY_PEER ? 'all' : nodeId
  return `${named}: ${parts.length === 0 ? 'none' : parts.join(', ')}`
}

/** Returns a line for each member without a status, with what the others know of it. */
export function missingMemberLines(seen: readonly StatusResult[]): string[] {
  const names = new MemberNames(seen)
  const all = successfulStatuses(seen)
  const here = new Set(all.map(({ status }) => status.name))
  const newest = all.reduce<EndpointStatus | null>(
    (a, b) => (a === null || b.status.term > a.status.term ? b : a),
    null,
  )
  const unseen = membersOf(seen).filter((id) => !here.has(id))
  const wasAsked = all.length < seen.length
  const lines = unseen.map((id) => {
    const leads = id === newest?.status.leader ? 'the leader, ' : ''
    const linked = all
      .filter(({ status }) => status.peers.some(({ name, connected }) => name === id && connected))
      .map(({ status }) => names.of(status.name))
    const link = linked.length === 0 ? 'not connected' : `connected to ${linked.join(', ')}`
    return `${names.of(id)}: ${leads}${link}; ${wasAsked ? 'not among the endpoints that answer' : 'not asked'}`
  })
  const canAsk = all.some(({ status }) =>
    status.peers.some(({ name, clientEndpoint }) => unseen.includes(name) && clientEndpoint),
  )
  return wasAsked || !canAsk ? lines : [...lines, '--cluster asks all members']
}

/** Says how far the archive is behind, as the leader knows it. */
export function archiveLines(seen: readonly StatusResult[]): string[] {
  const all = successfulStatuses(seen).flatMap(({ status }) => status.archive ?? [])
  const archive = all.find(({ isSending }) => isSending) ?? all[0]
  if (archive === undefined) return []
  const { location, isSending, isWhole, behindMs, revision, backupAtMs } = archive
  if (!isSending) return [`archive ${location}: only the leader knows how far it is behind`]
  const backup =
    backupAtMs === 0
      ? 'no backup yet'
      : `backup of ${new Date(backupAtMs).toISOString().slice(0, 19)}Z`
  const behind = behindMs === 0 ? 'up to date' : `${(behindMs / 1_000).toFixed(1)} s behind`
  return [
    `archive ${location}: ${behind}, ${isWhole ? 'full backups only' : `at revision ${revision}`}; ${backup}`,
  ]
}

export function statusTable(seen: readonly StatusResult[]): {
  readonly head: readonly string[]
  readonly rows: string[][]
} {
  const pbft = speaksPbft(successfulStatuses(seen))
  const head = pbft ? PBFT_STATUS_HEAD : STATUS_HEAD
  const lagOf = lagIn(seen)
  const names = new MemberNames(seen)
  const rows = seen.map((one) => {
    if ('error' in one)
      return [
        one.diagnosed?.name ?? '-',
        one.endpoint,
        `${one.diagnosed === undefined ? 'no answer: ' : ''}${reasonOf(one)}`,
        ...new Array<string>(head.length - 3).fill(''),
      ]
    return pbft ? pbftCells(one, lagOf(one)) : raftCells(one, lagOf(one), names)
  })
  return { head, rows }
}

function raftCells(
  { endpoint, status }: EndpointStatus,
  lag: number | null,
  names: MemberNames,
): string[] {
  const faults = status.faults.map((one) => ({ ...one, nodeId: names.of(one.nodeId) }))
  return [
    names.of(status.name),
    endpoint,
    status.formed ? status.role : 'waits for all members',
    String(status.term),
    String(status.lastIndex),
    String(status.commitIndex),
    String(status.appliedIndex),
    // Show `?` if the node has a leader that was not queried, so that its lag is unknown.
    `${lag ?? (status.leader === '' ? 'no leader' : '?')}${timeLeft(status)}`,
    storeText(status),
    blocksText(status.blocked.map((id) => names.of(id))),
    faultsText(faults),
    status.stateHash.slice(0, HASH_SHOWN),
    status.version,
  ]
}

function pbftCells({ endpoint, status }: EndpointStatus, lag: number | null): string[] {
  const { pbft } = status
  return [
    status.name,
    endpoint,
    roleOf(status),
    String(status.term),
    String(pbft?.stableCheckpoint ?? ''),
    windowOf(pbft),
    String(status.lastIndex),
    String(status.appliedIndex),
    lag === null ? 'too few answer' : String(lag),
    storeText(status),
    blocksText(status.blocked),
    faultsText(status.faults, status.lies),
    suspectsOf(pbft),
    status.stateHash.slice(0, HASH_SHOWN),
    status.version,
  ]
}

/** Formats the estimated catch-up time of a lagging member: `, 8 s left`. */
export function timeLeft({ catchUpMs }: Pick<EndpointStatus['status'], 'catchUpMs'>): string {
  if (catchUpMs === undefined) return ''
  const seconds = Math.ceil(catchUpMs / 1_000)
  return seconds < 120 ? `, ${seconds} s left` : `, ${Math.ceil(seconds / 60)} min left`
}

/** Returns a line for each version of a custom state machine that the nodes report. */
export function machineLines(seen: readonly StatusResult[]): string[] {
  const names = new MemberNames(seen)
  const members = new Map<string, string[]>()
  for (const { status } of successfulStatuses(seen)) {
    if (status.machine === undefined) continue
    const { name, version, clusterVersion } = status.machine
    const code = version === clusterVersion ? '' : `, with the code of version ${version}`
    const text = `version ${clusterVersion} of ${machineDisplayName(name)} is active${code}`
    members.set(text, [...(members.get(text) ?? []), names.of(status.name)])
  }
  return [...members].map(([text, all]) => `${all.join(', ')}: ${text}`)
}

function storeText({ storeBytes, quotaBytes, machine }: EndpointStatus['status']): string {
  if (machine?.stateBytes !== undefined) return bytesText(machine.stateBytes)
  return quotaBytes === undefined ? '-' : `${bytesText(storeBytes)} of ${bytesText(quotaBytes)}`
}

function blocksText(blocked: readonly string[]): string {
  return blocked.length === 0 ? '-' : blocked.join(',')
}
