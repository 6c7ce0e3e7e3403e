/**
 * Decides which records of a corrupt log can be trusted. A disk that lost a write shows the earlier
 * content: an intact but stale record. survey.ts splits the log into runs of consecutive records,
 * separated by breaks. The rules are (docs/internals/wal-format.md):
 * 1. If a run's last record is not the predecessor of the next record (a clash), neither that run
 *    nor any run since the previous break is trusted.
 * 2. A run after a break is trusted if one of its records states that the run's start was already
 *    durable. Records of a torn tail, the only ones that can reappear, never do. It is also trusted
 *    if its checksum chain continues from the corrupt record.
 * 3. A segment without breaks is unchanged if its successor has its hash.
 *
 * Everything else is lost. The next trusted metadata record ("shape") identifies the lost entries.
 */

import { chainSum } from './record.js'
import type { WalError } from './refusal.js'
import type { LogDiscontinuity, LogPart, LogScan, RecordRun, RecoveredRecord } from './survey.js'

/** A placeholder for a corrupt part of the log. */
export interface LostRecord {
  readonly kind: 'lost'
  /** The first intact metadata record after the corrupt part. It describes the log there. */
  readonly shape: Uint8Array
}

export interface CorruptRegion {
  readonly file: string
  readonly offset: number
  /** The error to report if the log cannot be repaired. */
  readonly error: WalError
  /**
   * `lost`: a later metadata record identifies the missing entries. `harmless`: no record is
   * missing. `hopeless`: the missing content is unknown, and the log is rejected.
   */
  readonly outcome: 'lost' | 'harmless' | 'hopeless'
}

export interface CorruptionReport {
  /** The error that causes the log to be rejected, or otherwise the first error. */
  readonly error: WalError
  readonly stretches: readonly CorruptRegion[]
}

export interface TrustedRecords {
  readonly items: readonly (RecoveredRecord | LostRecord)[]
  readonly damage: CorruptionReport | null
  /** `damage.error` if the log cannot be repaired. */
  readonly refusal: WalError | null
  /** The lost parts: each one's first and last segment (by position), and its highest log index. */
  readonly losses: readonly Loss[]
}

export interface Loss {
  readonly from: number
  readonly to: number
  readonly highestIndex: number
}

/** A maximal sequence of consecutive records, with the gaps or mismatches before and after it. */
interface Group {
  readonly runs: RecordRun[]
  readonly before: LogDiscontinuity | null
  after: LogDiscontinuity | null
}

export function selectTrustedRecords(survey: LogScan): TrustedRecords {
  const groups = grouped(survey.parts)
  const trusted = trustedRuns(survey, groups)
  const items: (RecoveredRecord | LostRecord)[] = []
  const stretches: CorruptRegion[] = []
  const losses: Loss[] = []
  let lost: LogDiscontinuity | null = null
  const { parts } = survey
  for (const [i, part] of parts.entries()) {
    if (part.type !== 'run') {
      lost ??= part
      continue
    }
    if (!trusted.has(part)) {
      lost ??= breakAfter(parts, i)
      continue
    }
    if (lost !== null) {
      const shape = shapeAfter(parts.slice(i), trusted)
      stretches.push(stretchOf(lost.error, shape === null ? 'hopeless' : 'lost'))
      if (shape !== null) {
        items.push({ kind: 'lost', shape: shape.payload })
        losses.push({ from: lost.segment, to: part.segment, highestIndex: shape.lastIndex })
      }
      lost = null
    }
    items.push(...part.records.map(({ record }) => record))
  }
  if (lost !== null) stretches.push(stretchOf(lost.error, 'hopeless'))
  for (const error of survey.harmless) stretches.push(stretchOf(error, 'harmless'))
  const refusal = stretches.find(({ outcome }) => outcome === 'hopeless')?.error ?? null
  const error = refusal ?? stretches[0]?.error ?? null
  return { items, damage: error === null ? null : { error, stretches }, refusal, losses }
}

function stretchOf(error: WalError, outcome: CorruptRegion['outcome']): CorruptRegion {
  const { file, offset } = error.refusal
  return { file, offset, error, outcome }
}

/** Returns the first gap or checksum mismatch in the log from position `from` on, or null. */
function breakAfter(parts: readonly LogPart[], from: number): LogDiscontinuity | null {
  for (const part of parts.slice(from)) if (part.type !== 'run') return part
  return null
}

function shapeAfter(
  parts: readonly LogPart[],
  trusted: ReadonlySet<RecordRun>,
): RecoveredRecord | null {
  for (const part of parts) {
    if (part.type !== 'run' || !trusted.has(part)) continue
    for (const { record } of part.records) if (hasLogMetadata(record)) return record
  }
  return null
}

/** True if the record holds the log's metadata. An empty one only stands in for a torn record. */
export function hasLogMetadata(record: RecoveredRecord): boolean {
  return (record.kind === 'shape' || record.kind === 'mark') && record.payload.length > 0
}

function grouped(parts: readonly LogPart[]): Group[] {
  const groups: Group[] = []
  let before: LogDiscontinuity | null = null
  let open: Group | null = null
  for (const part of parts) {
    if (part.type === 'run') {
      if (open === null) {
        open = { runs: [], before, after: null }
        groups.push(open)
      }
      open.runs.push(part)
    } else {
      if (open !== null) open.after = part
      open = null
      before = part
    }
  }
  return groups
}

function trustedRuns(survey: LogScan, groups: readonly Group[]): Set<RecordRun> {
  const trusted = new Set<RecordRun>()
  let lastBatch = 0
  for (const group of groups) {
    const { runs, before, after } = group
    const isSound = after?.type !== 'clash' && (before === null || isProvedDurable(group))
    // A checksum chain that leads to a hash-verified segment proves all records before it.
    const solid = runs.findLastIndex((run) => survey.segments[run.segment]?.isSolid)
    for (const [i, run] of runs.entries()) {
      if (!isSound && i > solid) break
      if (!hasNewerBatch(run, lastBatch)) break
      trusted.add(run)
      for (const { record } of run.records)
        if (record.kind !== 'state') lastBatch = Math.max(lastBatch, record.batch)
    }
  }
  return trusted
}

/** Whether the batch numbers continue after `lastBatch`. If not, the records are stale. */
function hasNewerBatch(run: RecordRun, lastBatch: number): boolean {
  const first = run.records[0]?.record
  if (first === undefined) return false
  return first.kind === 'batch' || first.kind === 'state'
    ? first.batch > lastBatch
    : first.batch >= lastBatch
}

function isProvedDurable({ runs, before }: Group): boolean {
  const first = runs[0]?.records[0]
  if (first === undefined || before === null) return false
  // The corrupt record's header is intact, and this record's checksum chain continues from it.
  if (before.found !== null && chainSum(before.found) === first.header.previousSum) return true
  return runs.some(({ records }) =>
    records.some(
      ({ header }) => header.allBeforeDurable || header.durableBatch >= first.header.batch,
    ),
  )
}
