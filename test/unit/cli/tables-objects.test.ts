/** The input of `tables import --table --key`. */
import { Readable } from 'node:stream'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { ImportReader, type ReaderOptions } from '../../../src/cli/tables/import-reader.js'
import { keyOf } from '../../../src/tables/format/paths.js'
import { SeenKeys } from '../../../src/tables/tools/import-keys.js'

const ROWS = [
  { id: 1, name: 'Zoë "}\\', score: 0.1 },
  { id: 2, name: '😀\n', score: null },
]
/** What the two programs print for these rows. */
const SQLITE =
  '[{"id":1,"name":"Zoë \\"}\\\\","score":0.10000000000000000555},\n{"id":2,"name":"😀\\n","score":null}]\n'
const POSTGRES =
  '[{"id":1,"name":"Zoë \\"}\\\\","score":0.1}, \n {"id":2,"name":"😀\\n","score":null}]\n'

async function read(
  input: string | Buffer,
  pieceBytes = 65_536,
  options: Partial<ReaderOptions> = {},
) {
  const bytes = Buffer.from(input)
  const pieces = Array.from({ length: Math.ceil(bytes.length / pieceBytes) }, (_, at) =>
    bytes.subarray(at * pieceBytes, (at + 1) * pieceBytes),
  )
  const present = { tables: [], queues: [], empty: [], indexes: [] }
  const reader = new ImportReader({
    table: 'users',
    fields: ['id'],
    present,
    samples: new Map(),
    warn() {},
    ...options,
  })
  const rows: unknown[] = []
  await reader.read(
    Readable.from(pieces),
    (_, { path, text }) => void rows.push([keyOf(path), JSON.parse(text).row]),
  )
  return rows
}

it.each([
  ['sqlite3 -json', SQLITE],
  ['json_agg', POSTGRES],
  ['JSON lines', ROWS.map((row) => JSON.stringify(row)).join('\n')],
])('reads %s in each encoding, however it arrives', async (_, text) => {
  const windows = `\ufeff${text.replaceAll('\n', '\r\n')}`
  for (const input of [
    text,
    windows,
    Buffer.from(windows, 'utf16le'),
    Buffer.from(windows, 'utf16le').swap16(),
  ])
    for (const pieceBytes of [1, 7, 1_000])
      expect(await read(input, pieceBytes)).toEqual(ROWS.map((row) => [row.id, row]))
})

it('reads any array of objects as JSON.parse does, and refuses each part of it', async () => {
  const property = fc.asyncProperty(
    fc.array(fc.jsonValue(), { maxLength: 4 }),
    fc.nat(2),
    fc.nat(),
    async (values, indent, cut) => {
      const text = JSON.stringify(
        values.map((value, id) => ({ id, value })),
        null,
        indent,
      )
      expect(await read(text, 1 + (cut % 50))).toEqual([...JSON.parse(text).entries()])
      await expect(read(text.slice(0, cut % text.length))).rejects.toThrow(/truncated|empty/)
    },
  )
  await fc.assert(property, { seed: 1 })
})

it('makes a tuple of several fields', async () => {
  expect(await read('{"a":"x","b":1}', 9, { fields: ['b', 'a'] })).toEqual([
    [[1, 'x'], { a: 'x', b: 1 }],
  ])
})

it.each([
  [
    'line 3 (object 2): the key "id" is missing: the object has ["ID"]',
    '[\r\n{"id":1},\r\n{"ID":2}]',
  ],
  ['line 1: the key "id" is null', '{"id":null}'],
  ['line 1: the key "id" is 1.5', '{"id":1.5}'],
  [
    'line 1 (object 2001): users 4: the key is repeated: line 1 (object 5) has it too',
    JSON.stringify([...Array(2_000).keys(), 4].map((id) => ({ id }))),
  ],
  ['line 2: users "1": the key is a string', '{"id":1}\n{"id":"1"}'],
  ['line 1: expected { or ] and found "["', '[[1]]'],
  ['line 2: it is not UTF-8', Buffer.from('{"id":"a"}\n{"id":"é"}', 'latin1')],
  ['line 1: it exceeds 8388608 characters', `{"id":"${'x'.repeat(8_500_000)}`],
  ['COPY escapes JSON', '[{"id":1}, \\n {"id":2}]'],
  ['omit --table', '{"format":"quorate-tables","version":1}'],
])('refuses a file with: %s', async (message, input) => {
  await expect(read(input)).rejects.toThrow(message)
})

it.each([SQLITE, '{"id":1}', 'id,name\n1,Ada'])(
  'names the flags if they are missing for %j',
  async (text) => {
    await expect(read(text, 1_000, { table: undefined })).rejects.toThrow(/--table.*--key/)
  },
)

it.each([
  'json_agg\n-----\n [{"id":1}]',
  '\ufeff"id","name"\r\n1,Ada',
  'PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;',
  'SQLite format 3\0',
  '--\n-- PostgreSQL database dump\n',
])('names the expected format for %j', async (text) => {
  await expect(read(text)).rejects.toThrow(/must be JSON|convert it to JSON/)
})

it.each([
  [/write it as a string$/, '{"id":12345678901234567890}', 'users'],
  [/the object has \["name"\]$/, '{"name":"Ada"}', 'users'],
  [/the file is truncated$/, Buffer.from('{"id":"é').subarray(0, -1), 'users'],
  [/this release supports 1$/, '{"format":"quorate-tables","version":2}', undefined],
])('suggests no other format if the first line fails with %s', async (message, input, table) => {
  await expect(read(input, 1_000, { table })).rejects.toThrow(message)
})

it.each(['users', undefined])('rejects a blank file for the table %s', async (table) => {
  await expect(read('\ufeff \r\n', 1, { table })).rejects.toThrow('it is empty')
})

it('rejects a key that it cannot remember, instead of missing its duplicates', () => {
  const seen = new SeenKeys(2)
  const add = (key: string, line: number) => seen.add(key, { line, object: 1 })
  expect([add('a', 1), add('b', 2), add('b', 3)]).toEqual([null, null, { line: 2, object: 1 }])
  expect(() => add('c', 4)).toThrow('only 2 keys can be checked')
})
