/** Reads a log without changing it, for `quorate wal dump` and `quorate wal verify`. */

import { present } from '../base/assert.js'
import type { Hasher } from '../base/sha256.js'
import { finish } from '../base/steps.js'
import type { Done, FileSystem } from './file-system.js'
import { selectTrustedRecords } from './heal.js'
import { readSegments } from './open.js'
import { buildRecoveryResult, type RecoveryResult, type SegmentFile } from './recovery.js'
import { ioError, WalError } from './refusal.js'
import { type Identity, readSegmentHeader } from './segment-header.js'
import { segmentNumber } from './segments.js'
import { scanLog } from './survey.js'

/** Maximum number of attempts while the log's node creates and deletes segments. */
const READS_MAX = 5

export interface Inspection {
  /** The intact and trusted records, even if the log is rejected. */
  readonly recovered: RecoveryResult
  /** The log's owner; null if there is no log. */
  readonly identity: Identity | null
}

/**
 * Calls back with the error that a node would report. The inspection is null if the files cannot be
 * read, or have a newer format.
 */
export function inspectWal(
  fs: FileSystem,
  dir: string,
  newHasher: () => Hasher,
  done: (error: WalError | null, inspection: Inspection | null) => void,
): void {
  readAtOnce(fs, dir, READS_MAX, (error, files) => {
    if (error !== null || files === null) return done(ioError(present(error)), null)
    let identity: Identity | null = null
    for (const { bytes } of files) {
      const read = readSegmentHeader(bytes)
      if (read.type === 'ok') identity ??= read.header.identity
    }
    let result: { readonly refusal: WalError | null; readonly inspection: Inspection }
    try {
      const surveyed = finish(scanLog(files, { identity, newHasher }))
      const healed = selectTrustedRecords(surveyed)
      const inspection = { recovered: buildRecoveryResult(surveyed, healed), identity }
      result = { refusal: healed.refusal, inspection }
    } catch (thrown) {
      if (!(thrown instanceof WalError)) throw thrown
      return done(thrown, null)
    }
    done(result.refusal, result.inspection)
  })
}

/**
 * Reads a consistent set of segments, by retrying after this race:
 * 1. The segments are listed and read one by one.
 * 2. Meanwhile the running node seals the last one and starts another.
 * 3. The last one that was read then ends as if the next were lost, or the first one is deleted
 *    before it is read.
 */
function readAtOnce(fs: FileSystem, dir: string, reads: number, done: Done<SegmentFile[]>): void {
  readSegments(fs, dir, (error, files) => {
    if (reads === 1 || (error !== null && error.code !== 'ENOENT')) return done(error, files)
    fs.list(dir, (unlisted, names) => {
      if (unlisted !== null || names === null) return done(unlisted, null)
      const now = names.filter((name) => segmentNumber(name) !== null)
      if (files?.map(({ name }) => name).join() === now.join()) done(null, files)
      else readAtOnce(fs, dir, reads - 1, done)
    })
  })
}
