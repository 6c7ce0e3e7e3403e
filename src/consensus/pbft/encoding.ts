/**
 * Encodes batches and statements. The bytes are the same at every replica, and exactly these are
 * signed and hashed. The signature follows the body that it signs.
 */

import { copyBytes, EMPTY, equalBytes } from '../../base/bytes.js'
import { utf8DecodeBounded } from '../../base/utf8.js'
import { Reader, Writer } from '../../base/varint.js'
import type { Request } from '../contract.js'
import {
  hasLongCommands,
  readEnablesMarker,
  readList,
  shareEncodedCommands,
  writeEnablesMarker,
  writeList,
  writeText,
} from '../encoding.js'
import type { NodeId } from '../ids.js'
import { encodeKeyChange } from '../key-change.js'
import { REQUEST_FIELDS_BYTES } from '../request-size.js'
import { digestAt, readDigest, writeDigest } from './digests.js'
import type {
  Batch,
  Checkpoint,
  Commit,
  Digest,
  EpochEnd,
  NewView,
  Prepare,
  PreparedCertificate,
  Proposed,
  SnapshotVote,
  Statement,
  ViewChange,
} from './messages.js'
import { bytesOf } from './requests/size.js'

/** Maximum length of a sender's name, which is decoded before any signature is verified. */
const SENDER_BYTES_MAX = 64

/** Maximum replicas in a cluster, and indices in a window. They bound the signatures to verify. */
export const SIGNERS_MAX = 100
export const INDICES_MAX = 1_024
/** Maximum number of requests in a batch. Backups verify each of them. */
export const BATCH_REQUESTS_MAX = 1_024
/**
 * Length of an Ed25519 signature. Longer ones are rejected, as they would be stored with votes that
 * are never verified.
 */
export const SIGNATURE_BYTES_MAX = 64

/** Size of the buffer that is kept for hashing, enough for most batches. */
const HASHED_KEPT = 256 * 1024

const TAGS = {
  Proposed: 1,
  Prepare: 2,
  Commit: 3,
  Checkpoint: 4,
  ViewChange: 5,
  NewView: 6,
  SnapshotVote: 7,
} as const satisfies { [K in Statement['type']]: number }

/** Caches encoded batches, which never change and are encoded and hashed often. */
const ENCODED = new WeakMap<Batch, Uint8Array>()

export function encodeBatch(batch: Batch): Uint8Array {
  const known = ENCODED.get(batch)
  if (known !== undefined) return known
  const w = new Writer(bufferSizeFor(batch))
  const at = w.varint(batch.time).length
  writeRequests(w, batch.requests)
  // Trim the buffer, which may have been sized for manifests that turned out to be duplicates.
  const bytes = copyBytes(w.finish())
  if (hasLongCommands(batch.requests, bytes.length))
    shareEncodedCommands(batch.requests, readRequests(new Reader(bytes, at), batch.requests.length))
  ENCODED.set(batch, bytes)
  return bytes
}

/** Returns a sufficient buffer size. A buffer that grows would copy its content each time. */
function bufferSizeFor(batch: Batch): number {
  return 16 + 8 * batch.requests.length + bytesOf(batch)
}

/** Decodes a batch. A small batch is copied, so that its slot does not retain a large message. */
export function decodeBatch(from: Uint8Array, requestsMax: number): Batch | null {
  const bytes = copyBytes(from)
  const r = new Reader(bytes)
  const time = r.varint()
  const requests = readRequests(r, requestsMax)
  if (requests === null || !r.ok || r.left !== 0) return null
  const batch = { time, requests }
  ENCODED.set(batch, bytes)
  return batch
}

/** Flags in the last byte of an encoded request. */
const READ_ONLY = 1
/** Flag: the request's manifest follows. Otherwise it shares the previous request's, if any. */
const NEW_MANIFEST = 2

/** Writes a request list, which must be the last part of its message or batch. */
export function writeRequests(w: Writer, requests: readonly Request[]): void {
  let before = EMPTY
  writeList(w, requests, (_, request) => {
    const { session, seq, ackedThrough, command, auth = EMPTY, manifest = EMPTY } = request
    // Compare manifests by content, since requests that arrived one by one have separate copies.
    const isNew = !equalBytes(manifest, before)
    before = manifest
    w.varint(session).varint(seq).varint(ackedThrough).chunk(command).chunk(auth)
    w.byte((request.readOnly === true ? READ_ONLY : 0) | (isNew ? NEW_MANIFEST : 0))
    if (isNew) w.chunk(manifest)
  })
  writeEnablesMarker(w, requests)
}

/**
 * Returns views of the bytes, or null if there are more than `max` requests or the bytes are
 * invalid. Malformed requests are accepted: an older log can hold such a proposal, and the vote
 * for it must be remembered. New requests are validated on admission (authentication/keyring.ts).
 */
export function readRequests(r: Reader, max: number): Request[] | null {
  let manifest = EMPTY
  const requests = readList(
    r,
    () => {
      const [session, seq, ackedThrough] = [r.varint(), r.varint(), r.varint()]
      const [command, auth, flags] = [r.chunk(), r.chunk(), r.byte()]
      if ((flags & NEW_MANIFEST) !== 0) manifest = r.chunk()
      const request: { -readonly [K in keyof Request]: Request[K] } = {
        session,
        seq,
        ackedThrough,
        command,
      }
      if (auth.length > 0) request.auth = auth
      if (manifest.length > 0) request.manifest = manifest
      if ((flags & READ_ONLY) !== 0) request.readOnly = true
      return request
    },
    max,
  )
  return requests && readEnablesMarker(r, requests)
}

/** Returns the approximate size (`bytesOf`) of a valid encoded batch, without decoding it. */
export function bytesOfEncoded(batch: Uint8Array): number {
  const r = new Reader(batch)
  const skipChunk = () => {
    const length = r.varint()
    r.at += length
    return length
  }
  let bytes = 0
  r.varint()
  for (let left = r.varint(); left > 0; left--) {
    for (let field = 0; field < 3; field++) r.varint()
    bytes += REQUEST_FIELDS_BYTES + skipChunk() + skipChunk()
    if ((r.byte() & NEW_MANIFEST) !== 0) bytes += skipChunk()
  }
  return bytes
}

/**
 * Caches encoded VIEW-CHANGE and NEW-VIEW bodies, which are needed to sign or verify them, and for
 * each message and record that contains them.
 */
const BODIES = new WeakMap<ViewChange | NewView, Uint8Array>()

/** Writes a statement without its signature. `signedBytes` prepends the cluster. */
function writeBody(w: Writer, s: Statement): void {
  // Do not cache votes, because encoding them again is faster than a lookup.
  if (s.type !== 'ViewChange' && s.type !== 'NewView') return writeAnew(w, s)
  let body = BODIES.get(s)
  if (body === undefined) {
    const own = new Writer(1_024)
    writeAnew(own, s)
    body = own.finish()
    BODIES.set(s, body)
  }
  w.raw(body)
}

function writeAnew(w: Writer, s: Statement): void {
  w.byte(TAGS[s.type]).varint(s.epoch)
  writeText(w, s.sender)
  switch (s.type) {
    case 'Proposed':
    case 'Prepare':
    case 'Commit':
      w.varint(s.view).varint(s.index)
      writeDigest(w, s.digest)
      return
    case 'Checkpoint':
      w.varint(s.index)
      writeDigest(w, s.digest)
      return
    case 'SnapshotVote':
      w.varint(s.index)
      writeDigest(w, s.digest)
      w.varint(s.bytes).varint(s.time)
      writeDigest(w, s.history)
      return
    case 'ViewChange':
      w.varint(s.view).varint(s.stable)
      writeList(w, s.checkpoints, writeStatement)
      writeList(w, s.prepared, writeCertificate)
      return
    case 'NewView':
      w.varint(s.view)
      writeList(w, s.viewChanges, writeStatement)
      writeList(w, s.proposals, writeStatement)
  }
}

export function writeStatement(w: Writer, s: Statement): void {
  writeBody(w, s)
  w.chunk(s.signature)
}

/** Returns null if the bytes are not a valid statement. */
export function readStatement(r: Reader): Statement | null {
  const tag = r.byte()
  const epoch = r.varint()
  const sender = utf8DecodeBounded(r.chunk(), SENDER_BYTES_MAX)
  if (sender === null) return null
  const statement = readBody(r, tag, { sender, epoch })
  return r.ok ? statement : null
}

interface Head {
  readonly sender: NodeId
  readonly epoch: number
}

/**
 * Reads a statement's body and signature. Each object is built in one literal, so that all votes
 * share a V8 shape.
 */
function readBody(r: Reader, tag: number, { sender, epoch }: Head): Statement | null {
  switch (tag) {
    case TAGS.Proposed:
    case TAGS.Prepare:
    case TAGS.Commit: {
      const [view, index, digest] = [r.varint(), r.varint(), readDigest(r)]
      const type = tag === TAGS.Proposed ? 'Proposed' : tag === TAGS.Prepare ? 'Prepare' : 'Commit'
      return { type, view, index, digest, sender, epoch, signature: readSignature(r) }
    }
    case TAGS.Checkpoint: {
      const [index, digest] = [r.varint(), readDigest(r)]
      return { type: 'Checkpoint', index, digest, sender, epoch, signature: readSignature(r) }
    }
    case TAGS.SnapshotVote: {
      const [index, digest] = [r.varint(), readDigest(r)]
      const [bytes, time, history] = [r.varint(), r.varint(), readDigest(r)]
      const of = { index, digest, bytes, time, history }
      return { type: 'SnapshotVote', ...of, sender, epoch, signature: readSignature(r) }
    }
    case TAGS.ViewChange: {
      const [view, stable] = [r.varint(), r.varint()]
      const checkpoints = readList(r, (one) => readStatementOfType(one, 'Checkpoint'), SIGNERS_MAX)
      const prepared = readList(r, readCertificate, INDICES_MAX)
      if (checkpoints === null || prepared === null) return null
      const of = { view, stable, checkpoints, prepared }
      return { type: 'ViewChange', ...of, sender, epoch, signature: readSignature(r) }
    }
    case TAGS.NewView: {
      const view = r.varint()
      const viewChanges = readList(r, (one) => readStatementOfType(one, 'ViewChange'), SIGNERS_MAX)
      const proposals = readList(r, (one) => readStatementOfType(one, 'Proposed'), INDICES_MAX)
      if (viewChanges === null || proposals === null) return null
      const of = { view, viewChanges, proposals }
      return { type: 'NewView', ...of, sender, epoch, signature: readSignature(r) }
    }
    default:
      return null
  }
}

/** Reads a signature as a copy. Votes live long, and a view would retain the whole message. */
function readSignature(r: Reader): Uint8Array {
  const length = r.varint()
  if (length > SIGNATURE_BYTES_MAX) r.fail()
  return r.copy(length)
}

interface ByType {
  Proposed: Proposed
  Prepare: Prepare
  Commit: Commit
  Checkpoint: Checkpoint
  SnapshotVote: SnapshotVote
  ViewChange: ViewChange
  NewView: NewView
}

/** Reads a statement of this type, or returns null. No type nests itself, which bounds depth. */
export function readStatementOfType<T extends Statement['type']>(
  r: Reader,
  type: T,
): ByType[T] | null {
  if (r.left > 0 && r.bytes[r.at] !== TAGS[type]) return null
  const statement = readStatement(r)
  return statement !== null && statement.type === type ? (statement as ByType[T]) : null
}

export function writeCertificate(w: Writer, certificate: PreparedCertificate): void {
  writeStatement(w, certificate.proposed)
  writeList(w, certificate.prepares, writeStatement)
}

export function readCertificate(r: Reader): PreparedCertificate | null {
  const proposed = readStatementOfType(r, 'Proposed')
  if (proposed === null) return null
  const prepares = readList(r, (one) => readStatementOfType(one, 'Prepare'), SIGNERS_MAX)
  return prepares === null ? null : { proposed, prepares }
}

/**
 * Returns the bytes that a replica signs. They include the cluster, so that a statement is invalid
 * in any other.
 */
export function signedBytes(clusterId: string, statement: Statement): Uint8Array {
  const w = new Writer(256)
  writeText(w, 'quorate-pbft-statement-1')
  writeText(w, clusterId)
  writeBody(w, statement)
  return w.finish()
}

const HASHED = new Writer(HASHED_KEPT)

/**
 * Returns the bytes that a batch's digest is computed from; null is the null batch. The next call
 * overwrites them.
 */
export function hashedBytes(clusterId: string, batch: Batch | null): Uint8Array {
  const bytes = batch === null ? EMPTY : encodeBatch(batch)
  const room = bytes.length + 256
  const w = room <= HASHED_KEPT ? HASHED.restart() : new Writer(room)
  writeText(w, 'quorate-pbft-batch-1')
  writeText(w, clusterId)
  return w
    .byte(batch === null ? 0 : 1)
    .raw(bytes)
    .finish()
}

type Hash = (bytes: Uint8Array) => Uint8Array

/**
 * Caches batch digests. A batch is hashed before its requests are verified, and again when it is
 * accepted.
 */
const DIGESTS = new WeakMap<
  Batch,
  { readonly hash: Hash; readonly clusterId: string; readonly digest: Digest }
>()

export function batchDigest(hash: Hash, clusterId: string, batch: Batch | null): Digest {
  const known = batch === null ? undefined : DIGESTS.get(batch)
  if (known?.hash === hash && known.clusterId === clusterId) return known.digest
  const digest = digestAt(hash(hashedBytes(clusterId, batch)), 0)
  if (batch !== null) DIGESTS.set(batch, { hash, clusterId, digest })
  return digest
}

/** Returns the input of the hash chain over executed batches: the previous link and this batch. */
export function historyBytes(before: Digest, batch: Digest): Uint8Array {
  const w = new Writer(128)
  writeText(w, 'quorate-pbft-history-1')
  writeDigest(w, before)
  writeDigest(w, batch)
  return w.finish()
}

/** Returns the input of a checkpoint's digest: the history digest and the machine's state hash. */
export function stateBytes(history: Digest, machine: string): Uint8Array {
  const w = new Writer(128)
  writeText(w, 'quorate-pbft-state-1')
  writeDigest(w, history)
  writeText(w, machine)
  return w.finish()
}

/** Returns the input of the digest of an epoch's last checkpoint, which includes the key change. */
export function lastStateBytes({ change, state }: EpochEnd): Uint8Array {
  const w = new Writer(1_024).text('quorate-pbft-last-state-1')
  writeDigest(w, state)
  return w.chunk(encodeKeyChange(change)).finish()
}
