/**
 * The errors with which a node fails to start or stops: a one-line message and the exit code of the
 * process.
 */
import type { ErrorKind, QuorateError } from '../base/error-kind.js'
import type { FileError } from '../wal/file-system.js'
import { CONTINUE_WITHOUT_NODE, lostTailMessage, REPLACE_MEMBER } from '../wal/refusal.js'

/** An error that prevents a node from starting or stops it, with `quorate serve`'s exit code. */
export class NodeError extends Error implements QuorateError {
  /** The name of the class, as a stack trace shows it. */
  override readonly name = 'NodeError'
  /** The category, such as `Invalid`, `DataRefused` or `DiskFailed` (docs/reference/errors.md). */
  readonly kind: ErrorKind
  /** Always false: a call that was in flight when the node failed gets a different error. */
  readonly mayHaveEffect: boolean = false
  /**
   * 2 for an invalid option, 7 for an unusable data directory, 8 for a disk failure, and 1 for an
   * internal error.
   */
  readonly exitCode: number

  /** Creates the error, for example in a test double. By default `exitCode` determines `kind`. */
  constructor(exitCode: number, message: string, kind: ErrorKind = kindOf(exitCode)) {
    super(message)
    this.kind = kind
    this.exitCode = exitCode
  }
}

/**
 * Exit code for unusable data: it is corrupted, locked, wiped, belongs to another node, or needs a
 * later version.
 */
export const DATA_REFUSED = 7
export const DISK_FAILED = 8
export const USAGE = 2
/** Error codes of a full disk or exhausted quota. The node can continue once space is freed. */
export const DISK_FULL: ReadonlySet<string> = new Set(['ENOSPC', 'EDQUOT', 'EFBIG'])

function kindOf(exitCode: number): ErrorKind {
  if (exitCode === USAGE) return 'Invalid'
  if (exitCode === DATA_REFUSED) return 'DataRefused'
  return exitCode === DISK_FAILED ? 'DiskFailed' : 'NodeFailed'
}

export function dataRefused(message: string): NodeError {
  return new NodeError(DATA_REFUSED, message)
}

export function diskFailed(message: string): NodeError {
  return new NodeError(DISK_FAILED, message)
}

export function fileFailed(error: FileError | null): NodeError {
  return diskFailed(`${error?.path}: ${error?.message}`)
}

const RESTORE_BACKUP = 'No other member has a copy: restore a backup (docs/backups.md)'
const SALVAGE =
  'For the key-value store, `quorate snapshot salvage DATA_DIR FILE` creates a backup from the keys that are still readable'

/** The error for corruption that cannot be repaired. `isAlone`: there is no other member. */
export function damaged(problem: string, isAlone: boolean): NodeError {
  return dataRefused(`${problem}. ${isAlone ? `${RESTORE_BACKUP}. ${SALVAGE}` : REPLACE_MEMBER}`)
}

/**
 * The error for a log that has lost a committed entry that was on this disk. Votes and
 * acknowledgements may be lost as well, so a member of a larger cluster must not continue.
 */
export function endLost(index: number, isAlone: boolean): NodeError {
  const advice = isAlone
    ? `${RESTORE_BACKUP}, or move the file \`committed\` out of the data directory to continue with what is left`
    : REPLACE_MEMBER
  return dataRefused(`${lostTailMessage(index)}. ${advice}`)
}

/** The error for a member's data directory whose log is missing. */
export function wiped(path: string, isAlone = false): NodeError {
  if (isAlone)
    return damaged(`${path} was wiped: its log is missing. Put it back if it was only moved`, true)
  return dataRefused(
    `${path} was wiped: this node is a member of a cluster, but its log is missing. ` +
      `Put the directory back as it was when the node last ran, ${CONTINUE_WITHOUT_NODE}`,
  )
}

/** The error for a state machine that threw or gave an invalid response at entry `index`. */
export function machineFailed(cause: unknown, index: number | null): NodeError {
  const why = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause)
  const where = index === null ? '' : ` at index ${index}`
  return Object.assign(new NodeError(1, `the state machine failed${where}: ${why}`), { cause })
}
