/** etcdserverpb.Maintenance: status, alarms, hashes, backups and leader transfer. */
import { setTimeout } from 'node:timers/promises'
import type { NodeId } from '../../consensus/ids.js'
import {
  type DowngradeRequest,
  DowngradeRequest_DowngradeAction,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { type Alarm, alarmName } from '../../machine/kv/alarms.js'
import { CommandTag } from '../../machine/kv/commands.js'
import { etcdMaintenance } from '../../rpc/etcd-services.js'
import { ACCEPTS_STALE_BACKUP, Code, REPORTS_BACKUP, RpcError } from '../../rpc/status.js'
import { type CallContext, type Route, streaming, unary } from '../../rpc/types.js'
import type { TransferRefusal } from '../served-node.js'
import type { BackupStream, Backups } from './backups.js'
import { type CommandParts, runCommand } from './commands.js'
import { notServing } from './errors.js'
import type { EtcdIds } from './ids.js'
import { ETCD_VERSION } from './version.js'

const { CANCEL } = DowngradeRequest_DowngradeAction

export interface MaintenanceParts extends CommandParts {
  readonly ids: EtcdIds
  status(): MemberStatus
  transferLeadership(to: NodeId): TransferRefusal | null
  store(): StoreView
  readonly times?: HashTimes
  /** Serves backups. Null if there is no local store. */
  readonly backups: Backups | null
  /** Resolves with null once this member has every acknowledged write, or else with the reason. */
  readonly whyNotCurrent?: (() => Promise<string | null>) | undefined
}

/** Receives the duration in seconds of each Hash (`hashed`) and HashKV (`hashedAt`) call. */
export interface HashTimes {
  hashed(seconds: number): void
  hashedAt(seconds: number): void
}

export interface MemberStatus {
  readonly leader: NodeId | null
  readonly term: number
  readonly commitIndex: number
  readonly appliedIndex: number
  /** Descriptions of the current problems; empty if there are none. */
  readonly problems: readonly string[]
  readonly isLearner?: boolean
}

export interface StoreView {
  readonly revision: number
  readonly compactRevision: number
  readonly alarms: readonly Alarm[]
  /** Bytes of keys and values in memory, and the part that the quota counts. */
  readonly bytesHeld: number
  readonly bytesInUse?: number
  /** Returns a hash of everything readable between the compact revision and this one. */
  hashAt(revision: number): number
}

export interface MemberParts
  extends Pick<
    MaintenanceParts,
    'backend' | 'headers' | 'ids' | 'status' | 'transferLeadership' | 'backups' | 'whyNotCurrent'
  > {
  readonly space: Pick<MaintenanceParts['space'], 'quotaBytes'>
  store(): Omit<StoreView, 'compactRevision' | 'hashAt'>
}

export function memberRoutes(parts: MemberParts): Route[] {
  const { ids } = parts
  const header = () => headerOf(parts)
  return [
    unary(etcdMaintenance.status, () => {
      requireCaughtUp(parts)
      const status = parts.status()
      const { leader, term, commitIndex, appliedIndex, problems, isLearner = false } = status
      const { bytesHeld, bytesInUse = bytesHeld, alarms } = parts.store()
      const dbSize = Math.max(bytesHeld, EMPTY_STORE_BYTES)
      return {
        header: header(),
        version: ETCD_VERSION,
        dbSize,
        dbSizeInUse: Math.max(bytesInUse, EMPTY_STORE_BYTES),
        leader: leader === null ? '0' : ids.memberOf(leader),
        raftIndex: commitIndex,
        raftTerm: term,
        raftAppliedIndex: appliedIndex,
        errors: [...problems, ...alarms.map(alarmWords)],
        isLearner,
        storageVersion: ETCD_VERSION,
        dbSizeQuota: parts.space.quotaBytes ?? 0,
      }
    }),
    unary(etcdMaintenance.moveLeader, async ({ targetID }, context) => {
      await moveLeader(parts, targetID, context)
      return { header: header() }
    }),
    streaming(etcdMaintenance.snapshot, (stream, context) => sendSnapshot(parts, stream, context)),
  ]
}

function headerOf(parts: MemberParts) {
  requireCaughtUp(parts)
  return parts.headers.of(parts.store().revision)
}

export function maintenanceRoutes(parts: MaintenanceParts): Route[] {
  const header = () => headerOf(parts)
  return [
    ...memberRoutes(parts),
    unary(etcdMaintenance.defragment, async () => {
      requireCaughtUp(parts)
      await parts.defragmenter?.defragment()
      return { header: undefined }
    }),
    unary(etcdMaintenance.hash, () => {
      requireCaughtUp(parts)
      const store = parts.store()
      const from = performance.now()
      const hash = hashOf(store, store.revision)
      parts.times?.hashed((performance.now() - from) / 1000)
      return { header: header(), hash }
    }),
    unary(etcdMaintenance.hashKV, ({ revision }) => hashKv(parts, revision)),
    unary(etcdMaintenance.alarm, (request, context) =>
      runCommand(parts, CommandTag.ALARM, request, context),
    ),
    unary(etcdMaintenance.downgrade, (request) => ({ header: header(), ...downgrade(request) })),
  ]
}

/** The minimum reported size, that of a new etcd file, because etcdctl divides by the size. */
const EMPTY_STORE_BYTES = 20_480

/** The interval of polling for the new leader during a transfer: one tick, as in etcd. */
const TRANSFER_POLL_MS = 20
const TRANSFER_MS_MAX = 10_000
/** The transfer target for an unknown member id. No node has this name. */
const NOBODY: NodeId = ''

const NO_STORE =
  'quorate: a gateway has no store: take the snapshot from a replica, with quorate snapshot save --cluster-file --signing-key'

/**
 * Throws RpcError after a restart until this member has the state that it served before. Clients
 * compact up to the revision that a member reports, so it must never go backwards.
 */
function requireCaughtUp({ backend }: MemberParts): void {
  if (!backend.caughtUp()) throw notServing()
}

/** Formats an alarm as etcd does. */
function alarmWords({ memberID, alarm }: Alarm): string {
  const member = memberID === '0' ? '' : `memberID:${memberID} `
  return `${member}alarm:${alarmName(alarm)} `
}

/** Rejects a downgrade, since there is no older version. Cancelling succeeds, as in etcd 3.6. */
function downgrade({ action, version }: DowngradeRequest) {
  if (action === CANCEL) return { version: ETCD_VERSION }
  if (!/^[0-9]+\.[0-9]+(\.[0-9]+)?$/.test(version))
    throw new RpcError(Code.INVALID_ARGUMENT, 'etcdserver: wrong downgrade target version format')
  throw new RpcError(Code.INVALID_ARGUMENT, 'etcdserver: invalid downgrade target version')
}

/**
 * Streams a backup. Unlike etcd, the member first confirms that its state is current, unless the
 * client waives that. A cut-off member would otherwise supply its old state to every backup.
 */
function sendSnapshot(
  { backups, backend, whyNotCurrent }: MemberParts,
  stream: BackupStream,
  context: Pick<CallContext, 'metadata'>,
): void {
  if (backups === null) return stream.fail(new RpcError(Code.UNIMPLEMENTED, NO_STORE))
  if (!backend.caughtUp()) return stream.fail(notServing())
  const isReported = context.metadata(REPORTS_BACKUP) === 'true'
  if (whyNotCurrent === undefined || context.metadata(ACCEPTS_STALE_BACKUP) === 'true')
    return backups.send(stream, isReported)
  let isClosed = false
  stream.onClose(() => {
    isClosed = true
  })
  void whyNotCurrent().then((why) => {
    if (isClosed) return
    if (why === null) backups.send(stream, isReported)
    else stream.fail(mayBeOutdated(why))
  })
}

/** The code is not UNAVAILABLE, after which etcd's client would retry without showing the text. */
function mayBeOutdated(why: string): RpcError {
  return new RpcError(
    Code.FAILED_PRECONDITION,
    `quorate: this member's state may be outdated (${why}): ask another member, or save what this one has with quorate snapshot save --consistency stale`,
  )
}

/** Returns the store's hash, or 1 for 0 (an empty store): JSON omits 0, and etcd never sends it. */
function hashOf(view: StoreView, revision: number): number {
  return view.hashAt(revision) || 1
}

function hashKv(parts: MaintenanceParts, asked: number) {
  const { headers, store, times } = parts
  requireCaughtUp(parts)
  const view = store()
  const revision = asked > 0 ? asked : view.revision
  if (revision > view.revision)
    throw new RpcError(
      Code.OUT_OF_RANGE,
      'etcdserver: mvcc: required revision is a future revision',
    )
  if (revision < view.compactRevision)
    throw new RpcError(Code.OUT_OF_RANGE, 'etcdserver: mvcc: required revision has been compacted')
  const compactRevision = view.compactRevision
  const from = performance.now()
  const hash = hashOf(view, revision)
  times?.hashedAt((performance.now() - from) / 1000)
  return { header: headers.of(view.revision), hash, compactRevision, hashRevision: revision }
}

/** Transfers leadership, and resolves when this member sees the new leader. */
async function moveLeader(
  { ids, transferLeadership, status }: MemberParts,
  target: string,
  context: Pick<CallContext, 'remainingMs'>,
): Promise<void> {
  const name = ids.nameOf(target)
  // Try the transfer even for an unknown member, because etcd reports "not leader" first.
  const refusal = transferLeadership(name ?? NOBODY)
  if (refusal?.type === 'NotLeader')
    throw new RpcError(Code.FAILED_PRECONDITION, 'etcdserver: not leader')
  // The target is already the leader.
  if (name !== null && status().leader === name) return
  if (refusal !== null)
    throw new RpcError(Code.FAILED_PRECONDITION, 'etcdserver: bad leader transferee')
  const end = performance.now() + Math.min(context.remainingMs(), TRANSFER_MS_MAX)
  while (status().leader !== name) {
    if (performance.now() > end)
      throw new RpcError(
        Code.UNAVAILABLE,
        'etcdserver: request timed out, leader transfer took too long',
      )
    await setTimeout(TRANSFER_POLL_MS)
  }
}
