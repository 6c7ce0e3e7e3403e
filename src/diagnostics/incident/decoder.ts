/**
 * Reads what encoder.ts has written. Omitted data gets a substitute that a core treats the same
 * way: zeros for a command, and a digest's number for the digest.
 */
import { EMPTY } from '../../base/bytes.js'
import { Reader } from '../../base/varint.js'
import { PRINCIPAL_BYTES } from '../../consensus/auth.js'
import type { Request } from '../../consensus/contract.js'
import { readText } from '../../consensus/encoding.js'
import type { NodeId } from '../../consensus/ids.js'
import { decodeKeyChange } from '../../consensus/key-change.js'
import { HAS, PLAIN, VOTES, type Vote } from './encoder.js'

/** A limit on recorded lengths, which is larger than any message between nodes. */
export const BYTES_MAX: number = 16 * 1024 * 1024
const SHORT_BYTES_MAX = 64 * 1024

/** Decodes the values in a recording. Its methods throw RangeError for malformed input. */
export class Decoder {
  r = new Reader(EMPTY)
  readonly #names: readonly NodeId[]
  readonly #manifests = new Map<number, Uint8Array>()
  #zeros = EMPTY

  constructor(names: readonly NodeId[]) {
    this.#names = names
  }

  require(isValid: boolean): void {
    if (!isValid || !this.r.ok) throw new RangeError('the content is invalid')
  }

  list<T>(read: () => T): T[] {
    const count = this.r.varint()
    this.require(count <= this.r.left)
    const list: T[] = []
    for (let i = 0; i < count; i++) list.push(read())
    return list
  }

  name(): NodeId {
    const number = this.r.varint()
    const name = number === 0 ? readText(this.r) : this.#names[number - 1]
    this.require(name !== undefined)
    return name ?? ''
  }

  digest(): string {
    const number = this.r.varint()
    return number === 0 ? '' : number.toString(16).padStart(64, '0')
  }

  optional(): number | null {
    const number = this.r.varint()
    return number === 0 ? null : number - 1
  }

  /** Returns a shared buffer of zeros, which must not be modified. */
  zeros(length: number): Uint8Array {
    this.require(length <= BYTES_MAX)
    if (length > this.#zeros.length) this.#zeros = new Uint8Array(2 * length)
    return this.#zeros.subarray(0, length)
  }

  vote(): Vote {
    const { r } = this
    const type = VOTES[r.byte()] ?? 'Commit'
    const [view, index, epoch] = [r.varint(), r.varint(), r.varint()]
    const [sender, digest] = [this.name(), this.digest()]
    return { type, view, index, digest, sender, epoch, signature: EMPTY }
  }

  requests(): Request[] {
    const { r } = this
    let principal = EMPTY
    return this.list(() => {
      const has = r.byte()
      const [session, seq, ackedThrough, length] = [r.varint(), r.varint(), r.varint(), r.varint()]
      const command = (has & HAS.command) === 0 ? this.zeros(length) : r.copy(length)
      const request: { -readonly [K in keyof Request]: Request[K] } = {
        session,
        seq,
        ackedThrough,
        command,
      }
      if ((has & HAS.user) !== 0) request.user = 'u'.repeat(this.#length(BYTES_MAX))
      if ((has & HAS.auth) !== 0) {
        request.auth = new Uint8Array(this.#length(SHORT_BYTES_MAX))
        if ((has & HAS.principal) !== 0) principal = r.take(PRINCIPAL_BYTES)
        if (request.auth.length >= PRINCIPAL_BYTES) request.auth.set(principal)
      }
      if ((has & HAS.manifest) !== 0) request.manifest = this.#manifest()
      if ((has & HAS.readOnly) !== 0) request.readOnly = true
      if ((has & HAS.enables) !== 0) request.enables = true
      return request
    })
  }

  /** Reads untyped data. The caller knows the type from the position in the recording. */
  plain<T>(): T {
    return this.#plain() as T
  }

  #plain(): unknown {
    const { r } = this
    switch (r.byte()) {
      case PLAIN.undefined:
        return undefined
      case PLAIN.null:
        return null
      case PLAIN.false:
        return false
      case PLAIN.true:
        return true
      case PLAIN.whole:
        return r.varint()
      case PLAIN.number:
        return Number(readText(r))
      case PLAIN.text:
        return readText(r)
      case PLAIN.digest:
        return this.digest()
      case PLAIN.bytes:
        return EMPTY
      case PLAIN.list:
        return this.list(() => this.#plain())
      case PLAIN.set:
        return new Set(this.list(() => this.#plain()))
      case PLAIN.map:
        return new Map(this.list(() => [this.#plain(), this.#plain()] as const))
      case PLAIN.object:
        return Object.fromEntries(this.list(() => [readText(r), this.#plain()] as const))
      case PLAIN.request:
        return this.requests()[0]
      case PLAIN.requests:
        return this.requests()
      case PLAIN.vote:
        return this.vote()
      case PLAIN.keyChange:
        return decodeKeyChange(r.chunk())
      default:
        return this.require(false)
    }
  }

  #length(max: number): number {
    const length = this.r.varint()
    this.require(length <= max)
    return length
  }

  #manifest(): Uint8Array {
    const marked = this.r.varint()
    const number = Math.floor(marked / 2)
    // An even number refers to an earlier manifest. That can be unknown only after a corrupted
    // block, where nothing is replayed.
    if (marked % 2 === 0) return this.#manifests.get(number) ?? EMPTY
    const manifest = new Uint8Array(this.#length(SHORT_BYTES_MAX))
    const content = this.r.varint()
    for (let i = 0; i < Math.min(4, manifest.length); i++) manifest[i] = content >>> (8 * i)
    this.#manifests.set(number, manifest)
    return manifest
  }
}
