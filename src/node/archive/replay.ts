/**
 * Finds the full backup and the incremental uploads ("pieces") that lead to a restore target, and
 * replays them into a store. A missing piece is never skipped.
 */
import { present } from '../../base/assert.js'
import { BackupError, type BoltReader } from '../../machine/backup/bolt-reader.js'
import { readUsers } from '../../machine/backup/etcd-users.js'
import { importStore } from '../../machine/backup/import.js'
import { DEADLINE_UNSET } from '../../machine/kv/leases.js'
import type { Store } from '../../machine/kv/store.js'
import { dataRefused, type NodeError } from '../../replica/errors.js'
import type { RestoreTarget } from '../config.js'
import { timeText } from '../host/times.js'
import { storeHashAt } from './journal.js'
import { StoreMetadata } from './metadata.js'
import type { RestorePoint, StoredRestorePoint } from './names.js'
import { chunksOf, inParallel, type ObjectStore, READ_BYTES } from './objects.js'
import { type PieceRecord, readPiece } from './piece.js'
import type { Progress } from './progress.js'
import {
  type ArchiveListing,
  type Lineage,
  piecesOf,
  REQUESTS_AT_ONCE,
  rollbackTargetOf,
} from './survey.js'

const COLLECTED_AT_ONCE = 100_000

/** A full backup, and the consecutive incremental uploads that follow it. */
export interface RestoreChain {
  readonly backup: StoredRestorePoint
  readonly pieces: readonly StoredRestorePoint[]
}

export function lastPointOf({ backup, pieces }: RestoreChain): StoredRestorePoint {
  return pieces.at(-1) ?? backup
}

export function pointText({
  time,
  revision,
  index,
}: Pick<RestorePoint, 'time' | 'revision' | 'index'>): string {
  return `${timeText(time)} (${revision === 0 ? `index ${index}` : `revision ${revision}`})`
}

export function orphanedBranchText(orphan: StoredRestorePoint): string {
  return `the branch ${orphan.branch} is missing in branches/, so its changes up to ${pointText(orphan)} cannot be restored (\`quorate snapshot forget\` deletes them)`
}

/**
 * Selects the store history (lineage) to restore. Without `id`, the archive must have only one.
 * Otherwise returns the history that contains most of the branch `id`, so that an id stays valid
 * when later leaders add branches. Throws NodeError.
 */
export function selectLineage(
  { url }: ObjectStore,
  { lineages }: ArchiveListing,
  id: string | undefined,
): Lineage {
  if (lineages.length === 0)
    throw dataRefused(
      `${url} has no backup: they were deleted, or its store stopped before the first. A store that still has the data saves a new one when it runs. To start with an empty store instead, delete the objects that are left`,
    )
  const shareOf = ({ ranges }: Lineage) => ranges.find((one) => one.branch.id === id)?.sequence ?? 0
  const most = Math.max(1, ...lineages.map(shareOf))
  const [lineage, other] =
    id === undefined ? lineages : lineages.filter((one) => shareOf(one) === most)
  if (lineage !== undefined && other === undefined) return lineage
  throw dataRefused(
    id === undefined
      ? `${url} has the histories of several stores, so name a branch: ${lineageHeadsText(lineages)}. To resolve the fork, stop the wrong store, and delete its branch with \`quorate snapshot forget\``
      : `${url} has no single history with the branch ${id}: ${lineageHeadsText(lineages)}`,
  )
}

export function lineageHeadsText(lineages: readonly Lineage[]): string {
  return lineages.map(({ branch, head }) => `${branch.id} ends at ${pointText(head)}`).join('; ')
}

/** Returns `backup` and the incremental uploads that follow it, up to the next backup, if any. */
export async function chainFrom(
  objects: ObjectStore,
  lineage: Lineage,
  backup: StoredRestorePoint,
): Promise<RestoreChain> {
  const last = (lineage.backups[lineage.backups.indexOf(backup) + 1] ?? lineage.head).sequence
  const ranges = lineage.ranges.filter(({ branch, sequence }) => {
    return !branch.isWhole && sequence > backup.sequence && (branch.parent?.sequence ?? 0) < last
  })
  const bySequence = new Map<number, StoredRestorePoint>()
  const listings = inParallel(ranges, REQUESTS_AT_ONCE, async ({ branch, sequence }) => {
    for await (const piece of piecesOf(objects, branch.id, { through: Math.min(sequence, last) })) {
      if (piece.sequence <= backup.sequence) return
      bySequence.set(piece.sequence, piece)
    }
  })
  for await (const _ of listings);
  const pieces: StoredRestorePoint[] = []
  for (let at = backup.sequence + 1; bySequence.has(at); at++)
    pieces.push(present(bySequence.get(at)))
  return { backup, pieces }
}

/** Returns the backup and incremental uploads that lead to the restore target. Throws NodeError. */
export async function chainTo(
  objects: ObjectStore,
  lineage: Lineage,
  wanted: RestoreTarget,
): Promise<RestoreChain> {
  const { at = Number.POSITIVE_INFINITY, revision } = wanted
  const refusal = (why: string) => dataRefused(`${objects.url} ${why}`)
  const [oldest] = lineage.backups
  if (oldest === undefined) throw refusal('has changes, but the backup before them is missing')
  if (revision !== undefined) return chainToRevision(objects, lineage, revision)
  const backup = lineage.backups.findLast(({ time }) => time <= at)
  if (backup === undefined)
    throw refusal(
      `has nothing as old as ${timeText(at)}: it begins at ${pointText(oldest)}; specify a later time, or none for the newest state`,
    )
  const chain = await chainFrom(objects, lineage, backup)
  const count = chain.pieces.findIndex(({ time }) => time > at) + 1
  if (count > 0) return { backup, pieces: chain.pieces.slice(0, count) }
  const end = lastPointOf(chain)
  const isWhole = lineage.ranges.some(({ branch }) => branch.id === end.branch && branch.isWhole)
  if (isWhole || end.sequence === lineage.head.sequence || end.time === at) return chain
  const next = lineage.backups.find(({ sequence }) => sequence > end.sequence)
  if (next !== undefined) throw unknownBetween(objects, end.time, next.time)
  throw refusal(
    `lacks piece ${end.sequence + 1}, so what follows cannot be restored; the last restorable point before it is ${pointText(end)}`,
  )
}

/**
 * Returns the backup and incremental uploads that lead to `revision`. A revision can occur twice
 * after a rollback. Prefers an occurrence that was not undone, and otherwise takes the latest.
 */
async function chainToRevision(
  objects: ObjectStore,
  lineage: Lineage,
  revision: number,
): Promise<RestoreChain> {
  let undone: RestoreChain | undefined
  let highest = lineage.head.revision
  for (const backup of lineage.backups.filter((one) => one.revision <= revision).reverse()) {
    const { pieces } =
      backup.revision === revision ? { pieces: [] } : await chainFrom(objects, lineage, backup)
    const count = pieces.findIndex((one) => one.revision >= revision) + 1
    const chain = { backup, pieces: count > 0 ? pieces.slice(0, count) : pieces }
    const end = lastPointOf(chain)
    highest = Math.max(highest, end.revision)
    if (end.revision < revision) continue
    if (rollbackTargetOf(lineage, { sequence: end.sequence, revision }) === null) return chain
    undone ??= chain
  }
  if (undone !== undefined) return undone
  const beyond =
    highest > lineage.head.revision ? `, and undone ones reach revision ${highest}` : ''
  throw dataRefused(
    `${objects.url} does not have revision ${revision}: it begins at ${pointText(present(lineage.backups[0]))}, its newest state is of ${pointText(lineage.head)}${beyond}; \`quorate snapshot list\` shows the spans`,
  )
}

function unknownBetween({ url }: ObjectStore, from: number, to: number): NodeError {
  return dataRefused(
    `${url} does not know the states between ${timeText(from)} and ${timeText(to)}: restore to one of these times`,
  )
}

/** Loads a full backup, and applies the incremental uploads that follow it. */
export class Replay {
  time: number
  readonly #objects: ObjectStore
  readonly #chain: RestoreChain
  readonly #store: Store
  readonly #metadata: StoreMetadata
  /** Whether only the final state of the current batch of changes can be restored. */
  #isBridge = false
  #timeBefore = 0

  /** Loads the backup into a store. Throws BackupError. */
  constructor(objects: ObjectStore, chain: RestoreChain, backup: BoltReader) {
    this.#objects = objects
    this.#chain = chain
    this.#store = importStore(backup)
    this.#metadata = new StoreMetadata(this.#store.leases.all(), readUsers(backup))
    this.time = chain.backup.time
    if (this.#store.revision !== chain.backup.revision)
      throw new BackupError(
        `it has revision ${this.#store.revision}, which does not match its name`,
      )
  }

  get hasUsers(): boolean {
    return this.#metadata.auth.users.length > 0
  }

  /**
   * Replays changes up to the restore target. Verifies the store's hash after each incremental
   * upload that is replayed in full. Throws NodeError.
   */
  async run(wanted: RestoreTarget, progress?: Progress): Promise<void> {
    const objects = this.#objects
    const begin = async (piece: StoredRestorePoint) => {
      return { piece, start: await objects.get(piece.name, 0, Math.min(piece.bytes, READ_BYTES)) }
    }
    for await (const { piece, start } of inParallel(this.#chain.pieces, REQUESTS_AT_ONCE, begin)) {
      async function* chunks(): AsyncGenerator<Uint8Array> {
        yield start
        yield* chunksOf(objects, piece, start.length)
      }
      try {
        for await (const records of readPiece(piece.name, chunks()))
          for (const record of records) if (!this.#apply(record, wanted, piece)) return
        const { revision } = this.#store
        const hash = storeHashAt(this.#store, { revision, metadataHash: this.#metadata.hash })
        if (revision !== piece.revision || hash !== piece.hash)
          throw new BackupError('it does not lead to the state that its name says')
        progress?.(piece.bytes)
      } catch (error) {
        if (!(error instanceof BackupError)) throw error
        const before =
          this.#chain.pieces[this.#chain.pieces.indexOf(piece) - 1] ?? this.#chain.backup
        throw dataRefused(
          `${objects.url}/${piece.name}: ${error.message}; the last restorable point before it is ${pointText(before)}`,
        )
      }
    }
  }

  /** Adds the leases and users to the store. The options are those of `importStore`. */
  finish({ users, leasesRest }: { readonly users: boolean; readonly leasesRest: boolean }): Store {
    const store = this.#store
    store.leases.clear()
    for (const [id, ttl] of this.#metadata.leases)
      store.leases.add({ id, ttl, deadline: leasesRest ? DEADLINE_UNSET : ttl * 1_000 })
    if (users) store.auth.restore(this.#metadata.auth)
    return store
  }

  /** Applies one record. Returns false once the restore target is reached. */
  #apply(record: PieceRecord, { at, revision }: RestoreTarget, piece: StoredRestorePoint): boolean {
    const store = this.#store
    switch (record.type) {
      case 'ChangeBatch':
        if (at !== undefined && record.time > at) {
          if (record.kind === 'Exact' || this.time === at) return false
          throw unknownBetween(this.#objects, this.time, record.time)
        }
        this.#isBridge = record.kind === 'Bridge'
        this.#timeBefore = this.time
        this.time = record.time
        return true
      case 'Put':
        store.put(spanOf(record.key), spanOf(record.value), record.lease)
        return true
      case 'Delete':
        if (store.get(record.key) === null)
          throw new BackupError('it deletes a key that is not there')
        store.delete(record.key)
        return true
      case 'Commit':
        if (store.commit() !== revision) return true
        if (!this.#isBridge) return false
        // The target is the last revision of a `Bridge` batch. Keep reading: the batch fills the
        // whole object, and its leases and users come last.
        if (revision === piece.revision) return true
        throw unknownBetween(this.#objects, this.#timeBefore, this.time)
      case 'Metadata':
        this.#metadata.apply(record.change)
        return true
      case 'Compact':
        if (record.revision > store.compactRevision) store.compact(record.revision)
        while (store.collect(COLLECTED_AT_ONCE));
        return true
    }
  }
}

function spanOf(bytes: Uint8Array) {
  return { bytes, from: 0, to: bytes.length }
}
