/**
 * Builds and parses the names of an archive's objects (docs/internals/archive-format.md). The names
 * alone determine what can be restored.
 */
import type { ListedObject } from './objects.js'

export const FORMAT = 1
export const BRANCHES = 'branches'
export const CHANGES = 'changes'
export const BACKUPS = 'backups'
export const UNDOS = 'undos'
/** The name prefix of an empty object that marks the archive as having no backup yet. */
export const FIRST_BRANCH_PREFIX: string = `${BRANCHES}/first_`
/** An empty object with a backup's name plus this suffix asks the leader for a new backup. */
export const RENEW_SUFFIX = '.renew'

/** A restore point: one archived state of the store. */
export interface RestorePoint {
  /** The restore point's number in the store's history. Numbering continues across leaders. */
  readonly sequence: number
  /** When the store reached this state, in ms since 1970. */
  readonly time: number
  /** The index of the last log entry that this state includes. */
  readonly index: number
  /** The store's revision, or 0 for a custom state machine. */
  readonly revision: number
  /** A hash of the state: 8 hex digits for the keys, and 8 for leases and users. */
  readonly hash: string
}

/**
 * The object that holds a restore point: a full backup, or an incremental upload ("piece") with the
 * changes since the previous point.
 */
export interface StoredRestorePoint extends RestorePoint, ListedObject {
  readonly branch: string
}

/** The part of an archive that one leader has written: a sequence of restore points. */
export interface Branch {
  readonly id: string
  readonly time: number
  /** True if the branch has only full backups. */
  readonly isWhole: boolean
  /**
   * A log index that the branch's leader had applied before its first upload, and that no earlier
   * leader had applied.
   */
  readonly since: number
  /** The revision that the branch's leader had reached before its first upload. */
  readonly sinceRevision: number
  /** True if the branch starts a new history in an archive that already had other histories. */
  readonly isFork: boolean
  /** The restore point that this branch continues from, or null if it starts a new history. */
  readonly parent: BranchParent | null
  /** The members of the cluster that wrote the branch, as 8 hex digits per data directory. */
  readonly members: readonly string[]
  /** True if a single-node cluster wrote and recorded the branch (data/own-branches.ts). */
  readonly isRecorded?: boolean
}

export interface BranchParent extends Pick<RestorePoint, 'sequence' | 'index'> {
  readonly id: string
  /** The earlier state that a restore rolled back to, which undid all later restore points. */
  readonly restored?: RestoredState | undefined
}

/** A restored state: the sequence number of the object that contains it, and its revision. */
export type RestoredState = Pick<RestorePoint, 'sequence' | 'revision'>

/**
 * An incremental upload's name starts with this number minus its sequence number, so that listings
 * return the newest upload first.
 */
const SEQUENCE_MAX = 999_999_999_999
const TIME = String.raw`(\d{4}-\d\d-\d\dT\d{6}\.\d{3}Z)`
const ID = '([0-9a-f]{12})'
const STATE = String.raw`${TIME}_(\d{1,16})_(\d{1,16})_([0-9a-f]{16})`
const PIECE = new RegExp(String.raw`^(\d{12})_${STATE}$`)
const BACKUP = new RegExp(String.raw`^${STATE}_${ID}_(\d{1,12})\.db$`)
const UNDO = new RegExp(String.raw`^${TIME}_([0-9a-f]{16})_(${ID}-\d{1,12})$`)
const BRANCH = new RegExp(
  String.raw`^v${FORMAT}_${TIME}_${ID}_(changes|whole)_(\d{1,16})-(\d{1,16})_(root|fork|${ID}-(\d{1,12})-(\d{1,16})(?:-(\d{1,12})-(\d{1,16}))?)_((?:[0-9a-f]{8})*)$`,
)

export function branchName(branch: Branch): string {
  const { id, time, isWhole, since, sinceRevision, isFork, parent, members } = branch
  const root = isFork ? 'fork' : 'root'
  const back = parent?.restored ? `-${parent.restored.sequence}-${parent.restored.revision}` : ''
  const follows = parent === null ? root : `${parent.id}-${parent.sequence}-${parent.index}${back}`
  const begins = `${timeName(time)}_${id}_${isWhole ? 'whole' : 'changes'}_${since}-${sinceRevision}`
  // Encode `isRecorded` as 8 more hex digits after the members. Older names have none.
  const mark = branch.isRecorded ? id.slice(0, 8) : ''
  return `${BRANCHES}/v${FORMAT}_${begins}_${follows}_${members.join('')}${mark}`
}

export function piecesFolder(branch: string): string {
  return `${CHANGES}/${branch}`
}

export function pieceName(branch: string, point: RestorePoint): string {
  return `${piecesFolder(branch)}/${reversed(point.sequence)}_${stateName(point)}`
}

/**
 * Returns the name after which to list a branch, to get its incremental uploads from `sequence`
 * downwards.
 */
export function pieceListingStart(sequence: number): string {
  return reversed(sequence)
}

export function backupName(branch: string, point: RestorePoint): string {
  return `${BACKUPS}/${stateName(point)}_${branch}_${point.sequence}.db`
}

/** Parses the name of an object in `branches/`. Returns null if it has a different format. */
export function parseBranch(name: string): Branch | null {
  const [, time, id, mode, since, revision, follows, parent, ...rest] = BRANCH.exec(name) ?? []
  if (id === undefined) return null
  const [sequence, index, backTo, backToRevision, members = ''] = rest
  const restored = backTo
    ? { sequence: Number(backTo), revision: Number(backToRevision) }
    : undefined
  const isRecorded = members.slice(8) === id.slice(0, 8)
  return {
    ...{ id, time: timeOf(time), isWhole: mode === 'whole', since: Number(since) },
    ...{ sinceRevision: Number(revision), isFork: follows === 'fork' },
    parent: parent
      ? { id: parent, sequence: Number(sequence), index: Number(index), restored }
      : null,
    members: isRecorded ? [members.slice(0, 8)] : (members.match(/.{8}/g) ?? []),
    ...(isRecorded && { isRecorded }),
  }
}

export function parsePiece(
  branch: string,
  { name, bytes }: ListedObject,
): StoredRestorePoint | null {
  const [, left, ...state] = PIECE.exec(name) ?? []
  if (left === undefined) return null
  const sequence = SEQUENCE_MAX - Number(left)
  return { name: `${piecesFolder(branch)}/${name}`, bytes, branch, sequence, ...stateOf(state) }
}

export function parseBackup({ name, bytes }: ListedObject): StoredRestorePoint | null {
  const [, ...fields] = BACKUP.exec(name) ?? []
  const [branch, sequence] = fields.slice(4)
  if (branch === undefined) return null
  return {
    name: `${BACKUPS}/${name}`,
    bytes,
    branch,
    sequence: Number(sequence),
    ...stateOf(fields),
  }
}

/**
 * Encodes the state that a data directory was restored from, for its identity file. `id` is the
 * last branch of the restored history.
 */
export function originName(id: string, { sequence, revision }: RestoredState): string {
  return `${id}-${sequence}-${revision}`
}

export function parseOrigin(text = ''): (RestoredState & { readonly id: string }) | null {
  const [, id, sequence, revision] = /^(\w+)-(\d+)-(\d+)$/.exec(text) ?? []
  return id === undefined ? null : { id, sequence: Number(sequence), revision: Number(revision) }
}

/** Records that a node's settings rolled the archive back to an earlier time or revision. */
interface UndoRecord {
  readonly time: number
  /** 16 hex digits of the hash of the setting that gave the restore's time or revision. */
  readonly setting: string
  /** The archive's newest restore point at the time of the restore, as `BRANCH-SEQUENCE`. */
  readonly head: string
}

export function undoName({ time, setting, head }: UndoRecord): string {
  return `${UNDOS}/${timeName(time)}_${setting}_${head}`
}

export function parseUndo(name: string): UndoRecord | null {
  const [, time, setting = '', head] = UNDO.exec(name) ?? []
  return head === undefined ? null : { time: timeOf(time), setting, head }
}

function reversed(sequence: number): string {
  return String(SEQUENCE_MAX - sequence).padStart(12, '0')
}

function stateName({ time, index, revision, hash }: RestorePoint): string {
  return `${timeName(time)}_${index}_${revision}_${hash}`
}

function stateOf([time, index, revision, hash = '']: string[]): Omit<RestorePoint, 'sequence'> {
  return { time: timeOf(time), index: Number(index), revision: Number(revision), hash }
}

/** Formats a time for an object's name, without colons, which Windows forbids in file names. */
function timeName(ms: number): string {
  return new Date(ms).toISOString().replaceAll(':', '')
}

function timeOf(name = ''): number {
  return Date.parse(name.replace(/T(\d\d)(\d\d)/, 'T$1:$2:'))
}
