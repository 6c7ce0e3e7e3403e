/** Opens and closes a replica's files: the log, the commit mark and the snapshots. */

import type { Hasher } from '../base/sha256.js'
import { runStepsAsync, type Steps } from '../base/steps.js'
import type { Member, Self } from '../consensus/contract.js'
import type { Done, FileSystem } from '../wal/file-system.js'
import { type OpenedWal, openWal } from '../wal/open.js'
import type { CorruptionReport } from '../wal/recovery.js'
import { describeWalError, type WalError } from '../wal/refusal.js'
import type { Identity } from '../wal/segment-header.js'
import { SnapshotStore, type SnapshotStoreOptions } from '../wal/snapshot-store.js'
import { STEP_BYTES } from '../wal/survey.js'
import type { Wal } from '../wal/wal.js'
import { CommitFile } from './commit-file.js'
import { EndingDisk } from './ending-disk.js'
import { damaged, dataRefused, diskFailed, NodeError } from './errors.js'
import { type Hashing, TreeHasher } from './state-transfer/tree.js'
import { TreeCache } from './state-transfer/tree-cache.js'
import type { Clock, Consensus, Surroundings } from './surroundings.js'

export const WAL_FOLDER = 'wal'
export const SNAPSHOT_FOLDER = 'snap'
export const COMMIT_FILE = 'committed'

export interface StorageSetup extends Pick<SnapshotStoreOptions, 'mayTake' | 'verifiedBytesMax'> {
  readonly disk: FileSystem
  /** A faster interface to the same disk, for the log. Default: `disk`. */
  readonly logDisk?: FileSystem
  readonly directory: string
  readonly identity: Identity
  /** The sequence number of this run of the node. */
  readonly start: number
  /** The sequence number of the previous run. Default: `start - 1`. */
  readonly lastStart?: number
  readonly segmentBytes: number
  readonly newHasher: () => Hasher
  /** True if no other member can have a copy of the data. Error messages then advise a restore. */
  readonly isAlone: boolean
}

export interface Storage<R> {
  readonly wal: Pick<
    Wal,
    | 'append'
    | 'sync'
    | 'release'
    | 'keepAll'
    | 'written'
    | 'isRemoving'
    | 'mark'
    | 'close'
    | 'lastBatch'
    | 'counters'
  >
  readonly commitFile: CommitFile
  readonly snapshots: SnapshotStore
  /** The hash trees of the latest snapshots. Null with Raft, which sends snapshots whole. */
  readonly trees: TreeCache | null
  readonly snapshotDisk: EndingDisk
  /**
   * The log's records in order, with a Lost record for each corrupted part. Emptied once the
   * replica runs.
   */
  readonly records: R[]
  readonly damage: CorruptionReport | null
  readonly isAlone: boolean
}

/**
 * Returns the hash function for snapshots. With `parts` (PBFT) it computes the root of a hash tree,
 * so that each part of a snapshot can be verified alone.
 */
export function snapshotHasher(newHasher: () => Hasher, parts: Hashing | undefined): () => Hasher {
  return parts === undefined ? newHasher : () => new TreeHasher(parts)
}

/** Opens the WAL, the commit mark and the snapshot store. After an error all files are closed. */
export function openStorage<M extends { readonly type: string }, R>(
  setup: StorageSetup,
  consensus: Consensus<M, R>,
  around: Surroundings,
  done: (storage: Storage<R> | NodeError) => void,
): void {
  const { disk, logDisk = disk, directory, identity, segmentBytes, newHasher, isAlone } = setup
  const { clock, log, events } = around
  const options = {
    identity,
    segmentBytes,
    newHasher,
    soon: clock.soon,
    onFailure: walFailure(around),
  }
  openWal(logDisk, `${directory}/${WAL_FOLDER}`, options, (error, opened) => {
    if (opened === null) return done(walError(error, isAlone))
    const { wal, cut, damage } = opened
    if (cut !== null) {
      log.warn({ cut }, 'the log ended in an unfinished write')
      events.note({ rule: 'recovery', event: 'torn-tail-cut' })
    }
    // Close the WAL before reporting an error, as it may already be creating its next segment.
    const giveUp = (reason: NodeError): void => wal.close(() => done(reason))
    runStepsAsync(decode(opened, consensus), clock.soon, (records) => {
      if (records instanceof NodeError) return giveUp(records)
      const { start, lastStart = start - 1 } = setup
      const place = { path: `${directory}/${COMMIT_FILE}`, start, lastStart }
      CommitFile.open(disk, place, events, (commitFile) => {
        if (commitFile instanceof NodeError) return giveUp(commitFile)
        const snapshotDisk = new EndingDisk(disk, clock)
        const trees = consensus.parts === undefined ? null : new TreeCache(consensus.parts)
        openSnapshots(
          { ...setup, disk: snapshotDisk, newHasher: trees?.newHasher ?? newHasher },
          clock,
          (failed, snapshots) =>
            snapshots === null
              ? commitFile.close(() => giveUp(diskFailed(String(failed?.message))))
              : done({ wal, commitFile, snapshots, trees, snapshotDisk, records, damage, isAlone }),
        )
      })
    })
  })
}

/** Returns the WAL's error handler. A closure in `openStorage` would keep all records in memory. */
function walFailure({ events }: Surroundings): (error: WalError) => void {
  return (error) => events.failed(walError(error, false))
}

function walError(error: WalError | null, isAlone: boolean): NodeError {
  if (error?.refusal.code === 'WAL_CORRUPT' && isAlone)
    return damaged(describeWalError(error.refusal), true)
  return (error?.refusal.code === 'WAL_IO' ? diskFailed : dataRefused)(String(error?.message))
}

function* decode<M extends { readonly type: string }, R>(
  opened: OpenedWal,
  { protocol }: Consensus<M, R>,
): Steps<R[] | NodeError> {
  const records: R[] = []
  let bytes = 0
  for (const item of opened.records) {
    if (item.kind === 'lost') {
      const lost = protocol.lost(item.shape)
      if (lost === null) return dataRefused(opened.damage?.error.message ?? 'the log is damaged')
      records.push(lost)
      continue
    }
    const { payload, file, offset } = item
    const decoded = protocol.decodeRecords(payload)
    if (decoded === null)
      return dataRefused(
        `${file} at byte ${offset}: an intact record that this version does not know; start the version that wrote it`,
      )
    records.push(...decoded)
    bytes += payload.length
    if (bytes < STEP_BYTES) continue
    bytes = 0
    yield
  }
  return records
}

function openSnapshots(
  { disk, directory, newHasher, mayTake, verifiedBytesMax }: StorageSetup,
  clock: Clock,
  done: Done<SnapshotStore>,
): void {
  const folder = `${directory}/${SNAPSHOT_FOLDER}`
  const store = new SnapshotStore(disk, folder, {
    newHasher,
    soon: (task) => clock.soon(task),
    mayTake,
    verifiedBytesMax,
  })
  disk.mkdir(folder, (unmade) => {
    if (unmade !== null) return done(unmade, null)
    // This sync also makes the directory entry of the commit mark's file durable.
    disk.syncDirectory(directory, (unnamed) => {
      if (unnamed !== null) return done(unnamed, null)
      store.removeUnfinished((error) => done(error, error === null ? store : null))
    })
  })
}

/** Bootstraps the log with the record that all members share, and calls back once it is synced. */
export function formLog<M extends { readonly type: string }, R>(
  { wal, records }: Storage<R>,
  { protocol, recover }: Consensus<M, R>,
  { self, members }: { readonly self: Self; readonly members: readonly Member[] },
  done: () => void,
): void {
  const record = protocol.bootstrap(members)
  const empty = recover([], self).core.stateRecord()
  const { core } = recover([record], self)
  wal.append(wal.lastBatch + 1, protocol.encodeRecords([record]), {
    lastIndex: protocol.lastIndexOf([record]),
    shape: core.shape(),
    stateRecord: () => protocol.encodeRecords([empty]),
  })
  records.splice(0, records.length, record)
  wal.sync(() => done())
}

interface Grace {
  /** How long to wait for the log's final sync and end marker. 0 closes the log without them. */
  readonly graceMs: number
  readonly clock: Pick<Clock, 'after'>
}

/** Closes all of the replica's files, and calls back once no file operation is running. */
export function closeStorage<R>(storage: Storage<R>, grace: Grace, done: () => void): void {
  let open = 3
  const closed = (): void => {
    if (--open === 0) done()
  }
  storage.snapshotDisk.end(() => storage.snapshots.pages.closeAll(closed))
  storage.commitFile.close(closed)
  closeLog(storage.wal, grace, closed)
}

/**
 * Syncs the log, appends its end marker and closes it. The marker is omitted if the sync takes
 * longer than `graceMs`, or never ends because the disk failed.
 */
export function closeLog(
  wal: Storage<unknown>['wal'],
  { graceMs, clock }: Grace,
  done: () => void,
): void {
  let isClosing = false
  const close = (): void => {
    if (!isClosing) wal.close(done)
    isClosing = true
  }
  if (graceMs === 0) return close()
  clock.after(graceMs, close)
  wal.sync(() => wal.mark(close))
}
