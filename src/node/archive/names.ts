/** The names of an archive's objects (docs/internals/archive-format.md). Listings alone say what can be restored. */
import type { Listed } from './objects.js'

export const FORMAT = 1
export const BRANCHES = 'branches'
export const CHANGES = 'changes'
export const BACKUPS = 'backups'
export const UNDOS = 'undos'
/** Before the id of an archive's first branch: an empty object that is there until a backup has arrived. */
export const FIRST: string = `${BRANCHES}/first_`
/** After the name of a backup: an empty object that asks the leader for a newer one. */
export const RENEW = '.renew'

/** A state of the store that the archive has. */
export interface Point {
  /** Counts up along a line of branches. */
  readonly sequence: number
  /** When it came about, in ms since 1970. */
  readonly time: number
  /** In the log. */
  readonly index: number
  /** 0 for a program's own machine. */
  readonly revision: number
  /** 8 hex digits for the keys, and 8 for leases and users. */
  readonly hash: string
}

/** A backup of this point, or a piece with the changes since the point before. */
export interface Stored extends Point, Listed {
  readonly branch: string
}

/** What one leader has written. */
export interface Branch {
  readonly id: string
  readonly time: number
  /** Whether it has only whole backups. */
  readonly isWhole: boolean
  /** An index that the leader had applied before it wrote anything, and no earlier leader had. */
  readonly since: number
  /** The revision that it had reached by then. */
  readonly sinceRevision: number
  /** Whether it is a root, although its leader has found other histories in the archive. */
  readonly isFork: boolean
  /** The point that it follows. */
  readonly parent: Parent | null
  /** 8 hex digits for each data directory of the cluster. */
  readonly members: readonly string[]
  /** Whether its only member has noted it in its directory (data/own-branches.ts). */
  readonly isRecorded?: boolean
}

export interface Parent extends Pick<Point, 'sequence' | 'index'> {
  readonly id: string
  /** The state that a restore has gone back to. The points from there to the parent are undone. */
  readonly restored?: Restored | undefined
}

/** A state in the object with this sequence. */
export type Restored = Pick<Point, 'sequence' | 'revision'>

/** Pieces are named by what is left to this, so that a listing begins with the newest. */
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
  // 0.5.0 takes it for another member, which it never meets.
  const mark = branch.isRecorded ? id.slice(0, 8) : ''
  return `${BRANCHES}/v${FORMAT}_${begins}_${follows}_${members.join('')}${mark}`
}

export function piecesFolder(branch: string): string {
  return `${CHANGES}/${branch}`
}

export function pieceName(branch: string, point: Point): string {
  return `${piecesFolder(branch)}/${reversed(point.sequence)}_${stateName(point)}`
}

/** The pieces up to this sequence are listed after the result. */
export function beforePiece(sequence: number): string {
  return reversed(sequence)
}

export function backupName(branch: string, point: Point): string {
  return `${BACKUPS}/${stateName(point)}_${branch}_${point.sequence}.db`
}

/** The parsers return null for the name of something else. */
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

export function parsePiece(branch: string, { name, bytes }: Listed): Stored | null {
  const [, left, ...state] = PIECE.exec(name) ?? []
  if (left === undefined) return null
  const sequence = SEQUENCE_MAX - Number(left)
  return { name: `${piecesFolder(branch)}/${name}`, bytes, branch, sequence, ...stateOf(state) }
}

export function parseBackup({ name, bytes }: Listed): Stored | null {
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

/** What a data directory notes about the state that it was restored to. `id`: the end of its line. */
export function originName(id: string, { sequence, revision }: Restored): string {
  return `${id}-${sequence}-${revision}`
}

export function parseOrigin(text = ''): (Restored & { readonly id: string }) | null {
  const [, id, sequence, revision] = /^(\w+)-(\d+)-(\d+)$/.exec(text) ?? []
  return id === undefined ? null : { id, sequence: Number(sequence), revision: Number(revision) }
}

/** A start whose settings have named a moment. */
interface UndoRecord {
  readonly time: number
  /** 16 hex digits. */
  readonly setting: string
  /** `ID-SEQUENCE` of the newest point at that time. */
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

function stateName({ time, index, revision, hash }: Point): string {
  return `${timeName(time)}_${index}_${revision}_${hash}`
}

function stateOf([time, index, revision, hash = '']: string[]): Omit<Point, 'sequence'> {
  return { time: timeOf(time), index: Number(index), revision: Number(revision), hash }
}

/** Windows has no colon in a file's name. */
function timeName(ms: number): string {
  return new Date(ms).toISOString().replaceAll(':', '')
}

function timeOf(name = ''): number {
  return Date.parse(name.replace(/T(\d\d)(\d\d)/, 'T$1:$2:'))
}
