/**
 * The Huffman code of HPACK (RFC 7541, 5.2 and appendix B). It is canonical: codes of one length
 * follow each other in the order of their symbols, so the lengths alone define it.
 */

/** Each byte's code length in bits, in base 36. The last entry is EOS, whose prefix pads a text. */
const LENGTHS: readonly number[] = [
  ...'dnsssssssoussussssssssusssssssss6aacd68baa8b8666555666666678f6ca',
  ...'d67777777777777777777777878djde6f56565666577666567655677777fbeds',
  ...'kmkkmmmnmnnnnnonoomnonnnnlmnmnnomlkmmnnlnmmolmnnllmlnmnnkmmmnmmn',
  ...'qqkjmnmpqqqrrqopjlqrrqrollqqsrrrkoklmllnmmppooqnqrqqrrrrrsrrrrrq',
  ...'u',
].map((digit) => Number.parseInt(digit, 36))
const EOS = 256

const CODES = new Uint32Array(LENGTHS.length)
/**
 * Decoding tables for eight bits at a time, one for each prefix of whole bytes. An entry is a
 * symbol with the number of bits that it uses of this byte (symbol * 16 + bits), or minus the
 * number of the table for the next byte.
 */
const TABLES: Int16Array[] = [new Int16Array(256)]

// Assigns codes by length, then by symbol. This runs at every startup, so it must be cheap.
const symbols = Array.from(LENGTHS, (length, symbol) => ({ length, symbol }))
let next = 0
let last = 0
for (const { length, symbol } of symbols.sort((a, b) => a.length - b.length)) {
  next *= 2 ** (length - last)
  last = length
  add(symbol, next++, length)
}

function add(symbol: number, code: number, length: number): void {
  CODES[symbol] = code
  let table = 0
  let left = length
  for (; left > 8; left -= 8) {
    const byte = (code >>> (left - 8)) & 0xff
    const entries = TABLES[table] as Int16Array
    if (entries[byte] === 0) entries[byte] = -(TABLES.push(new Int16Array(256)) - 1)
    table = -(entries[byte] ?? 0)
  }
  const first = (code << (8 - left)) & 0xff
  TABLES[table]?.fill(16 * symbol + left, first, first + 2 ** (8 - left))
}

/** Returns null for an invalid encoding: EOS in the text, or padding that is no prefix of EOS. */
export function decodeHuffman(bytes: Buffer, from: number, to: number): string | null {
  // The output fits, because the shortest code has five bits.
  const out = Buffer.allocUnsafe(Math.ceil(((to - from) * 8) / 5))
  let length = 0
  let bits = 0
  let count = 0
  let table = TABLES[0] as Int16Array
  for (let at = from; at < to || count > 0;) {
    if (count < 8 && at < to) {
      bits = ((bits << 8) | (bytes[at++] ?? 0)) & 0xffff
      count += 8
    }
    // At the end of the input, pad the remaining bits with ones.
    const byte = count >= 8 ? bits >>> (count - 8) : (bits << (8 - count)) | (0xff >>> count)
    const entry = table[byte & 0xff] ?? 0
    if (entry < 0) {
      if (count < 8) break
      count -= 8
      table = TABLES[-entry] as Int16Array
      continue
    }
    const used = entry & 15
    if (used > count) break
    if (entry >>> 4 === EOS) return null
    out[length++] = entry >>> 4
    count -= used
    table = TABLES[0] as Int16Array
  }
  const padding = 2 ** count - 1
  const isPadded = table === TABLES[0] && count < 8 && (bits & padding) === padding
  return isPadded ? out.toString('latin1', 0, length) : null
}

export function huffmanLength(text: string): number {
  let bits = 0
  for (let i = 0; i < text.length; i++) bits += LENGTHS[text.charCodeAt(i)] ?? 0
  return Math.ceil(bits / 8)
}

/** Returns the offset after the encoded text. */
export function encodeHuffman(text: string, out: Buffer, from: number): number {
  let at = from
  let bits = 0
  let count = 0
  for (let i = 0; i < text.length; i++) {
    const symbol = text.charCodeAt(i)
    const length = LENGTHS[symbol] ?? 0
    // Multiply instead of shifting: `bits` can have 37 bits, and JavaScript shifts only 32.
    bits = bits * 2 ** length + (CODES[symbol] ?? 0)
    for (count += length; count >= 8; bits %= 2 ** count) {
      count -= 8
      out[at++] = Math.floor(bits / 2 ** count)
    }
  }
  if (count > 0) out[at++] = (bits << (8 - count)) | (0xff >>> count)
  return at
}
