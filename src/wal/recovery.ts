/**
 * Recovers a log's records in order. Each corrupt part becomes a Lost record if a later metadata
 * record ("shape") identifies its entries. Otherwise recovery throws WalError; it never guesses.
 */
import { EMPTY } from '../base/bytes.js'
import type { Hasher } from '../base/sha256.js'
import { finish, type Steps } from '../base/steps.js'
import type { TornTail } from './damage.js'
import type { SegmentFile } from './headers.js'
import {
  type CorruptionReport,
  hasLogMetadata,
  type LostRecord,
  selectTrustedRecords,
  type TrustedRecords,
} from './heal.js'
import type { RecordKind } from './record.js'
import type { Identity } from './segment-header.js'
import { type LogScan, type RecoveredRecord, scanLog } from './survey.js'

export type { SegmentFile } from './headers.js'
export type { CorruptionReport, CorruptRegion, LostRecord } from './heal.js'
export type { RecoveredRecord } from './survey.js'

export interface RecoveredSegment {
  readonly name: string
  readonly number: number
  readonly capacity: number
  /** The length of the segment's used part, without the seal record that may follow it. */
  readonly end: number
  /** The highest log index in the segment, including lost entries, or 0. */
  readonly lastIndex: number
  /** Whether it begins with an intact State record. */
  readonly hasState: boolean
}

export interface RecoveryResult {
  readonly segments: readonly RecoveredSegment[]
  /** All records, except the seal records that end segments. */
  readonly items: readonly (RecoveredRecord | LostRecord)[]
  readonly cut: TornTail | null
  readonly damage: CorruptionReport | null
  readonly lastBatch: number
  readonly highestIndex: number
  readonly lastKind: RecordKind | null
  /** The checksum that links the last record to the next one (`chainSum`), or 0. */
  readonly chain: number
  /** The log's metadata as recorded after the last batch, or empty if that record was torn. */
  readonly shape: Uint8Array
}

export interface RecoverOptions {
  /** The expected owner of the log. Null accepts any log. */
  readonly identity: Identity | null
  readonly newHasher: () => Hasher
  readonly segmentBytes?: number
}

/** Reads all segments, given in the order of their numbers. */
export function recover(files: readonly SegmentFile[], options: RecoverOptions): RecoveryResult {
  return finish(recoverInSteps(files, options))
}

export function* recoverInSteps(
  files: readonly SegmentFile[],
  options: RecoverOptions,
): Steps<RecoveryResult> {
  const surveyed = yield* scanLog(files, options)
  const healed = selectTrustedRecords(surveyed)
  if (healed.refusal !== null) throw healed.refusal
  return buildRecoveryResult(surveyed, healed)
}

/** Summarises the records that `heal` trusts. */
export function buildRecoveryResult(surveyed: LogScan, healed: TrustedRecords): RecoveryResult {
  const { items, damage, losses } = healed
  const lastIndices = new Map<string, number>()
  const stated = new Set<string>()
  for (const item of items) {
    if (item.kind === 'lost') continue
    const { file, kind } = item
    if (kind === 'state') stated.add(file)
    if (kind === 'batch')
      lastIndices.set(file, Math.max(lastIndices.get(file) ?? 0, item.lastIndex))
  }
  const segments = surveyed.segments.map((segment, i) => {
    const { name, number, capacity, end } = segment
    let lastIndex = lastIndices.get(name) ?? 0
    // Count lost entries too, so that they are not treated as if they had never existed.
    for (const { from, to, highestIndex } of losses)
      if (from <= i && i <= to) lastIndex = Math.max(lastIndex, highestIndex)
    return { name, number, capacity, end, lastIndex, hasState: stated.has(name) }
  })
  let lastBatch = 0
  let highestIndex = 0
  let shape: Uint8Array = EMPTY
  let lastKind: RecordKind | null = null
  for (const item of items) {
    if (item.kind === 'lost') continue
    lastKind = item.kind
    highestIndex = Math.max(highestIndex, item.lastIndex)
    // Skip a State record: it has the number of the following batch, which may be torn.
    if (item.kind !== 'state') lastBatch = item.batch
    if (hasLogMetadata(item)) shape = item.payload
    else if (item.kind === 'batch') shape = EMPTY
  }
  const { cut, chain } = surveyed
  const tail = { lastBatch, highestIndex, lastKind, chain: chain ?? 0, shape }
  return { segments, items, cut, damage, ...tail }
}
