/** Replaces Node's sources of randomness with seeded generators. */
import crypto from 'node:crypto'
import { chance, nextInt, nextUint32, pick } from '../../base/random.js'
import type { Draw } from './api.js'
import type { Replacements } from './replace.js'
import type { Runtime } from './runtime.js'

type Callback<T> = (error: null, result: T) => void

export function seededChoicesOf(runtime: Runtime): Draw {
  return {
    int: (min, max) => nextInt(runtime.actor.random, min, max),
    chance: (probability) => chance(runtime.actor.random, probability),
    pick: (items) => pick(runtime.actor.random, items),
  }
}

export function replaceEntropy(runtime: Runtime, replacements: Replacements): void {
  function fill<T extends ArrayBufferView | ArrayBuffer>(
    target: T,
    offset = 0,
    length?: number,
  ): T {
    const { random } = runtime.actor
    const all = ArrayBuffer.isView(target)
      ? new Uint8Array(target.buffer, target.byteOffset, target.byteLength)
      : new Uint8Array(target)
    const size = 'BYTES_PER_ELEMENT' in target ? Number(target.BYTES_PER_ELEMENT) : 1
    const bytes = all.subarray(
      offset * size,
      length === undefined ? undefined : (offset + length) * size,
    )
    for (let at = 0; at < bytes.length; at++) bytes[at] = nextUint32(random)
    return target
  }
  /** Wraps a function so that it also accepts a trailing callback, as Node's do. */
  const either =
    <T>(make: (...values: never[]) => T) =>
    (...values: unknown[]): T | undefined => {
      if (typeof values.at(-1) !== 'function') return make(...(values as never[]))
      const callback = values.pop() as Callback<T>
      setImmediate(callback, null, make(...(values as never[])))
      return undefined
    }
  const randomUUID = (): string => {
    const bytes = fill(Buffer.alloc(16))
    bytes.writeUInt8(0x40 | (bytes.readUInt8(6) & 0x0f), 6)
    bytes.writeUInt8(0x80 | (bytes.readUInt8(8) & 0x3f), 8)
    return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
  }
  const randomInt = (first: number, second?: number): number => {
    const [min, max] = second === undefined ? [0, first] : [first, second]
    if (!(max > min)) throw new RangeError(`randomInt: max must be above ${min}, got ${max}`)
    const { random } = runtime.actor
    return min + ((nextInt(random, 0, 0xf_ffff) * 2 ** 32 + nextUint32(random)) % (max - min))
  }
  replacements.set(Math, { random: () => nextUint32(runtime.actor.random) / 2 ** 32 })
  replacements.set(crypto, {
    randomUUID,
    randomInt: either(randomInt),
    randomBytes: either((length: number) => fill(Buffer.alloc(length))),
    randomFill: either(fill),
    randomFillSync: fill,
  })
  for (const web of new Set([crypto.webcrypto, Reflect.get(globalThis, 'crypto') ?? {}]))
    replacements.set(web, { randomUUID, getRandomValues: (target: Uint8Array) => fill(target) })
}
