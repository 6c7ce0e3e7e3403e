import { afterEach, expect, test, vi } from 'vitest'
import { writeOut } from '../../../src/cli/format/etcd/write-out.js'
import { printTable } from '../../../src/cli/format/table.js'
import { escapeBytes, escapeControls } from '../../../src/cli/format/visible.js'
import { print, printBytes, printLines } from '../../../src/cli/output.js'

test.each([
  ['a\tb\nc é 😀 שלום', 'a\tb\nc é 😀 שלום'],
  ['\u001b]0;title\u0007', '\\x1b]0;title\\x07'],
  ['over\rwritten\u007f', 'over\\x0dwritten\\x7f'],
  ['\u009b2J', '\\xc2\\x9b2J'],
  ['\u202egnp.exe', '\\xe2\\x80\\xaegnp.exe'],
])('a terminal gets %j as %j', (text, shown) => {
  expect(escapeControls(text)).toBe(shown)
  expect(escapeBytes(Buffer.from(text))).toBe(shown)
})

test('bytes that are no text are escaped one by one', () => {
  expect(escapeBytes(Uint8Array.of(0x9b, 0x41, 0x0a, 0xff, 0xc3))).toBe('\\x9bA\n\\xff\\xc3')
})

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
})

function printed(isTTY: boolean, work: () => void): string {
  let written = ''
  vi.spyOn(process.stdout, 'write').mockImplementation((chunk) => {
    written += Buffer.from(chunk as string).toString()
    return true
  })
  const before = process.stdout.isTTY
  process.stdout.isTTY = isTTY
  try {
    work()
  } finally {
    process.stdout.isTTY = before
  }
  return written
}

test.each([
  [true, '\\x1bk\n\\x1bk\n'],
  [false, '\u001bk\n\u001bk\n'],
])('escapes only what a terminal gets: %s', (isTTY, expected) => {
  const written = printed(isTTY, () => {
    print('\u001bk')
    printBytes(Buffer.from('\u001bk'))
  })
  expect(written).toBe(expected)
})

test('prints many lines with few writes', () => {
  const lines = Array.from({ length: 20_000 }, (_, i) => `line ${i}`)
  let writes = 0
  const written = printed(false, () => {
    printLines(lines.map((line, i) => (i % 2 === 0 ? line : Buffer.from(line))))
    writes = vi.mocked(process.stdout.write).mock.calls.length
  })
  expect(written).toBe(`${lines.join('\n')}\n`)
  expect(writes).toBeLessThan(10)
})

const bold = (text: string) => `\u001b[1m${text}\u001b[22m`

test.each([
  [
    'a terminal',
    true,
    '',
    `${bold('a')}                 ${bold('b\\x07')}\n\\x1b[1mx\\x1b[22m  y\n`,
  ],
  ['a terminal with NO_COLOR', true, '1', 'a                 b\\x07\n\\x1b[1mx\\x1b[22m  y\n'],
  ['a pipe', false, '', `a  b\u0007\n${bold('x')}  y\n`],
])('a table with control codes in its cells is aligned on %s', (_, isTTY, noColor, expected) => {
  vi.stubEnv('NO_COLOR', noColor)
  expect(printed(isTTY, () => printTable(['a', 'b\u0007'], [[bold('x'), 'y']]))).toBe(expected)
})

test('`-w table` is as wide as its escaped cells', () => {
  const printers = {
    simple() {},
    json: () => null,
    table: () => ({ head: ['ID'], rows: [['\u001b']] }),
  }
  expect(printed(true, () => writeOut({ writeOut: 'table' }, printers))).toBe(
    '+------+\n|  ID  |\n+------+\n| \\x1b |\n+------+\n',
  )
})
