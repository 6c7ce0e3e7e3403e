/**
 * CRC-32C (Castagnoli, reflected polynomial 0x82f63b78), sixteen bytes at a time (slicing-by-16).
 */

const SLICES = 16
/** Minimum length for which reading words is faster. */
const WORDS_MIN = 64
const LITTLE_ENDIAN = new Uint8Array(new Uint32Array([1]).buffer)[0] === 1

type Table = Int32Array
/** Table k gives the CRC contribution of a byte that is followed by k more bytes. */
const TABLES: readonly Table[] = makeTables()

function makeTables(): Table[] {
  const tables = Array.from({ length: SLICES }, () => new Int32Array(256))
  const first = tables[0] as Table
  for (let n = 0; n < 256; n++) {
    let crc = n
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1
    first[n] = crc
  }
  for (let t = 1; t < SLICES; t++) {
    const before = tables[t - 1] as Table
    const table = tables[t] as Table
    for (let n = 0; n < 256; n++) {
      const crc = before[n] as number
      table[n] = (crc >>> 8) ^ (first[crc & 0xff] as number)
    }
  }
  return tables
}

// biome-ignore format: as the words that they take apart
const [
  T0, T1, T2, T3,
  T4, T5, T6, T7,
  T8, T9, T10, T11,
  T12, T13, T14, T15,
] = TABLES as [
  Table, Table, Table, Table,
  Table, Table, Table, Table,
  Table, Table, Table, Table,
  Table, Table, Table, Table,
]

export type Crc32c = (bytes: Uint8Array, seed: number) => number

/** The minimum length at which calling native code is faster. */
const COMPILED_MIN = 1_024
const compiled: { crc32c: Crc32c | null } = { crc32c: null }

/** Installs a faster native implementation for long inputs. Null removes it. */
export function useCompiledCrc32c(crc32c: Crc32c | null): void {
  compiled.crc32c = crc32c
}

/** Returns the checksum of `bytes[from..to)`. `seed` is the checksum of all earlier bytes. */
export function crc32c(bytes: Uint8Array, seed = 0, from = 0, to = bytes.length): number {
  if (to - from >= COMPILED_MIN && compiled.crc32c !== null)
    return compiled.crc32c(bytes.subarray(from, to), seed >>> 0)
  let crc = ~seed
  let i = from
  if (to - from >= WORDS_MIN && LITTLE_ENDIAN) {
    const start = from + (-(bytes.byteOffset + from) & 3)
    crc = ofBytes(crc, bytes, i, start)
    const words = ((to - start) >>> 4) << 2
    crc = ofWords(crc, new Int32Array(bytes.buffer, bytes.byteOffset + start, words))
    i = start + 4 * words
  }
  return ~ofBytes(crc, bytes, i, to) >>> 0
}

function ofBytes(before: number, bytes: Uint8Array, from: number, to: number): number {
  let crc = before
  for (let i = from; i < to; i++)
    crc = (crc >>> 8) ^ (T0[(crc ^ (bytes[i] as number)) & 0xff] as number)
  return crc
}

/** Continues the CRC over 32-bit words, four at a time. */
function ofWords(before: number, words: Int32Array): number {
  let crc = before
  for (let i = 0; i < words.length; i += 4) {
    const a = crc ^ (words[i] as number)
    const b = words[i + 1] as number
    const c = words[i + 2] as number
    const d = words[i + 3] as number
    crc =
      (T15[a & 0xff] as number) ^
      (T14[(a >>> 8) & 0xff] as number) ^
      (T13[(a >>> 16) & 0xff] as number) ^
      (T12[a >>> 24] as number) ^
      (T11[b & 0xff] as number) ^
      (T10[(b >>> 8) & 0xff] as number) ^
      (T9[(b >>> 16) & 0xff] as number) ^
      (T8[b >>> 24] as number) ^
      (T7[c & 0xff] as number) ^
      (T6[(c >>> 8) & 0xff] as number) ^
      (T5[(c >>> 16) & 0xff] as number) ^
      (T4[c >>> 24] as number) ^
      (T3[d & 0xff] as number) ^
      (T2[(d >>> 8) & 0xff] as number) ^
      (T1[(d >>> 16) & 0xff] as number) ^
      (T0[d >>> 24] as number)
  }
  return crc
}
