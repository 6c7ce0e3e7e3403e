/** Encodes messages. Incomplete messages are rejected as a whole. */
import { EMPTY } from '../../base/bytes.js'
import { Reader, Writer } from '../../base/varint.js'
import { copyRequests } from '../copy-requests.js'
import { readList, writeList } from '../encoding.js'
import { decodeKeyChange, encodeKeyChange } from '../key-change.js'
import { readDigest, writeDigest } from './digests.js'
import {
  BATCH_REQUESTS_MAX,
  decodeBatch,
  encodeBatch,
  readRequests,
  readStatement,
  readStatementOfType,
  SIGNERS_MAX,
  writeRequests,
  writeStatement,
} from './encoding.js'
import type { Batch, EpochProof, Message, Statement, UnsignedMessage } from './messages.js'

export const FORWARD_REQUESTS_MAX = 256

/** All signed statements share this message tag. Unsigned messages have the tags in TAGS. */
const STATEMENT = 0
const TAGS = {
  PrePrepare: 16,
  Forward: 17,
  Status: 18,
  FetchBatch: 19,
  FetchedBatch: 20,
  CommittedBatch: 21,
  StableCheckpoint: 22,
  SnapshotProof: 23,
} as const satisfies { [K in UnsignedMessage['type']]: number }

/** The tag of a StableCheckpoint that ends an epoch. */
const LAST_OF_EPOCH = 24

/** Flags of a Status. */
const ACTIVE = 1
const OVER = 2
const UNFIT = 4
const LOST_PRIMARY = 8
const NO_BATCHES = 16
const ARRIVED = 64

/** Caches the last encoded message, so that a broadcast is encoded only once. */
const last: { message: Message | null; bytes: Uint8Array } = { message: null, bytes: EMPTY }

export function encodeMessage(m: Message): Uint8Array {
  if (last.message === m) return last.bytes
  last.bytes = encode(m)
  last.message = m
  return last.bytes
}

function encode(m: Message): Uint8Array {
  const batch = 'batch' in m ? m.batch : null
  const beside = m.type === 'CommittedBatch' ? 2_048 : 512
  const w = new Writer(batch === null ? 256 : beside + encodeBatch(batch).length)
  if ('signature' in m) {
    w.byte(STATEMENT)
    writeStatement(w, m)
    return w.finish()
  }
  const isLast = m.type === 'StableCheckpoint' && m.end !== undefined
  w.byte(isLast ? LAST_OF_EPOCH : TAGS[m.type])
  switch (m.type) {
    case 'PrePrepare':
      writeStatement(w, m.proposed)
      writeOptionalBatch(w, m.batch)
      break
    case 'Forward':
      writeRequests(w, m.requests)
      break
    case 'Status':
      w.varint(m.view)
        .byte(
          (m.active ? ACTIVE : 0) |
            (m.isOver ? OVER : 0) |
            (m.isUnfit ? UNFIT : 0) |
            (m.hasLostPrimary ? LOST_PRIMARY : 0) |
            (m.wantsNoBatches ? NO_BATCHES : 0) |
            (m.hasArrived ? ARRIVED : 0),
        )
        .varint(m.stable)
        .varint(m.executed)
      break
    case 'FetchBatch':
      w.varint(m.index)
      writeDigest(w, m.digest)
      break
    case 'FetchedBatch':
      w.varint(m.index).chunk(encodeBatch(m.batch))
      break
    case 'CommittedBatch':
      writeList(w, m.commits, writeStatement)
      writeOptionalBatch(w, m.batch)
      break
    case 'StableCheckpoint':
      if (m.end === undefined) writeList(w, m.checkpoints, writeStatement)
      else writeEpochProof(w, { ...m.end, checkpoints: m.checkpoints })
      break
    case 'SnapshotProof':
      writeList(w, m.votes, writeStatement)
      break
  }
  return w.finish()
}

export function decodeMessage(bytes: Uint8Array): Message | null {
  const r = new Reader(bytes)
  const message = readMessage(r, r.byte())
  return message !== null && r.ok && r.left === 0 ? message : null
}

function readMessage(r: Reader, tag: number): Message | null {
  switch (tag) {
    case STATEMENT: {
      const statement: Statement | null = readStatement(r)
      // A proposal is valid only inside a PrePrepare.
      return statement === null || statement.type === 'Proposed' ? null : statement
    }
    case TAGS.PrePrepare: {
      const proposed = readStatementOfType(r, 'Proposed')
      const batch = readOptionalBatch(r)
      if (proposed === null || batch === undefined) return null
      return { type: 'PrePrepare', proposed, batch }
    }
    case TAGS.Forward: {
      const requests = readRequests(r, FORWARD_REQUESTS_MAX)
      return requests && { type: 'Forward', requests: copyRequests(requests) }
    }
    case TAGS.Status: {
      const view = r.varint()
      const flags = r.byte()
      return {
        type: 'Status',
        view,
        active: (flags & ACTIVE) !== 0,
        stable: r.varint(),
        executed: r.varint(),
        isOver: (flags & OVER) !== 0,
        isUnfit: (flags & UNFIT) !== 0,
        ...((flags & LOST_PRIMARY) !== 0 && { hasLostPrimary: true }),
        ...((flags & NO_BATCHES) !== 0 && { wantsNoBatches: true }),
        ...((flags & ARRIVED) !== 0 && { hasArrived: true }),
      }
    }
    case TAGS.FetchBatch:
      return { type: 'FetchBatch', index: r.varint(), digest: readDigest(r) }
    case TAGS.FetchedBatch: {
      const index = r.varint()
      const batch = decodeBatch(r.chunk(), BATCH_REQUESTS_MAX)
      return batch && { type: 'FetchedBatch', index, batch }
    }
    case TAGS.CommittedBatch: {
      const commits = readList(r, (one) => readStatementOfType(one, 'Commit'), SIGNERS_MAX)
      const batch = readOptionalBatch(r)
      if (commits === null || batch === undefined) return null
      return { type: 'CommittedBatch', commits, batch }
    }
    case TAGS.StableCheckpoint: {
      const checkpoints = readList(r, (one) => readStatementOfType(one, 'Checkpoint'), SIGNERS_MAX)
      return checkpoints && { type: 'StableCheckpoint', checkpoints }
    }
    case TAGS.SnapshotProof: {
      const votes = readList(r, (one) => readStatementOfType(one, 'SnapshotVote'), SIGNERS_MAX)
      return votes && { type: 'SnapshotProof', votes }
    }
    case LAST_OF_EPOCH: {
      const proof = readEpochProof(r)
      if (proof === null) return null
      const { checkpoints, ...end } = proof
      return { type: 'StableCheckpoint', checkpoints, end }
    }
    default:
      return null
  }
}

export function encodeEpochProof(proof: EpochProof): Uint8Array {
  const w = new Writer(1_024)
  writeEpochProof(w, proof)
  return w.finish()
}

/** Returns null if the bytes are malformed. Verifies no signature. */
export function decodeEpochProof(bytes: Uint8Array): EpochProof | null {
  const r = new Reader(bytes)
  const proof = readEpochProof(r)
  return r.ok && r.left === 0 ? proof : null
}

export function writeEpochProof(w: Writer, { change, state, checkpoints }: EpochProof): void {
  w.chunk(encodeKeyChange(change))
  writeDigest(w, state)
  writeList(w, checkpoints, writeStatement)
}

export function readEpochProof(r: Reader): EpochProof | null {
  const change = decodeKeyChange(r.chunk())
  const state = readDigest(r)
  const checkpoints = readList(r, (one) => readStatementOfType(one, 'Checkpoint'), SIGNERS_MAX)
  if (change === null || checkpoints === null) return null
  // Check that the change survives re-encoding for the log: invalid UTF-8 could grow past an
  // address's limit.
  return decodeKeyChange(encodeKeyChange(change)) && { change, state, checkpoints }
}

export function writeOptionalBatch(w: Writer, batch: Batch | null): void {
  w.byte(batch === null ? 0 : 1)
  if (batch !== null) w.chunk(encodeBatch(batch))
}

/** Returns null for the null batch, and undefined for a malformed one. */
export function readOptionalBatch(
  r: Reader,
  requestsMax: number = BATCH_REQUESTS_MAX,
): Batch | null | undefined {
  if (r.byte() === 0) return null
  return decodeBatch(r.chunk(), requestsMax) ?? undefined
}
