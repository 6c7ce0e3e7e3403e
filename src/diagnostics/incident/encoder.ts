/**
 * Encodes a core's inputs and state without any client data. Everything in a recording passes
 * through here, and decoder.ts reads it.
 *
 * - Commands, user names and manifests are reduced to their lengths.
 * - Digests are numbered in order of first appearance. A core only compares digests, so it takes
 *   the same steps with these numbers.
 * - Signatures, MACs and all other bytes are left out. Public keys are written.
 */

import { assert } from '../../base/assert.js'
import { equalBytes } from '../../base/bytes.js'
import { crc32c } from '../../base/crc32c.js'
import { decodeAdminChange } from '../../consensus/admin-change.js'
import { PRINCIPAL_BYTES } from '../../consensus/auth.js'
import { isMultiRequest } from '../../consensus/authentication/manifest.js'
import type { Request } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { encodeKeyChange, type KeyChange } from '../../consensus/key-change.js'
import type { Commit, Prepare, Proposed } from '../../consensus/pbft/messages.js'
import { isClusterCommand } from '../../consensus/request-validation.js'
import { Output } from './output.js'

export type Vote = Proposed | Prepare | Commit
export const VOTES = ['Proposed', 'Prepare', 'Commit'] as const

export const PLAIN = {
  undefined: 0,
  null: 1,
  false: 2,
  true: 3,
  whole: 4,
  number: 5,
  text: 6,
  digest: 7,
  bytes: 8,
  list: 9,
  map: 10,
  set: 11,
  object: 12,
  request: 13,
  requests: 14,
  vote: 15,
  keyChange: 16,
} as const

/** Flags in the first byte of a recorded request, which say which optional fields it has. */
export const HAS = {
  user: 1,
  auth: 2,
  /** The client's public key follows, because it differs from that of the previous request. */
  principal: 4,
  manifest: 8,
  readOnly: 16,
  enables: 32,
  /** The command follows, because it names features or public keys that the core reads. */
  command: 64,
} as const

/** Fields that hold a digest in any format. A custom state machine's hash can be any string. */
const DIGEST_FIELDS: ReadonlySet<string> = new Set(['digest', 'hash', 'tokenHash'])
const SHA256 = /^[0-9a-f]{64}$/i
/**
 * Maximum size of the node name table. Further names are inlined: a faulty replica can invent many.
 */
const NAMES_MAX = 256
/**
 * Signed request lists (manifests) are compared by this many bytes at each end, which belong to a
 * signature and to a request digest.
 */
const MANIFEST_END_BYTES = 16

/**
 * Encodes the values in a recording. Its digest tables only grow, so the recorder creates a new
 * encoder whenever it records the core's state.
 */
export class Encoder {
  w: Output
  readonly #names: Map<NodeId, number>
  readonly #digests = new Map<string, number>()
  #lastDigest = ''
  #lastDigestNumber = 0
  /**
   * Numbers the signed request lists (manifests) both by object identity and by content, because
   * PBFT compares them in both ways.
   */
  readonly #lists = new WeakMap<Uint8Array, number>()
  readonly #listContents = new Map<number, number>()
  #manifestCount = 0
  #lastManifest = 0
  #lastSignature = 0

  /** `names` collects the node ids that are written, numbered from 1. */
  constructor(names: Map<NodeId, number>, w = new Output()) {
    this.#names = names
    this.w = w
  }

  name(id: NodeId): void {
    let number = this.#names.get(id)
    if (number === undefined && this.#names.size < NAMES_MAX) {
      number = this.#names.size + 1
      this.#names.set(id, number)
    }
    if (number === undefined) this.w.varint(0).text(id)
    else this.w.varint(number)
  }

  /** Writes a digest as its number in order of first appearance. The empty digest is 0. */
  digest(digest: string): void {
    if (digest !== this.#lastDigest) {
      this.#lastDigest = digest
      this.#lastDigestNumber = digest === '' ? 0 : numberIn(this.#digests, digest)
    }
    this.w.varint(this.#lastDigestNumber)
  }

  optional(whole: number | null): void {
    this.w.varint(whole === null ? 0 : whole + 1)
  }

  vote({ type, view, index, epoch, sender, digest }: Vote): void {
    const tag = type === 'Proposed' ? 0 : type === 'Prepare' ? 1 : 2
    this.w.byte(tag).varint(view).varint(index).varint(epoch)
    this.name(sender)
    this.digest(digest)
  }

  requests(requests: readonly Request[]): void {
    const { w } = this
    w.varint(requests.length)
    let before: Request | undefined
    for (const request of requests) {
      const { session, seq, ackedThrough, command, user, auth, manifest } = request
      const has = fieldsOf(request, before)
      w.byte(has).varint(session).varint(seq).varint(ackedThrough).varint(command.length)
      if ((has & HAS.command) !== 0) w.raw(command)
      if (user !== undefined) w.varint(user.length)
      if (auth !== undefined) w.varint(auth.length)
      if (auth !== undefined && (has & HAS.principal) !== 0)
        w.raw(auth.subarray(0, PRINCIPAL_BYTES))
      if (manifest !== undefined) this.#manifest(manifest, before?.manifest)
      before = request
    }
  }

  /** Writes plain data of any shape, so that fields added to a core's state are recorded too. */
  plain(value: unknown, field = ''): void {
    const { w } = this
    if (value === undefined) w.byte(PLAIN.undefined)
    else if (value === null) w.byte(PLAIN.null)
    else if (typeof value === 'boolean') w.byte(value ? PLAIN.true : PLAIN.false)
    else if (typeof value === 'number') {
      if (Number.isSafeInteger(value) && value >= 0) w.byte(PLAIN.whole).varint(value)
      else w.byte(PLAIN.number).text(String(value))
    } else if (typeof value === 'string') {
      const isDigest = DIGEST_FIELDS.has(field) || (value.length === 64 && SHA256.test(value))
      w.byte(isDigest ? PLAIN.digest : PLAIN.text)
      if (isDigest) this.digest(value)
      else w.text(value)
    } else {
      assert(typeof value === 'object', 'a state is plain data')
      this.#object(value)
    }
  }

  #object(value: object): void {
    const { w } = this
    if (ArrayBuffer.isView(value)) w.byte(PLAIN.bytes)
    else if (Array.isArray(value) && isRequest(value[0])) {
      w.byte(PLAIN.requests)
      this.requests(value)
    } else if (Array.isArray(value) || value instanceof Set) {
      const items: readonly unknown[] = [...value]
      w.byte(value instanceof Set ? PLAIN.set : PLAIN.list).varint(items.length)
      for (const item of items) this.plain(item)
    } else if (value instanceof Map) {
      w.byte(PLAIN.map).varint(value.size)
      for (const [key, item] of value) {
        this.plain(key)
        this.plain(item)
      }
    } else if (isRequest(value)) {
      w.byte(PLAIN.request)
      this.requests([value])
    } else if (isVote(value)) {
      w.byte(PLAIN.vote)
      this.vote(value)
    } else if (isKeyChange(value)) w.byte(PLAIN.keyChange).chunk(encodeKeyChange(value))
    else {
      const fields = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
      w.byte(PLAIN.object).varint(fields.length)
      for (const [name, item] of fields) {
        w.text(name)
        this.plain(item, name)
      }
    }
  }

  #manifest(manifest: Uint8Array, before: Uint8Array | undefined): void {
    const isShared = isMultiRequest(manifest)
    const known = manifest === before ? this.#lastManifest : isShared && this.#lists.get(manifest)
    if (typeof known === 'number') {
      this.#lastManifest = known
      return void this.w.varint(2 * known)
    }
    const number = ++this.#manifestCount
    this.#lastManifest = number
    if (isShared) this.#lists.set(manifest, number)
    // This manifest is the signature of a single request. No other request can share it, so compare
    // it only with the previous request's.
    else if (before === undefined || !equalBytes(manifest, before)) this.#lastSignature++
    const content = isShared ? numberIn(this.#listContents, endsOf(manifest)) : this.#lastSignature
    this.w.varint(2 * number + 1)
    this.w.varint(manifest.length).varint(content)
  }
}

function endsOf(list: Uint8Array): number {
  const head = crc32c(list, 0, 0, MANIFEST_END_BYTES)
  const tail = crc32c(list, 0, list.length - MANIFEST_END_BYTES)
  return (head >>> 0) * 2 ** 21 + (tail >>> 11)
}

function numberIn<K>(table: Map<K, number>, key: K): number {
  const known = table.get(key)
  if (known !== undefined) return known
  table.set(key, table.size + 1)
  return table.size
}

function fieldsOf(request: Request, before: Request | undefined): number {
  const { user, auth, manifest, readOnly, enables, command } = request
  let has = user === undefined ? 0 : HAS.user
  if (auth !== undefined) has |= HAS.auth
  if (auth !== undefined && auth.length >= PRINCIPAL_BYTES && !isSameClient(auth, before?.auth))
    has |= HAS.principal
  if (manifest !== undefined) has |= HAS.manifest
  if (readOnly === true) has |= HAS.readOnly
  if (enables !== true) return has
  // Omit the command of a change of users or roles: a recording must not contain names or keys.
  const isKept = isClusterCommand(command) && decodeAdminChange(command) === null
  return has | HAS.enables | (isKept ? HAS.command : 0)
}

function isSameClient(auth: Uint8Array, other: Uint8Array | undefined): boolean {
  if (other === undefined) return false
  for (let i = 0; i < PRINCIPAL_BYTES; i++) if (auth[i] !== other[i]) return false
  return true
}

function isRequest(value: unknown): value is Request {
  return typeof value === 'object' && value !== null && 'command' in value && 'session' in value
}

export function isVote(value: object): value is Vote {
  const { type } = value as { readonly type?: unknown }
  return type === 'Prepare' || type === 'Commit' || type === 'Proposed'
}

function isKeyChange(value: object): value is KeyChange {
  return 'formerKey' in value && 'signatures' in value
}
