/** Reads text files in UTF-8, or in the encoding that their byte order mark names. */
import { readFileSync } from 'node:fs'
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'

/** Returns the text. Throws an Error that says how to convert the bytes if they are not text. */
export function decodeText(bytes: Uint8Array): string {
  try {
    const text = decode(bytes, { fatal: true })
    // UTF-16 without a byte order mark can be valid UTF-8, with a zero after each ASCII character.
    if (!text.includes('\0')) return text
  } catch (error) {
    if (!(error instanceof TypeError)) throw error
  }
  throw new Error(
    'it is not UTF-8 text (or UTF-16 with a byte order mark): unpack or convert it first, for example with iconv -f LATIN1 -t UTF-8',
  )
}

/** Reads and decodes a text file. Throws the error of the file system or of `decodeText`. */
export function readTextFile(path: string): string {
  return decodeText(readFileSync(path))
}

/**
 * Decodes a file of a data directory. Invalid bytes become U+FFFD, so that the file's parser decides
 * whether the node can continue with a corrupt file.
 */
export function decodeStored(bytes: Uint8Array): string {
  return decode(bytes, { fatal: false })
}

/**
 * Converts a PEM file with a byte order mark to UTF-8, and returns other bytes unchanged. PEM blocks
 * are ASCII, and the text around them may have any encoding.
 */
export function pemOrDer(bytes: Buffer): Buffer {
  return getBOMEncoding(bytes) === null ? bytes : Buffer.from(decode(bytes, { fatal: false }))
}

/**
 * Returns a warning if a secret is text in UTF-16. It must not be converted, because other members
 * use the same file's raw bytes.
 */
export function encodingWarning(path: string, bytes: Buffer): string | null {
  // A binary secret may start like a byte order mark, so look for four ASCII characters instead.
  if (!/(?:[ -~]\0){4}/.test(bytes.toString('latin1'))) return null
  return `${path} is saved as UTF-16, so it is a different secret from the same text in UTF-8: give all members the same file, or convert it on all of them while they are stopped`
}

function decode(bytes: Uint8Array, options: { fatal: boolean }): string {
  return new TextDecoder(getBOMEncoding(bytes) ?? 'utf-8', options).decode(bytes)
}
