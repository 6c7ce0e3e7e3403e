/**
 * The byte arrays that a node returns to applications. Internally, bytes are a Buffer if they came
 * from a socket, and otherwise a Uint8Array. Only Buffer's `toString` decodes text, and only
 * Uint8Array's `slice` copies. Applications rely on both, so they get a class that does both.
 */
import { utf8Decode } from './utf8.js'

/** Returns a copy that shares its memory with nothing. */
export type CopyBytes = (bytes: Uint8Array) => Uint8Array

/** Stands in for Buffer on a host that has none, such as a browser. */
class TextBytes extends Uint8Array {
  override toString(encoding = 'utf8', start?: number, end?: number): string {
    if (!/^utf-?8$/i.test(encoding))
      throw new TypeError(`this host has no Buffer, so toString decodes UTF-8 and not ${encoding}`)
    return utf8Decode(this.subarray(start, end))
  }
}

/** Returns a function that copies bytes for an application. `base` is the host's Buffer. */
export function createByteCopier(base: { readonly prototype: object } = TextBytes): CopyBytes {
  // Extend Uint8Array and swap the prototype, because Buffer cannot be subclassed.
  class ProgramBytes extends Uint8Array {
    override subarray(start = 0, end = this.length): ProgramBytes {
      const from = offsetIn(this.length, start)
      const length = Math.max(0, offsetIn(this.length, end) - from)
      return new ProgramBytes(this.buffer, this.byteOffset + from, length)
    }

    override slice(start?: number, end?: number): ProgramBytes {
      return new ProgramBytes(this.subarray(start, end))
    }
  }
  Object.setPrototypeOf(ProgramBytes.prototype, base.prototype)
  // Serializers and test frameworks recognize a Buffer by its constructor.
  Object.defineProperty(ProgramBytes.prototype, 'constructor', { value: base })
  return (bytes) => new ProgramBytes(bytes)
}

/** A negative index counts from the end. */
function offsetIn(length: number, index: number): number {
  const whole = Math.trunc(index) || 0
  return whole < 0 ? Math.max(0, length + whole) : Math.min(length, whole)
}
