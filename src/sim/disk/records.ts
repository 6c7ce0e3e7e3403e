/**
 * Finds all intact records on a simulated disk by trying every possible position. It shares the
 * format of records with the log, but not its recovery code.
 */
import { decodeShape } from '../../consensus/raft/shape.js'
import { readPayload, readRecordHeader, recordBytes } from '../../wal/record.js'
import { type Identity, SEGMENT_HEADER_BYTES, saltOf } from '../../wal/segment-header.js'

const ALIGN = 8

export interface DurableSegment {
  readonly path: string
  readonly number: number
  readonly bytes: Uint8Array
}

export interface DurableRecord {
  readonly path: string
  readonly segment: number
  readonly at: number
  readonly size: number
  readonly kind: string
  readonly batch: number
  readonly lastIndex: number
  /**
   * Whether the record holds the log's metadata. False if it closes a batch whose metadata was
   * lost.
   */
  readonly describesLog: boolean
  /** The first index whose term the metadata lists, if it had no room for earlier terms. Else 0. */
  readonly listsFrom: number
}

/** Returns intact records in log order. Expects `segments` sorted by number. */
export function durableRecords(
  segments: readonly DurableSegment[],
  identity: Identity,
): DurableRecord[] {
  const salt = saltOf(identity)
  const out: DurableRecord[] = []
  for (const { path, number, bytes } of segments) {
    let at = SEGMENT_HEADER_BYTES
    while (at < bytes.length) {
      const header = readRecordHeader(bytes, { salt, segment: number, offset: at })
      const payload = header === null ? null : readPayload(bytes, at, header)
      if (header === null || payload === null) {
        at += ALIGN
        continue
      }
      const { kind, batch, lastIndex, length } = header
      const size = recordBytes(length)
      const describesLog = (kind === 'shape' || kind === 'mark') && length > 0
      const listsFrom = describesLog ? firstListed(payload) : 0
      out.push({ path, segment: number, at, size, kind, batch, lastIndex, describesLog, listsFrom })
      at += size
    }
  }
  return out
}

function firstListed(payload: Uint8Array): number {
  const shape = decodeShape(payload)
  const first = shape?.runs[0]?.from ?? 0
  return shape !== null && first > shape.base.index + 1 ? first : 0
}

/**
 * A record that may be corrupted, with the range of log indices that would be lost. The range is
 * empty if `from` is above `through`.
 */
export interface CorruptibleRecord {
  readonly record: DurableRecord
  readonly from: number
  readonly through: number
  /** True if no index range describes the loss, for example because the log was truncated there. */
  readonly uncertain: boolean
}

/**
 * Returns the records that may be corrupted. Each is followed on disk by a complete batch, a record
 * that confirms that batch, and a record of the log's metadata. Corruption closer to the end can
 * look like a torn write, or leaves no description of what was lost. `syncedBatch` is the last
 * batch reported as synced. `syncedAtWrite` maps each batch to the last one synced when it was
 * written.
 */
export function corruptibleRecords(
  records: readonly DurableRecord[],
  syncedBatch: number,
  syncedAtWrite: ReadonlyMap<number, number>,
): CorruptibleRecord[] {
  let confirmed = 0
  let isDescribed = false
  let lastSafe = -1
  // Searches backwards for the last record that precedes a confirmed batch and a metadata record.
  for (let i = records.length - 1; i >= 0; i--) {
    const record = records[i] as DurableRecord
    isDescribed ||= record.describesLog && record.batch <= syncedBatch
    if (record.kind === 'batch' && record.batch <= confirmed && isDescribed) {
      lastSafe = i - 1
      break
    }
    if (record.kind === 'batch' && record.batch <= syncedBatch)
      confirmed = Math.max(confirmed, syncedAtWrite.get(record.batch) ?? 0)
  }
  const out: CorruptibleRecord[] = []
  let highest = 0
  for (let i = 0; i < records.length; i++) {
    const record = records[i] as DurableRecord
    const { lastIndex } = record
    if (i <= lastSafe) {
      const from = lastIndex === 0 ? 1 : highest + 1
      // Earlier entries survive only if the next metadata record lists the term of one of them.
      const losesEarlier = lastIndex !== 0 && listedAfter(records, i) > highest
      const uncertain = (lastIndex !== 0 && lastIndex <= highest) || i === 0 || losesEarlier
      out.push({ record, from, through: lastIndex, uncertain })
    }
    highest = Math.max(highest, lastIndex)
  }
  return out
}

function listedAfter(records: readonly DurableRecord[], position: number): number {
  let next = position + 1
  while (records[next]?.describesLog === false) next++
  return records[next]?.listsFrom ?? 0
}
