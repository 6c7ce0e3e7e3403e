import { Readable } from 'node:stream'
import { gzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { decodeChunks, linesOf, parseJson } from '../../../src/cli/tables/input.js'

const TEXT = '{"a":"é😀"}\n\n  {"b":"\u2028"}\n'
const utf16 = (text: string) => Buffer.from(text, 'utf16le')

async function read(bytes: Buffer, pieceBytes: number) {
  const pieces = Array.from({ length: Math.ceil(bytes.length / pieceBytes) }, (_, at) =>
    bytes.subarray(at * pieceBytes, (at + 1) * pieceBytes),
  )
  const all = []
  for await (const lines of linesOf(decodeChunks(Readable.from(pieces)))) all.push(...lines)
  return all
}

it.each([
  ['UTF-8', Buffer.from(TEXT)],
  ['no last line end', Buffer.from(TEXT.trimEnd())],
  ['a byte order mark', Buffer.from(`\ufeff${TEXT}`)],
  ['CRLF', Buffer.from(TEXT.replaceAll('\n', '\r\n'))],
  ['CR', Buffer.from(TEXT.replaceAll('\n', '\r'))],
  ["PowerShell's UTF-16", utf16(`\ufeff${TEXT.replaceAll('\n', '\r\n')}`)],
  ['big-endian UTF-16', utf16(`\ufeff${TEXT}`).swap16()],
])('a file with %s has the same lines, however it arrives', async (_, bytes) => {
  for (const pieceBytes of [1, 3, 1_000])
    expect(await read(bytes, pieceBytes)).toEqual([
      [1, '{"a":"é😀"}'],
      [3, '{"b":"\u2028"}'],
    ])
})

it.each([
  ['line 2: it is not UTF-8', Buffer.from('{}\n"é"\n', 'latin1')],
  ['line 3: it is not UTF-8', Buffer.from('{}\r{}\r"é"\r', 'latin1')],
  ['line 2: it ends within a character', Buffer.from('{}\n"é').subarray(0, -1)],
  ['line 2: it is not UTF-8', utf16('\ufeff{}\n"\ud800"\n')],
  ['line 3: it ends within a character', utf16(`\ufeff${TEXT}`).subarray(0, -1)],
  ['line 1: it is not UTF-8', gzipSync(TEXT)],
  ['line 1: it is not UTF-8', Buffer.from('fffe00007b000000', 'hex')],
  ['line 1: it is not UTF-8', utf16('{}\n')],
  ['line 1: it is not UTF-8', utf16('{}\n').swap16()],
  ['line 1: it exceeds 8388608 characters', Buffer.alloc(9_000_000, 'x')],
])('a file is refused with "%s"', async (message, bytes) => {
  await expect(read(bytes, 1_000_000)).rejects.toThrow(message)
})

it('refuses a whole number that would be rounded, and no other', () => {
  expect(() => parseJson('{"id":9007199254740993}')).toThrow('would be rounded')
  // A double has this value, and is written as 1573334441849667600.
  expect(() => parseJson('1573334441849667584')).toThrow('would be rounded')
  const kept = [
    '1500000000000000000000000',
    '"9007199254740993"',
    '"\\"9007199254740993"',
    12345678901234567000,
    0.1 + 0.2,
  ]
  for (const text of kept.map(String)) expect(parseJson(text)).toEqual(JSON.parse(text))
})

it.each([
  '9007199254740993.00',
  '-9007199254740993.5',
  '9.007199254740993E15',
  '90071992547409930e-1',
])('rejects %s, whose integer part would be rounded', (text) => {
  expect(() => parseJson(text)).toThrow('would be rounded')
})

it.each([
  '9007199254740992.00',
  '1.0e+22',
  '6.0221407599999999e+23',
  '0.33333333333333333333',
  '{"a":{"a":1},"b":[{"a":"\\"a\\":"},{"a":"}"}]}',
])('accepts %s', (text) => {
  expect(parseJson(text)).toEqual(JSON.parse(text))
})

it.each(['{"id":1,"id":2}', '[{"a":{"id":{},"id" : 2}}]', '{"\\u0069d":1,"id":2}'])(
  'rejects the repeated name in %s',
  (text) => {
    expect(() => parseJson(text)).toThrow('"id" appears twice')
  },
)
