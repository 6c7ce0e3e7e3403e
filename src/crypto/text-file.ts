/** Reads text files in UTF-8 or UTF-16, with or without a byte order mark or gzip compression. */
import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'

/** The limit for gzip files. The history checker could not decide longer histories anyway. */
const UNPACKED_BYTES_MAX = 1 << 30

const ARCHIVES: readonly (readonly [string, string])[] = [
  ['PK\x03\x04', 'a zip archive'],
  ['BZh', 'bzip2 data'],
  ['\xfd7zXZ', 'xz data'],
  ['\x28\xb5\x2f\xfd', 'zstd data'],
]

/** Returns the text, or throws an Error that names what the bytes are instead. */
export function decodeText(bytes: Uint8Array): string {
  if (bytes[0] === 0x1f && bytes[1] === 0x8b) return decodeText(unpack(bytes))
  const start = Buffer.from(bytes.subarray(0, 8)).toString('latin1')
  const archive = ARCHIVES.find(([magic]) => start.startsWith(magic))
  if (archive !== undefined) throw new Error(`it is ${archive[1]}: unpack it first`)
  const encoding = utf16Of(bytes) ?? 'utf-8'
  try {
    const text = new TextDecoder(encoding, { fatal: true }).decode(bytes)
    if (text.includes('\0')) throw new Error('a zero byte')
    return text
  } catch {
    throw new Error(
      'it is not UTF-8 or UTF-16 text: convert it first, for example with iconv -f LATIN1 -t UTF-8',
    )
  }
}

/** Like `decodeText`, but falls back to lossy UTF-8, to tolerate a stray byte in a comment. */
export function textOf(bytes: Uint8Array): string {
  try {
    return decodeText(bytes)
  } catch {
    return Buffer.from(bytes).toString()
  }
}

/** Reads and decodes a text file. Throws the file system's error if it cannot be read. */
export function readTextFile(path: string): string {
  return textOf(readFileSync(path))
}

/** Normalizes a PEM key or certificate to UTF-8. DER is returned unchanged. */
export function pemOrDer(bytes: Buffer): Buffer {
  const text = textOf(bytes)
  return text.includes('-----BEGIN') ? Buffer.from(text) : bytes
}

/**
 * Returns a warning if a secret is text that is not encoded as UTF-8. It must not be converted,
 * because members on earlier releases may use the same file's raw bytes.
 */
export function encodingWarning(path: string, bytes: Buffer): string | null {
  const text = textOf(bytes).trim()
  // Do not warn about a binary secret: random bytes may happen to be valid UTF-16.
  if (text === bytes.toString().trim() || !/[ -~]{4}/.test(text)) return null
  return `${path} is saved as UTF-16 or compressed, so it is a different secret from the same text in UTF-8: give all members the same file, or convert it on all of them while they are stopped`
}

function unpack(bytes: Uint8Array): Uint8Array {
  try {
    return gunzipSync(bytes, { maxOutputLength: UNPACKED_BYTES_MAX })
  } catch (error) {
    throw new Error(
      `its gzip data is damaged, incomplete or too large (${(error as Error).message})`,
    )
  }
}

/**
 * Recognizes UTF-16 by its byte order mark, or by the zero byte in the first character, which is
 * ASCII in every supported format.
 */
function utf16Of([first, second]: Uint8Array): 'utf-16le' | 'utf-16be' | null {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le'
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be'
  return null
}
