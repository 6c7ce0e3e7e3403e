/** Reads the committed entries of a data directory, without locking or changing it. */
import { join } from 'node:path'
import { SILENT } from '../../base/log.js'
import { finish, type Steps } from '../../base/steps.js'
import type {
  Effect,
  Entry,
  EntryId,
  Protocol,
  Self,
  SnapshotMeta,
} from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import { FIRST_VERSION } from '../../consensus/machine-version.js'
import { DEFAULT_OPTIONS as PBFT_OPTIONS } from '../../consensus/pbft/index.js'
import { protocols } from '../../consensus/protocols.js'
import { DEFAULT_OPTIONS as RAFT_OPTIONS } from '../../consensus/raft/index.js'
import { nodeSuite } from '../../crypto/node.js'
import { MACHINE_LIMITS } from '../../machine/limits.js'
import { readSnapshot } from '../../machine/snapshot.js'
import { recordedState, type StateRecord } from '../../node/data/replay-check.js'
import { type DataDirIdentity, parseIdentity } from '../../node/directory/data-dir.js'
import { IDENTITY_FILE, REPLAY_FILE } from '../../node/directory/files.js'
import { nativeHasher, recoverCore, SNAPSHOT_HASHING } from '../../node/directory/storage.js'
import { readOnlyFileSystem } from '../../node/host/file-system.js'
import { pathExists, readIfExists } from '../../node/host/small-file.js'
import { DATA_REFUSED, dataRefused, NodeError } from '../../replica/errors.js'
import { INITIAL_INDEX, replayBefore, restoredBy } from '../../replica/recovery.js'
import { SNAPSHOT_FOLDER, snapshotHasher, WAL_FOLDER } from '../../replica/storage.js'
import type { Done } from '../../wal/file-system.js'
import { describeWalError } from '../../wal/refusal.js'
import { SnapshotStore } from '../../wal/snapshot-store.js'
import { CLUSTER_FILE } from '../dev/folder.js'
import { usageError } from '../errors.js'
import { inspect, markBeside, recordsOf } from '../wal-view/wal-view.js'

/** The maximum number of reads of a directory whose node changes it meanwhile. */
const ATTEMPTS_MAX = 5
/** Recovery signs a PBFT replica's votes again. They are never sent, so no key is needed. */
const UNSIGNED = { digest: nodeSuite.digest, sign: () => new Uint8Array(64) }

export interface Directory {
  readonly path: string
  readonly identity: DataDirIdentity
}

/** A snapshot, or the empty state, with all committed entries after it. */
export interface Start {
  readonly index: Index
  /** The version of the state machine that was active at `index`. */
  readonly version: number
  readonly snapshot: readonly Uint8Array[] | null
  readonly entries: readonly Entry[]
}

export interface History extends Directory {
  /** Where a restart of the node begins. */
  readonly restart: Start
  /** All starts, oldest first. The last one is `restart`. */
  readonly starts: readonly Start[]
  /** The oldest version whose commands a restart, or a member that joins, may execute. */
  readonly oldestVersion: number
  /** The hash that the node has recorded for its replay check, or null. */
  readonly recorded: StateRecord | null
}

export const lastIndexOf = ({ index, entries }: Start): Index => index + entries.length

/** Reads the identity of a node's data directory. Throws CliError or NodeError. */
export function openDirectory(path: string): Directory {
  const text = readIfExists(join(path, IDENTITY_FILE))
  if (text !== null) return { path, identity: parseIdentity(path, text) }
  if (!pathExists(path)) throw usageError(`there is no directory ${path}`)
  const hint = pathExists(join(path, CLUSTER_FILE)) ? `, such as ${join(path, 'n1')}` : ''
  throw usageError(`${path} has no ${IDENTITY_FILE}: name the data directory of one node${hint}`)
}

/** Throws NodeError if the directory is corrupted, and CliError if it cannot be read. */
export async function readHistory(directory: Directory): Promise<History> {
  const { path, identity } = directory
  const pbftOptions = { ...PBFT_OPTIONS, crypto: UNSIGNED, clusterId: identity.clusterId }
  const readMark = () => markBeside(join(path, WAL_FOLDER))
  for (let attempt = 1; ; attempt++) {
    // Read these before the log, or a running node could move them past the end of what is read.
    const recorded = recordedState(identity, readIfExists(join(path, REPLAY_FILE)) ?? '')
    const mark = readMark()
    try {
      return await (identity.protocol === 'raft'
        ? recoverHistory({ ...directory, recorded }, mark, protocols.raft, RAFT_OPTIONS)
        : recoverHistory({ ...directory, recorded }, mark, protocols.pbft, pbftOptions))
    } catch (error) {
      // A running node deletes snapshots and appends to the log, which can look like corruption.
      const isRunning = readMark()?.index !== mark?.index
      if (!(error instanceof NodeError && isRunning && attempt < ATTEMPTS_MAX)) throw error
    }
  }
}

/** Runs the node's own recovery, which drops uncommitted and overwritten entries. */
async function recoverHistory<M extends { readonly type: string }, R, O>(
  { path, identity, recorded }: Pick<History, 'path' | 'identity' | 'recorded'>,
  mark: EntryId | null,
  protocol: Protocol<M, R, O>,
  options: O,
): Promise<History> {
  const corrupted = (why: string) =>
    dataRefused(`${path} is corrupted: ${why}. Use the directory of another member, or a backup`)
  const { recovered: wal, refusal } = await inspect(join(path, WAL_FOLDER))
  const damage = refusal ?? wal.damage?.error
  if (damage !== undefined) throw corrupted(describeWalError(damage.refusal))
  const records = recordsOf(wal, protocol)
  const isRaft = identity.protocol === 'raft'
  // A Raft follower applies entries before it syncs them, so its hash can be ahead of its mark.
  const isAhead = isRaft && recorded !== null && recorded.index > (mark?.index ?? 0)
  const committed = isAhead && !protocol.hasLostEnd(records, recorded) ? recorded : mark
  const snapshots = new SnapshotStore(readOnlyFileSystem, join(path, SNAPSHOT_FOLDER), {
    newHasher: snapshotHasher(nativeHasher, isRaft ? undefined : SNAPSHOT_HASHING),
    soon: setImmediate,
  })
  const setup = {
    log: SILENT,
    events: { note() {} },
    self: { id: identity.nodeId, seed: 1, incarnation: 1, ...(committed && { committed }) },
    consensus: {
      protocol,
      wallClock: false,
      recover: (records: readonly R[], self: Self) => protocol.recover(records, self, options),
    },
    storage: {
      ...{ records, snapshots, damage: null, isAlone: false },
      ...{ commitFile: { found: null }, wal: { keepAll() {} } },
    },
  }
  const recovered = await recoverCore(setup).catch((error: unknown) => {
    // Keep only the cause. The advice after it is for the operator of a key-value store.
    const isRefused = error instanceof NodeError && error.exitCode === DATA_REFUSED
    throw isRefused ? corrupted(error.message.replace(/\. [A-Z].*/, '')) : error
  })
  if (recovered.damage !== null) throw corrupted(recovered.damage)
  const newest = restoredBy(recovered)
  const restart = startOf(newest, recovered.loaded?.chunks ?? null, recovered.effects)
  const starts = [restart]
  // Try only the snapshots on disk, and the empty state. The log also names deleted snapshots.
  const onDisk = (await orNull<Index[]>((done) => snapshots.list(done))) ?? []
  for (const index of [...onDisk, INITIAL_INDEX]) {
    if (newest === null || index >= (starts[0]?.index ?? 0)) continue
    const older = replayBefore(setup, index + 1, newest)
    if (older === null) break
    const meta = restoredBy(older)
    const chunks = meta && (await orNull<Uint8Array[]>((done) => snapshots.read(meta, done)))
    if (meta === null || chunks !== null) starts.unshift(startOf(meta, chunks, older.effects))
  }
  // A Raft leader that still has the first entry sends a new member the log, not the snapshot.
  const isWhole = isRaft && recovered.core.status().firstIndex === 1
  const oldestVersion = isWhole ? FIRST_VERSION : restart.version
  return { path, identity, recorded, restart, starts, oldestVersion }
}

/** Resolves with null if the operation fails. A replay can do without an older snapshot. */
function orNull<T>(act: (done: Done<T>) => void): Promise<T | null> {
  return new Promise((resolve) => act((_, value) => resolve(value)))
}

function startOf<M, R>(
  meta: SnapshotMeta | null,
  snapshot: Uint8Array[] | null,
  effects: readonly Effect<M, R>[],
): Start {
  function* skip(chunks: Iterable<Uint8Array>): Steps<void> {
    for (const _ of chunks) yield
  }
  const position = snapshot && finish(readSnapshot(snapshot, skip, MACHINE_LIMITS)).place
  const entries = effects.flatMap((effect) => (effect.type === 'Apply' ? effect.entries : []))
  return { index: meta?.index ?? 0, version: position?.version ?? FIRST_VERSION, snapshot, entries }
}
