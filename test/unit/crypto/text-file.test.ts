import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { decodeText } from '../../../src/crypto/text-file.js'

const TEXT = '{"process":0,"f":"größe 🙂"}\n'
const utf16 = Buffer.from(TEXT, 'utf16le')

describe('a text file', () => {
  it.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a byte-order mark', Buffer.from(`\uFEFF${TEXT}`)],
    ['UTF-16 with a byte-order mark', Buffer.from(`\uFEFF${TEXT}`, 'utf16le')],
    ['UTF-16 without one', utf16],
    ['big-endian UTF-16', Buffer.from(utf16).swap16()],
    ['gzip', gzipSync(TEXT)],
  ])('is read as %s', (_, bytes) => {
    expect(decodeText(bytes)).toBe(TEXT)
  })

  it('may be empty', () => {
    expect(decodeText(Buffer.alloc(0))).toBe('')
  })

  it.each([
    [Buffer.from('PK\x03\x04...', 'latin1'), /zip archive: unpack it first/],
    [Buffer.from('{"f":"größe"}', 'latin1'), /not UTF-8 or UTF-16 text: convert it/],
    [Buffer.from('{:a 1}\0\0'), /not UTF-8 or UTF-16 text/],
    [gzipSync(TEXT).subarray(0, 20), /gzip data is damaged, incomplete/],
  ])('is rejected if it is another kind of file, which the error names', (bytes, message) => {
    expect(() => decodeText(bytes)).toThrow(message)
  })
})
