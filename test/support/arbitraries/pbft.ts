/** Generates PBFT's requests, messages and log records. Their signatures and digests are random. */
import fc from 'fast-check'
import { toHex } from '../../../src/base/bytes.js'
import type { Message, WalRecord } from '../../../src/consensus/pbft/index.js'
import {
  admittedRequests,
  bytesOf,
  keyChange,
  listOf,
  members,
  name,
  number,
  signature,
  snapshot,
} from './consensus.js'

/** A new type of message or record does not compile until it has a generator. */
type ByType<T extends { type: string }> = { [K in T['type']]: fc.Arbitrary<T & { type: K }> }

function typed<K extends string, T>(
  type: K,
  fields: { [F in keyof T]: fc.Arbitrary<T[F]> },
): fc.Arbitrary<T & { type: K }> {
  return fc.record<T>(fields).map((value) => ({ ...value, type }))
}

/** Adds the fields to half of the values. */
function withOptional<T, U>(
  base: fc.Arbitrary<T>,
  fields: { [F in keyof U]: fc.Arbitrary<U[F]> },
): fc.Arbitrary<T> {
  return fc.oneof(
    base,
    fc.tuple(base, fc.record<U>(fields)).map(([value, more]) => ({ ...value, ...more })),
  )
}

/** Neighbours often have equal manifests, which are encoded once. */
const manifest = fc.nat(2).map((fill) => new Uint8Array(40).fill(fill))

/** The encoding has no empty `auth` or `manifest`, and no `readOnly: false`. They decode as absent. */
export const requests = admittedRequests(
  withOptional(fc.record({ auth: bytesOf(96), manifest }, { requiredKeys: [] }), {
    readOnly: fc.constant(true),
  }),
)

export const batch = fc.record({ time: number, requests })

const digest = bytesOf(32).map((bytes) => toHex(bytes))
const signed = { sender: name, epoch: number, signature }
const slotVote = { ...signed, view: number, index: number, digest }
const proposed = typed('Proposed', slotVote)
const prepare = typed('Prepare', slotVote)
const commit = typed('Commit', slotVote)
const checkpoint = typed('Checkpoint', { ...signed, index: number, digest })
const checkpoints = listOf(checkpoint)
const snapshotVote = typed('SnapshotVote', {
  ...signed,
  index: number,
  digest,
  bytes: number,
  time: number,
  history: digest,
})
const certificate = fc.record({ proposed, prepares: listOf(prepare, 2) })
const viewChange = typed('ViewChange', {
  ...signed,
  view: number,
  stable: number,
  checkpoints,
  prepared: listOf(certificate, 2),
})
const newView = typed('NewView', {
  ...signed,
  view: number,
  viewChanges: listOf(viewChange, 2),
  proposals: listOf(proposed),
})
const epochEnd = { change: keyChange, state: digest }
const end = fc.record(epochEnd)

const messages: ByType<Message> = {
  Prepare: prepare,
  Commit: commit,
  Checkpoint: checkpoint,
  SnapshotVote: snapshotVote,
  ViewChange: viewChange,
  NewView: newView,
  PrePrepare: typed('PrePrepare', { proposed, batch: fc.option(batch) }),
  Forward: typed('Forward', { requests }),
  Status: withOptional(
    typed('Status', {
      view: number,
      active: fc.boolean(),
      stable: number,
      executed: number,
      isOver: fc.boolean(),
      isUnfit: fc.boolean(),
    }),
    { hasLostPrimary: fc.constant(true), hasArrived: fc.constant(true) },
  ),
  FetchBatch: typed('FetchBatch', { index: number, digest }),
  FetchedBatch: typed('FetchedBatch', { index: number, batch }),
  CommittedBatch: typed('CommittedBatch', { commits: listOf(commit), batch: fc.option(batch) }),
  StableCheckpoint: withOptional(typed('StableCheckpoint', { checkpoints }), { end }),
  SnapshotProof: typed('SnapshotProof', { votes: listOf(snapshotVote) }),
}

const records: ByType<WalRecord> = {
  State: withOptional(
    typed('State', {
      view: number,
      active: fc.boolean(),
      mute: fc.boolean(),
      checkpoints,
      newView: fc.option(newView),
      viewChange: fc.option(viewChange),
      snapshot: fc.option(snapshot),
      history: digest,
      members,
    }),
    { epochs: listOf(fc.record({ ...epochEnd, checkpoints }), 2) },
  ),
  Bootstrap: typed('Bootstrap', { members }),
  Accepted: typed('Accepted', { proposed, batch: fc.option(batch) }),
  Body: typed('Body', { index: number, batch: fc.option(batch) }),
  Prepared: typed('Prepared', { certificate }),
  Committed: typed('Committed', { commits: listOf(commit) }),
  ViewChangeSaid: typed('ViewChangeSaid', { viewChange }),
  ViewLeft: typed('ViewLeft', { view: number }),
  NewViewAccepted: typed('NewViewAccepted', { newView }),
  Stable: withOptional(typed('Stable', { checkpoints }), { end }),
  SnapshotTaken: typed('SnapshotTaken', { snapshot, history: digest }),
  SnapshotInstalled: typed('SnapshotInstalled', { snapshot, history: digest }),
  Lost: fc.constant({ type: 'Lost' }),
  SnapshotLost: fc.constant({ type: 'SnapshotLost' }),
}

export const message: fc.Arbitrary<Message> = fc.oneof(...Object.values(messages))
export const record: fc.Arbitrary<WalRecord> = fc.oneof(...Object.values(records))
