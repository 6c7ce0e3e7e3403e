/** Reads JSON and JSON lines in UTF-8 or UTF-16, with a byte order mark, CRLF or empty lines. */
import { isUtf8 } from 'node:buffer'
import { messageOf } from '../../base/error-code.js'
import { LineError } from '../../tables/tools/import.js'
import { usageError } from '../errors.js'

/** The longest input line. A row has at most 1 MiB, which JSON escapes can make 6 times longer. */
export const LINE_BYTES_MAX = 8 * 1024 * 1024
export const NOT_UTF8 = 'it is not UTF-8, or is truncated: save the file as UTF-8'
const [LF, CR] = [10, 13]
const TOKENS = /("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|-?\d[\d.eE+-]*|[{}]/g
const OTHER_FILES = [
  [/^1f8b/, 'is compressed: unpack it with gunzip'],
  [/^504b0304/, 'is a ZIP archive or a spreadsheet, not text'],
  [/^(fffe0000|0000feff|..000000|000000..)/, 'is in UTF-32, or is not text: save it as UTF-8'],
] as const

type Bytes = AsyncIterable<Buffer>

/** Yields the non-empty lines of each chunk, with their numbers. Throws LineError. */
export async function* linesOf(utf8: Bytes): AsyncGenerator<[number, string][], void> {
  let [number, rest, last]: [number, Buffer, number | undefined] = [0, Buffer.alloc(0), undefined]
  const split = function* (piece: Buffer): Generator<[number, string][]> {
    const lines: [number, string][] = []
    const all = Buffer.concat([rest, piece])
    let start = 0
    for (let at = rest.length; at < all.length; last = all[at++]) {
      if (all[at] !== LF && all[at] !== CR) continue
      const line = all.subarray(start, at)
      start = at + 1
      if (all[at] === LF && last === CR) continue
      number++
      if (!isUtf8(line)) {
        yield lines
        throw new LineError(number, new Error(NOT_UTF8))
      }
      // `trim` also removes a byte order mark.
      const text = line.toString().trim()
      if (text !== '') lines.push([number, text])
    }
    rest = all.subarray(start)
    yield lines
    if (rest.length > LINE_BYTES_MAX)
      throw new LineError(
        number + 1,
        new Error(`it exceeds ${LINE_BYTES_MAX} bytes: put each row on its own line`),
      )
  }
  for await (const piece of utf8) yield* split(piece)
  yield* split(Buffer.from([LF]))
}

/** Converts UTF-16 input to UTF-8, and passes UTF-8 on. Throws CliError for other formats. */
export async function* asUtf8(bytes: Bytes): AsyncGenerator<Buffer, void> {
  let head: Buffer | null = Buffer.alloc(0)
  let decoder: InstanceType<typeof TextDecoder> | null = null
  const converted = (piece: Buffer, stream: boolean): Buffer => {
    if (head !== null) decoder = decoderFor(piece)
    head = null
    try {
      return decoder === null ? piece : Buffer.from(decoder.decode(piece, { stream }))
    } catch {
      throw usageError('the input is not valid UTF-16, or is truncated')
    }
  }
  for await (const piece of bytes) {
    if (head !== null) head = Buffer.concat([head, piece])
    if (head === null || head.length >= 4) yield converted(head ?? piece, true)
  }
  yield converted(head ?? Buffer.alloc(0), false)
}

/**
 * Returns a UTF-16 decoder, or null for UTF-8. JSON starts with ASCII, so a zero byte means UTF-16.
 */
function decoderFor(head: Buffer): InstanceType<typeof TextDecoder> | null {
  const hex = head.toString('hex', 0, 4)
  const [, what] = OTHER_FILES.find(([start]) => start.test(hex)) ?? []
  if (what !== undefined) throw usageError(`the input ${what}`)
  if (!/^(fffe|feff|..00|00)/.test(hex)) return null
  return new TextDecoder(/^(feff|00)/.test(hex) ? 'utf-16be' : 'utf-16le', { fatal: true })
}

/** Parses JSON. Throws for what `JSON.parse` would lose: a repeated field, or integer digits. */
export function parseJson(text: string): unknown {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (error) {
    throw new Error(`it is not JSON (${messageOf(error)})`)
  }
  if (isCanonical(text, value)) return value
  const objects: Set<string>[] = []
  for (const [token, string, colon] of text.matchAll(TOKENS)) {
    if (token === '{') objects.push(new Set())
    else if (token === '}') objects.pop()
    else if (string === undefined) requireExact(token)
    else if (colon !== undefined) {
      const name: string = string.includes('\\') ? JSON.parse(string) : string.slice(1, -1)
      if (objects.at(-1)?.has(name))
        throw new Error(
          `the field ${string.slice(0, 100)} appears twice in one object: rename one, for example with AS in SQL`,
        )
      objects.at(-1)?.add(name)
    }
  }
  return value
}

/** True if the value prints as the same text, as in an export. Then the parser has lost nothing. */
function isCanonical(text: string, value: unknown): boolean {
  try {
    return JSON.stringify(value) === text
  } catch {
    // The value is nested too deeply, which its validation reports.
    return false
  }
}

function requireExact(token: string): void {
  const number = Number(token)
  if (Math.abs(number) <= Number.MAX_SAFE_INTEGER) return
  // Accept a float with an exponent, which databases print with more digits than a double keeps.
  if (/e/i.test(token) && digitsOf(token).length <= Math.log10(Math.abs(number))) return
  // Compare the printed digits, as a double may hold the exact value yet print other digits.
  if (digitsOf(number.toExponential()) !== digitsOf(token))
    throw new Error(`the number ${token.slice(0, 40)} would be rounded: write it as a string`)
}

const digitsOf = (number: string): string =>
  /[1-9](\d*[1-9])?/.exec(number.replace(/e.*|\D/gi, ''))?.[0] ?? ''
