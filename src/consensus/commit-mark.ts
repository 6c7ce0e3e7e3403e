/**
 * The commit mark: the commit index, which a node stores separately because the log lacks it. It is
 * one 44-byte record, always overwritten in place within one sector, so that a power loss leaves
 * either the old or the new mark.
 */
import { getUint64, setUint64 } from '../base/bytes.js'
import { crc32c } from '../base/crc32c.js'
import type { Index } from './ids.js'

export interface CommitMark {
  /** The last committed entry that was on this node's disk before the mark was written. */
  readonly index: Index
  readonly term: number
  /** The highest index that this node may have served reads from, even if it was not on disk. */
  readonly shown: Index
}

export interface RecoveredCommitMark extends CommitMark {
  /**
   * True if the node's previous run wrote the mark. If not, a release without commit marks may have
   * run since, and served later states. The marked entry is committed in either case.
   */
  readonly isOfLastStart: boolean
}

export const COMMIT_MARK_BYTES = 44
const MAGIC = 0x4d43_5251 // "QRCM"
const FORMAT = 1
const SUM_AT = COMMIT_MARK_BYTES - 4

/** `start` is the number of the node's current run. */
export function encodeCommitMark({ index, term, shown }: CommitMark, start: number): Uint8Array {
  const out = new Uint8Array(COMMIT_MARK_BYTES)
  const view = new DataView(out.buffer)
  view.setUint32(0, MAGIC, true)
  view.setUint32(4, FORMAT, true)
  setUint64(view, 8, start)
  setUint64(view, 16, index)
  setUint64(view, 24, term)
  setUint64(view, 32, shown)
  view.setUint32(SUM_AT, crc32c(out, 0, 0, SUM_AT), true)
  return out
}

/** Returns null if the bytes are not a valid mark. `lastStart` is the previous run's number. */
export function decodeCommitMark(bytes: Uint8Array, lastStart: number): RecoveredCommitMark | null {
  if (bytes.length < COMMIT_MARK_BYTES) return null
  const view = new DataView(bytes.buffer, bytes.byteOffset)
  if (view.getUint32(0, true) !== MAGIC || view.getUint32(4, true) !== FORMAT) return null
  if (view.getUint32(SUM_AT, true) !== crc32c(bytes, 0, 0, SUM_AT)) return null
  return {
    index: getUint64(view, 16),
    term: getUint64(view, 24),
    shown: getUint64(view, 32),
    isOfLastStart: getUint64(view, 8) === lastStart,
  }
}
