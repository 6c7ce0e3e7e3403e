/**
 * Avoids copying a large value in each layer: command, entry, message and frame. The value's buffer
 * has free space (margins) at both ends, where each layer writes its header and trailer. Only the
 * first caller that wraps a value may use the margins, so visible bytes never change.
 */
import { assert } from './assert.js'
import { EMPTY } from './bytes.js'
import { Writer } from './varint.js'

const MARGIN_BYTES = 256
/** Values below this size are copied instead of being wrapped in place. */
export const IN_PLACE_BYTES_MIN: number = 64 * 1024

/** The views whose buffer still has unused space before and after them. */
const WITH_MARGINS = new WeakSet<Uint8Array>()

/** Whether `inner` is large and the bytes around it are few. */
export function isWorthWrappingInPlace(inner: Uint8Array, wholeBytes: number): boolean {
  return inner.length >= IN_PLACE_BYTES_MIN && wholeBytes - inner.length < IN_PLACE_BYTES_MIN
}

/** Allocates bytes to which a later layer can add its own without a copy. */
export function withMargins(length: number): Uint8Array {
  const out = new Uint8Array(new ArrayBuffer(length + 2 * MARGIN_BYTES), MARGIN_BYTES, length)
  WITH_MARGINS.add(out)
  return out
}

/**
 * Replaces the first `count` bytes with `head`, in place. Only the sole owner of `bytes` may pass a
 * `count` above 0. Returns null, and changes nothing, if there is not enough free space in front.
 */
export function replaceHead(bytes: Uint8Array, count: number, head: Uint8Array): Uint8Array | null {
  const from = bytes.byteOffset + count - head.length
  if (from < 0 || !WITH_MARGINS.delete(bytes)) return null
  const out = new Uint8Array(bytes.buffer, from, head.length + bytes.length - count)
  out.set(head)
  return out
}

/** Returns the concatenation of the three parts. The result must not be modified. */
export function wrapInPlace(before: Uint8Array, inner: Uint8Array, after: Uint8Array): Uint8Array {
  const length = before.length + inner.length + after.length
  const from = inner.byteOffset - before.length
  const fits = from >= 0 && from + length <= inner.buffer.byteLength
  const isInPlace = fits && WITH_MARGINS.delete(inner)
  const out = isInPlace ? new Uint8Array(inner.buffer, from, length) : withMargins(length)
  out.set(before)
  if (!isInPlace) out.set(inner, before.length)
  out.set(after, length - after.length)
  WITH_MARGINS.add(out)
  return out
}

/** Returns a writer for about `capacity` bytes, one part of which will be `inner`. */
export function writerAround(capacity: number, inner: Uint8Array = EMPTY): Writer {
  return isWorthWrappingInPlace(inner, capacity) ? new EnclosingWriter(inner) : new Writer(capacity)
}

/** A writer that wraps `inner` without copying it. Its `length` does not count `inner`. */
class EnclosingWriter extends Writer {
  readonly #inner: Uint8Array
  #innerAt = -1

  constructor(inner: Uint8Array) {
    super()
    this.#inner = inner
  }

  override raw(bytes: Uint8Array): this {
    if (bytes !== this.#inner || this.#innerAt >= 0) return super.raw(bytes)
    this.#innerAt = this.length
    return this
  }

  override finish(): Uint8Array {
    assert(this.#innerAt >= 0, 'the inner part was not written')
    const outer = super.finish()
    return wrapInPlace(outer.subarray(0, this.#innerAt), this.#inner, outer.subarray(this.#innerAt))
  }
}
