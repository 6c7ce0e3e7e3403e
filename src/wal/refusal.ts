/** Errors for logs that cannot be opened. Each says what is wrong, where, and what to do. */
import type { FileError } from './file-system.js'

export type WalErrorCode =
  | 'WAL_CORRUPT'
  | 'WAL_FOREIGN'
  | 'WAL_NEWER_FORMAT'
  | 'WAL_OLDER_FORMAT'
  | 'WAL_IO'
  | 'SNAPSHOT_CORRUPT'

export interface WalErrorDetails {
  readonly code: WalErrorCode
  readonly file: string
  readonly offset: number
  readonly problem: string
  readonly advice: string
  /** The affected log indices: above `after`, up to `through` (null if unknown). Null if none. */
  readonly entries: { readonly after: number; readonly through: number | null } | null
}

/** The advice for an operator who has no backup. */
export const CONTINUE_WITHOUT_NODE =
  'or continue without this node (docs/recovery.md, "A lost disk")'

/** The message for a log that lacks an entry that this node had recorded as committed. */
export function lostTailMessage(index: number): string {
  return `the log has lost its end: entry ${index} was committed and on this disk`
}

export const REPLACE_MEMBER = 'Replace this member with `quorate member replace` (docs/recovery.md)'

/** The advice for a node that may be the cluster's only member. */
export const REPLACE_OR_RESTORE = `${REPLACE_MEMBER}, or restore a backup (docs/backups.md) if it is the only one`

export class WalError extends Error {
  override readonly name = 'WalError'
  readonly refusal: WalErrorDetails

  constructor(refusal: WalErrorDetails) {
    super(`${describeWalError(refusal)}. ${refusal.advice}`)
    this.refusal = refusal
  }
}

/** Returns what is wrong, without the advice. */
export function describeWalError({
  code,
  file,
  offset,
  problem,
  entries,
}: WalErrorDetails): string {
  return `${code}: ${file} at byte ${offset}: ${problem}${entriesText(entries)}`
}

function entriesText(entries: WalErrorDetails['entries']): string {
  if (entries === null) return ''
  const { after, through } = entries
  return through === null ? ` (entries after ${after})` : ` (entries ${after + 1} to ${through})`
}

export function corrupt(
  file: string,
  offset: number,
  problem: string,
  entries: WalErrorDetails['entries'] = null,
): WalError {
  return new WalError({
    code: 'WAL_CORRUPT',
    file,
    offset,
    problem,
    entries,
    advice:
      'What was on disk has changed, so the node refuses to guess. Inspect it with `quorate wal verify DIR`. ' +
      REPLACE_OR_RESTORE,
  })
}

export function ioError(error: FileError): WalError {
  return new WalError({
    code: 'WAL_IO',
    file: error.path,
    offset: 0,
    problem: error.message,
    entries: null,
    advice: 'Check the disk, its free space and the permissions of the data directory',
  })
}
