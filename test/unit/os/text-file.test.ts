import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { decodeStored, decodeText, pemOrDer } from '../../../src/os/text-file.js'

const TEXT = '{"process":0,"f":"größe 🙂"}\n'
const utf16 = Buffer.from(`\uFEFF${TEXT}`, 'utf16le')

describe('a text file', () => {
  it.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a byte-order mark', Buffer.from(`\uFEFF${TEXT}`)],
    ['UTF-16 with a byte-order mark', utf16],
    ['big-endian UTF-16', Buffer.from(utf16).swap16()],
  ])('is read as %s', (_, bytes) => {
    expect(decodeText(bytes)).toBe(TEXT)
  })

  it('may be empty', () => {
    expect(decodeText(Buffer.alloc(0))).toBe('')
  })

  it.each([
    ['Latin-1', Buffer.from('{"f":"größe"}', 'latin1')],
    ['UTF-16 without a byte-order mark', Buffer.from('{"f":1}', 'utf16le')],
    ['truncated UTF-16', utf16.subarray(0, -1)],
    ['UTF-32', Buffer.from('fffe00007b000000', 'hex')],
    ['gzip', gzipSync(TEXT)],
  ])('is rejected in %s', (_, bytes) => {
    expect(() => decodeText(bytes)).toThrow(/not UTF-8 text.*convert it/)
  })
})

it('passes a corrupt file of a data directory on to its parser', () => {
  expect(decodeStored(Buffer.from('7bff00', 'hex'))).toBe('{\uFFFD\0')
})

it('keeps a PEM file with a Latin-1 comment', () => {
  const bytes = Buffer.from('friendlyName: Müller\n-----BEGIN CERTIFICATE-----\n', 'latin1')
  expect(pemOrDer(bytes)).toEqual(bytes)
})
