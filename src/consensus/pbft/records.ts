/**
 * The records that a PBFT replica writes to its log: the batch of each index and view, what was
 * prepared, and the lowest view in which it may still vote.
 */

import { type Reader, Writer } from '../../base/varint.js'
import type { EntryId, Member, SnapshotMeta } from '../contract.js'
import {
  LIST_MAX,
  readAll,
  readList,
  readMembers,
  readSnapshotMeta,
  writeList,
  writeMembers,
  writeSnapshotMeta,
} from '../encoding.js'
import type { Index } from '../ids.js'
import type { KeyChange } from '../key-change.js'
import { readEpochProof, readOptionalBatch, writeEpochProof, writeOptionalBatch } from './codec.js'
import { readDigest, writeDigest } from './digests.js'
import {
  readCertificate,
  readStatementOfType,
  writeCertificate,
  writeStatement,
} from './encoding.js'
import type {
  Batch,
  Checkpoint,
  Commit,
  Digest,
  EpochEnd,
  EpochProof,
  NewView,
  PreparedCertificate,
  Proposed,
  ViewChange,
} from './messages.js'

/**
 * The state that belongs to no index. Each WAL segment begins with it, so that nothing is lost when
 * old segments are deleted.
 */
export interface StateRecord {
  readonly type: 'State'
  readonly view: number
  readonly active: boolean
  readonly mute: boolean
  readonly checkpoints: readonly Checkpoint[]
  readonly newView: NewView | null
  readonly viewChange: ViewChange | null
  readonly snapshot: SnapshotMeta | null
  /** The hash chain over all batches that the snapshot covers. */
  readonly history: Digest
  readonly members: readonly Member[]
  /** For each epoch after the first, the proof that it began. Absent in the first epoch. */
  readonly epochs?: readonly EpochProof[]
}

export type WalRecord =
  | StateRecord
  /** The cluster was bootstrapped. The same on every replica. */
  | { readonly type: 'Bootstrap'; readonly members: readonly Member[] }
  /** The batch of an index in a view. Written before PRE-PREPARE and PREPARE. */
  | { readonly type: 'Accepted'; readonly proposed: Proposed; readonly batch: Batch | null }
  /** A batch that was fetched. */
  | { readonly type: 'Body'; readonly index: Index; readonly batch: Batch | null }
  /** A prepared certificate, written before the COMMIT is sent. */
  | { readonly type: 'Prepared'; readonly certificate: PreparedCertificate }
  | { readonly type: 'Committed'; readonly commits: readonly Commit[] }
  /** This replica's VIEW-CHANGE, written before it is sent. */
  | { readonly type: 'ViewChangeSaid'; readonly viewChange: ViewChange }
  /** Replaces ViewChangeSaid for a replica that lost its votes, and so may not sign. */
  | { readonly type: 'ViewLeft'; readonly view: number }
  /** Written before sending the NEW-VIEW, or the first PREPARE of that view. */
  | { readonly type: 'NewViewAccepted'; readonly newView: NewView }
  /** A stable checkpoint. With `end`, it begins the next epoch, before anything is signed in it. */
  | {
      readonly type: 'Stable'
      readonly checkpoints: readonly Checkpoint[]
      readonly end?: EpochEnd
    }
  | { readonly type: 'SnapshotTaken'; readonly snapshot: SnapshotMeta; readonly history: Digest }
  | {
      readonly type: 'SnapshotInstalled'
      readonly snapshot: SnapshotMeta
      readonly history: Digest
    }
  /** Stands in for records that the disk lost. The replica no longer knows what it has signed. */
  | { readonly type: 'Lost' }
  /** Appended if the newest snapshot's file is missing. No signed statement is lost. */
  | { readonly type: 'SnapshotLost' }

const TAGS = {
  State: 1,
  Bootstrap: 2,
  Accepted: 3,
  Body: 4,
  Prepared: 5,
  Committed: 6,
  ViewChangeSaid: 7,
  ViewLeft: 8,
  NewViewAccepted: 9,
  Stable: 10,
  SnapshotTaken: 11,
  SnapshotInstalled: 12,
  Lost: 13,
  SnapshotLost: 14,
} as const satisfies { [K in WalRecord['type']]: number }

/** Tags of a Stable that ends an epoch, and of a State in a later epoch. */
const LAST_OF_EPOCH = 15
const STATE_WITH_EPOCHS = 16

/** Returns the highest index in the records, or 0. */
export function lastIndexOf(records: readonly WalRecord[]): Index {
  let last = 0
  for (const record of records) last = Math.max(last, indexOf(record))
  return last
}

/**
 * Whether the log has lost this committed index. Its view does not matter, as each index is
 * committed once. False if the replica already knows of lost records, and so never signs again.
 */
export function hasLostEnd(records: readonly WalRecord[], { index }: EntryId): boolean {
  if (index === 0) return false
  return records.every((record) => {
    switch (record.type) {
      case 'Committed':
        return (record.commits[0]?.index ?? 0) < index
      case 'State':
        return !record.mute && (record.snapshot?.index ?? 0) < index
      case 'SnapshotTaken':
      case 'SnapshotInstalled':
        return record.snapshot.index < index
      default:
        return record.type !== 'Lost'
    }
  })
}

/**
 * Whether committed indices up to `index` are missing after the snapshot. A replica executes in
 * order, so its log had them all. Without them it would seem to lag, and might vote a second time.
 */
export function hasLostBeginning(records: readonly WalRecord[], { index }: EntryId): boolean {
  const committed = new Set<Index>()
  let covered = 0
  for (const record of records) {
    if (record.type === 'Lost' || (record.type === 'State' && record.mute)) return false
    if (record.type === 'Committed') committed.add(indexOf(record))
    else if ('snapshot' in record) covered = Math.max(covered, record.snapshot?.index ?? 0)
  }
  while (committed.has(covered + 1)) covered++
  return covered < index
}

/** Returns the changes of all epochs that the records prove, up to the first that is lost. */
export function changesIn(records: readonly WalRecord[]): KeyChange[] {
  const changes: KeyChange[] = []
  for (const record of records) {
    const end = record.type === 'Stable' && record.end !== undefined ? [record.end] : []
    for (const { change } of record.type === 'State' ? (record.epochs ?? []) : end)
      if (change.epoch === changes.length + 1) changes.push(change)
  }
  return changes
}

/** Returns the records as if no snapshot at or above `index` had been taken or installed. */
export function withoutSnapshots(records: readonly WalRecord[], index: Index): WalRecord[] {
  return records.flatMap((record): WalRecord[] => {
    switch (record.type) {
      case 'SnapshotTaken':
      case 'SnapshotInstalled':
        return record.snapshot.index < index ? [record] : []
      case 'State':
        return [(record.snapshot?.index ?? 0) < index ? record : { ...record, snapshot: null }]
      default:
        return [record]
    }
  })
}

function indexOf(record: WalRecord): Index {
  switch (record.type) {
    case 'Accepted':
      return record.proposed.index
    case 'Body':
      return record.index
    case 'Prepared':
      return record.certificate.proposed.index
    case 'Committed':
      return record.commits[0]?.index ?? 0
    default:
      return 0
  }
}

export function encodeRecords(records: readonly WalRecord[], w = new Writer(512)): Uint8Array {
  for (const record of records) {
    w.byte(tagOf(record))
    writeRecord(w, record)
  }
  return w.finish()
}

function tagOf(record: WalRecord): number {
  if (record.type === 'State' && record.epochs !== undefined) return STATE_WITH_EPOCHS
  if (record.type === 'Stable' && record.end !== undefined) return LAST_OF_EPOCH
  return TAGS[record.type]
}

function writeRecord(w: Writer, record: WalRecord): void {
  switch (record.type) {
    case 'State':
      w.varint(record.view)
        .byte(record.active ? 1 : 0)
        .byte(record.mute ? 1 : 0)
      writeList(w, record.checkpoints, writeStatement)
      writeOptional(w, record.newView, writeStatement)
      writeOptional(w, record.viewChange, writeStatement)
      writeOptional(w, record.snapshot, writeSnapshotMeta)
      writeDigest(w, record.history)
      writeMembers(w, record.members)
      if (record.epochs !== undefined) writeList(w, record.epochs, writeEpochProof)
      return
    case 'Bootstrap':
      return writeMembers(w, record.members)
    case 'Accepted':
      writeStatement(w, record.proposed)
      return writeOptionalBatch(w, record.batch)
    case 'Body':
      w.varint(record.index)
      return writeOptionalBatch(w, record.batch)
    case 'Prepared':
      return writeCertificate(w, record.certificate)
    case 'Committed':
      return writeList(w, record.commits, writeStatement)
    case 'ViewChangeSaid':
      return writeStatement(w, record.viewChange)
    case 'ViewLeft':
      w.varint(record.view)
      return
    case 'NewViewAccepted':
      return writeStatement(w, record.newView)
    case 'Stable': {
      const { checkpoints, end } = record
      if (end !== undefined) return writeEpochProof(w, { ...end, checkpoints })
      return writeList(w, checkpoints, writeStatement)
    }
    case 'SnapshotTaken':
    case 'SnapshotInstalled':
      writeSnapshotMeta(w, record.snapshot)
      return writeDigest(w, record.history)
    case 'Lost':
    case 'SnapshotLost':
      return
  }
}

/** Returns null if the bytes are not valid records. */
export function decodeRecords(bytes: Uint8Array): WalRecord[] | null {
  return readAll(bytes, readRecord)
}

function readRecord(r: Reader): WalRecord | null {
  switch (r.byte()) {
    case TAGS.State:
      return readState(r)
    case STATE_WITH_EPOCHS: {
      const state = readState(r)
      const epochs = readList(r, readEpochProof)
      return state === null || epochs === null ? null : { ...state, epochs }
    }
    case TAGS.Bootstrap:
      return { type: 'Bootstrap', members: readMembers(r) }
    case TAGS.Accepted: {
      const proposed = readStatementOfType(r, 'Proposed')
      const batch = readOptionalBatch(r, LIST_MAX)
      return proposed === null || batch === undefined ? null : { type: 'Accepted', proposed, batch }
    }
    case TAGS.Body: {
      const index = r.varint()
      const batch = readOptionalBatch(r, LIST_MAX)
      return batch === undefined ? null : { type: 'Body', index, batch }
    }
    case TAGS.Prepared: {
      const certificate = readCertificate(r)
      return certificate && { type: 'Prepared', certificate }
    }
    case TAGS.Committed: {
      const commits = readList(r, (one) => readStatementOfType(one, 'Commit'))
      return commits && { type: 'Committed', commits }
    }
    case TAGS.ViewChangeSaid: {
      const viewChange = readStatementOfType(r, 'ViewChange')
      return viewChange && { type: 'ViewChangeSaid', viewChange }
    }
    case TAGS.ViewLeft:
      return { type: 'ViewLeft', view: r.varint() }
    case TAGS.NewViewAccepted: {
      const newView = readStatementOfType(r, 'NewView')
      return newView && { type: 'NewViewAccepted', newView }
    }
    case TAGS.Stable: {
      const checkpoints = readList(r, (one) => readStatementOfType(one, 'Checkpoint'))
      return checkpoints && { type: 'Stable', checkpoints }
    }
    case TAGS.SnapshotTaken:
      return { type: 'SnapshotTaken', snapshot: readSnapshotMeta(r), history: readDigest(r) }
    case TAGS.SnapshotInstalled:
      return { type: 'SnapshotInstalled', snapshot: readSnapshotMeta(r), history: readDigest(r) }
    case TAGS.Lost:
      return { type: 'Lost' }
    case TAGS.SnapshotLost:
      return { type: 'SnapshotLost' }
    case LAST_OF_EPOCH: {
      const proof = readEpochProof(r)
      if (proof === null) return null
      const { checkpoints, ...end } = proof
      return { type: 'Stable', checkpoints, end }
    }
    default:
      return null
  }
}

function readState(r: Reader): StateRecord | null {
  const view = r.varint()
  const active = r.byte() === 1
  const mute = r.byte() === 1
  const checkpoints = readList(r, (one) => readStatementOfType(one, 'Checkpoint'))
  if (checkpoints === null) return null
  const newView = r.byte() === 1 ? readStatementOfType(r, 'NewView') : null
  const viewChange = r.byte() === 1 ? readStatementOfType(r, 'ViewChange') : null
  const snapshot = r.byte() === 1 ? readSnapshotMeta(r) : null
  const history = readDigest(r)
  const members = readMembers(r)
  const views = { view, active, mute, newView, viewChange }
  return { type: 'State', ...views, checkpoints, snapshot, history, members }
}

function writeOptional<T>(w: Writer, one: T | null, write: (w: Writer, one: T) => void): void {
  w.byte(one === null ? 0 : 1)
  if (one !== null) write(w, one)
}
