/**
 * The command that begins a new epoch of a PBFT cluster: it adds a replica, removes one, or
 * replaces a replica's key. Q replicas sign it with their keys of the previous epoch, so neither f
 * faulty replicas nor a client can change the membership.
 */
import { EMPTY, equalBytes } from '../base/bytes.js'
import { utf8Decode, utf8Encode } from '../base/utf8.js'
import { Reader, Writer } from '../base/varint.js'
import type { Member } from './contract.js'
import { type Features, featureSet } from './features.js'
import { compareNodeIds, FIRST_EPOCH, isReplicaId, type NodeId } from './ids.js'

/** A signed change of a PBFT cluster: a replica is added or removed, or gets another key. */
export interface KeyChange {
  /** The epoch that this change begins. */
  readonly epoch: number
  /** The name of the replica that the change is about. */
  readonly replica: NodeId
  /** The replica's key in the previous epoch. Empty if the replica is added. */
  readonly formerKey: Uint8Array
  /** The replica's new key. Empty if the replica is removed. */
  readonly publicKey: Uint8Array
  /** The new replica's addresses. Present only if the replica is added. */
  readonly addresses?: ReplicaAddresses
  /** The signatures of the replicas that have approved the change. It needs a quorum of them. */
  readonly signatures: readonly KeyChangeSignature[]
}

/** Where an added replica is reached. */
export interface ReplicaAddresses {
  /** The URLs at which the other replicas connect to the new replica. */
  readonly peerUrls: readonly string[]
  /** Where clients connect: `host:port` or `https://host:port`. */
  readonly endpoint: string
}

/** A replica's consent to a change. */
export interface KeyChangeSignature {
  /** The replica's name. */
  readonly signer: NodeId
  /** The signature, made with the replica's current key. */
  readonly signature: Uint8Array
}

export type ChangeKind = 'replace' | 'add' | 'remove'

type Unsigned = Omit<KeyChange, 'signatures'>

/** A smaller cluster tolerates no faulty replica. */
const REPLICAS_MIN = 4
/**
 * A cluster can grow to this size, or its initial size if larger. Its log window stays fixed, and
 * with more replicas a NEW-VIEW might not fit into a message (see checkpointIntervalOf).
 */
const GROWN_MAX = 16
export const PEER_URLS_MAX = 4
export const URL_BYTES_MAX = 300
/** The endpoint of a replica without a client port. It is not an address, so no client dials it. */
export const NO_ENDPOINT = 'none'

const NAME_BYTES_MAX = 64
const KEY_BYTES = 32
const NO_KEY = new Uint8Array(KEY_BYTES)
const SIGNATURE_BYTES = 64
const SIGNERS_MAX = 100
/** A key change's first byte. A feature list (features.ts) starts with its count, never 0. */
const MARK = 0
/** Tags after the signatures. Releases that can only replace keys reject such trailing bytes. */
const ADDS = 1
const REMOVES = 2

export function kindOf({ formerKey, publicKey }: Unsigned): ChangeKind {
  if (formerKey.length === 0) return 'add'
  return publicKey.length === 0 ? 'remove' : 'replace'
}

/** Returns the features that a key change requires. Executing the change enables them. */
export function featuresOf(change: Unsigned): Features {
  return featureSet(
    kindOf(change) === 'replace'
      ? ['upgrade', 'memberChanges']
      : ['upgrade', 'memberChanges', 'replicaChanges'],
  )
}

export function isChangeApplicable(change: Unsigned, replicas: readonly NodeId[]): boolean {
  const kind = kindOf(change)
  if (kind === 'remove' && replicas.length <= REPLICAS_MIN) return false
  return replicas.includes(change.replica) !== (kind === 'add')
}

/**
 * Returns the members after the changes, sorted. A replica with a new key has a new data directory.
 * `changes` may include changes that `members` already reflects.
 */
export function membersAfter(members: readonly Member[], changes: readonly Unsigned[]): Member[] {
  const uids = new Map(members.map(({ id, uid }) => [id, uid]))
  for (const change of changes)
    if (kindOf(change) === 'remove') uids.delete(change.replica)
    else uids.set(change.replica, uidOfKey(change.publicKey))
  return sorted(uids)
}

/** Undoes the changes' additions and removals. A restored replica gets an empty uid. */
export function membersBefore(members: readonly Member[], changes: readonly Unsigned[]): Member[] {
  const uids = new Map(members.map(({ id, uid }) => [id, uid]))
  for (const change of changes.toReversed())
    if (kindOf(change) === 'add') uids.delete(change.replica)
    else if (kindOf(change) === 'remove') uids.set(change.replica, '')
  return sorted(uids)
}

/** Returns the replica names as they were before these changes. */
export function replicasBefore(names: readonly NodeId[], changes: readonly Unsigned[]): NodeId[] {
  const members = names.map((id) => ({ id, uid: '' }))
  return membersBefore(members, changes).map(({ id }) => id)
}

function sorted(uids: ReadonlyMap<NodeId, string>): Member[] {
  return [...uids].map(([id, uid]) => ({ id, uid })).sort((a, b) => compareNodeIds(a.id, b.id))
}

/** The replicas and keys of the epoch that a key change ends, against which it is checked. */
export interface EpochKeys {
  readonly clusterId: string
  readonly replicas: readonly NodeId[]
  readonly initialCount: number
  /** The number of signatures required, which is a quorum. */
  readonly needed: number
  isKeyOf(replica: NodeId, publicKey: Uint8Array): boolean
  isFree(publicKey: Uint8Array): boolean
  verify(signer: NodeId, bytes: Uint8Array, signature: Uint8Array): boolean
}

/** Returns why the change is invalid, or null. The costly signature checks come last. */
export function keyChangeProblem(change: KeyChange, holders: EpochKeys): string | null {
  // Reject epoch 0: no replicas precede it, so an empty list of signatures would be a quorum.
  if (change.epoch <= FIRST_EPOCH) return 'no change begins the first epoch'
  const problem = contentProblem(change, holders)
  if (problem !== null) return problem
  return signaturesProblem(keyChangeBytes(holders.clusterId, change), change.signatures, holders)
}

/** Returns why these are not the signatures of Q distinct replicas over the bytes, or null. */
export function signaturesProblem(
  bytes: Uint8Array,
  signatures: readonly KeyChangeSignature[],
  holders: EpochKeys,
): string | null {
  const { replicas, needed } = holders
  const signers = new Set(signatures.map(({ signer }) => signer))
  if (signers.size < signatures.length) return 'two signatures of one replica'
  if (signers.size < needed) return `${signers.size} signatures of ${needed}`
  for (const { signer, signature } of signatures)
    if (!replicas.includes(signer) || !holders.verify(signer, bytes, signature))
      return `the signature of ${signer} is invalid`
  return null
}

/** Returns why the change is invalid whoever signs it, or null. */
export function contentProblem(change: Unsigned, holders: EpochKeys): string | null {
  const { replica, formerKey, publicKey } = change
  const { replicas, initialCount } = holders
  const kind = kindOf(change)
  if (kind === 'add') {
    if (!isReplicaId(replica)) return 'a name has 1 to 63 of A-Z a-z 0-9 . _ -'
    if (replicas.includes(replica)) return `${replica} is already a replica`
    const max = Math.max(GROWN_MAX, initialCount)
    if (replicas.length >= max) return `this cluster can have at most ${max} replicas`
  } else {
    if (!replicas.includes(replica)) return `${replica} is not a replica`
    if (!holders.isKeyOf(replica, formerKey)) return `${replica} has another key now`
    if (!isChangeApplicable(change, replicas))
      return `a cluster needs at least ${REPLICAS_MIN} replicas`
  }
  if (kind === 'remove' || holders.isFree(publicKey)) return null
  return 'the new key is invalid or already in use'
}

/**
 * Returns the bytes that are signed. They are valid for one cluster, one epoch, one pair of keys and
 * these addresses.
 */
export function keyChangeBytes(clusterId: string, change: Unsigned): Uint8Array {
  const w = new Writer(256).text('quorate-pbft-key-change-1').text(clusterId)
  writeBody(w, change)
  writeKind(w, change)
  return w.finish()
}

/** Whether both are the same change, whoever has signed them. */
export function isSameChange(a: Unsigned, b: Unsigned): boolean {
  return equalBytes(keyChangeBytes('', a), keyChangeBytes('', b))
}

export function encodeKeyChange(change: KeyChange): Uint8Array {
  const w = new Writer(512).byte(MARK)
  writeBody(w, change)
  writeSignatures(w, change.signatures)
  writeKind(w, change)
  return w.finish()
}

/** Decodes a key change, or returns null for any other command. Verifies no signature. */
export function decodeKeyChange(bytes: Uint8Array): KeyChange | null {
  if (bytes[0] !== MARK) return null
  const r = new Reader(bytes, 1)
  const [epoch, replica] = [r.varint(), readShortText(r, NAME_BYTES_MAX)]
  const [formerKey, publicKey] = [r.copy(KEY_BYTES), r.copy(KEY_BYTES)]
  const signatures = readSignatures(r)
  const change = readKind(r, { epoch, replica, formerKey, publicKey, signatures })
  return r.ok && r.left === 0 ? change : null
}

export function writeSignatures(w: Writer, signatures: readonly KeyChangeSignature[]): void {
  w.varint(signatures.length)
  for (const { signer, signature } of signatures) w.chunk(utf8Encode(signer)).chunk(signature)
}

/** Fails the reader if the list or one of its fields is too long. */
export function readSignatures(r: Reader): KeyChangeSignature[] {
  const count = r.varint()
  if (count > SIGNERS_MAX) r.fail()
  const signatures: KeyChangeSignature[] = []
  for (let i = 0; i < count && r.ok; i++) {
    const signer = readShortText(r, NAME_BYTES_MAX)
    const length = r.varint()
    if (length > SIGNATURE_BYTES) r.fail()
    else signatures.push({ signer, signature: r.copy(length) })
  }
  return signatures
}

function writeBody(w: Writer, { epoch, replica, formerKey, publicKey }: Unsigned): void {
  w.varint(epoch).chunk(utf8Encode(replica))
  for (const key of [formerKey, publicKey]) w.raw(key.length === 0 ? NO_KEY : key)
}

function writeKind(w: Writer, change: Unsigned): void {
  const kind = kindOf(change)
  if (kind === 'remove') w.byte(REMOVES)
  if (kind !== 'add') return
  const { peerUrls = [], endpoint = '' } = change.addresses ?? {}
  w.byte(ADDS).text(endpoint).varint(peerUrls.length)
  for (const url of peerUrls) w.text(url)
}

function readKind(r: Reader, change: KeyChange): KeyChange | null {
  if (r.left === 0) return change
  const tag = r.byte()
  if (tag === REMOVES && equalBytes(change.publicKey, NO_KEY))
    return { ...change, publicKey: EMPTY }
  if (tag !== ADDS || !equalBytes(change.formerKey, NO_KEY)) return null
  const readUrl = (): string => readShortText(r, URL_BYTES_MAX)
  const [endpoint, count] = [readUrl(), r.varint()]
  if (count > PEER_URLS_MAX) return null
  const peerUrls = Array.from({ length: count }, readUrl)
  return { ...change, formerKey: EMPTY, addresses: { peerUrls, endpoint } }
}

/** Reads a text. If it exceeds `bytesMax`, fails the reader without the cost of decoding it. */
function readShortText(r: Reader, bytesMax: number): string {
  const bytes = r.chunk()
  if (bytes.length > bytesMax) r.fail()
  return r.ok ? utf8Decode(bytes) : ''
}

/** Derives a data directory's uid from its replica's key, so that all nodes get the same uid. */
export function uidOfKey(publicKey: Uint8Array): string {
  return Array.from(publicKey.subarray(0, 16), (byte) => byte.toString(16).padStart(2, '0')).join(
    '',
  )
}
