/** Reads JSON and JSON lines, with a byte order mark, CRLF or empty lines. */
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'
import { messageOf } from '../../base/error-code.js'
import { LineError } from '../../tables/tools/import.js'

/** The longest input line. A row has at most 1 MiB, which JSON escapes can make 6 times longer. */
export const LINE_LENGTH_MAX = 8 * 1024 * 1024
const BOM_BYTES_MAX = 3
const [LF, CR] = [10, 13]
const TOKENS = /("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|-?\d[\d.eE+-]*|[{}]/g

export class EncodingError extends Error {
  /** True if the input is valid, but ends within a character. */
  readonly isTruncated: boolean

  constructor(isTruncated: boolean) {
    super(
      isTruncated
        ? 'it ends within a character: the file is truncated'
        : 'it is not UTF-8 text (or UTF-16 with a byte order mark): unpack it or convert it to JSON in UTF-8',
    )
    this.isTruncated = isTruncated
  }
}

/**
 * Decodes a stream as `decodeText` decodes a whole file. Yields the lines before an invalid one, and
 * then throws EncodingError, so that the caller can name that line.
 */
export async function* decodeChunks(bytes: AsyncIterable<Buffer>): AsyncGenerator<string, void> {
  let decoder: InstanceType<typeof TextDecoder> | undefined
  function* decode(chunk: Buffer, isLast: boolean): Generator<string, void> {
    decoder ??= new TextDecoder(getBOMEncoding(chunk) ?? 'utf-8', { fatal: true })
    const lineEnd = chunk.includes(LF) ? LF : CR
    const lineEndBytes = decoder.encoding === 'utf-16le' ? 2 : 1
    let [text, from] = ['', 0]
    try {
      while (from < chunk.length) {
        const at = chunk.indexOf(lineEnd, from)
        const to = at < 0 ? chunk.length : at + lineEndBytes
        const line = decoder.decode(chunk.subarray(from, to), { stream: true })
        // UTF-16 without a byte order mark can be valid UTF-8, with a zero beside each character.
        if (line.includes('\0')) throw new EncodingError(false)
        text += line
        from = to
      }
      if (isLast) text += decoder.decode()
    } catch {
      yield text
      throw new EncodingError(from >= chunk.length)
    }
    yield text
  }
  let head: Buffer = Buffer.alloc(0)
  for await (const chunk of bytes) {
    head = Buffer.concat([head, chunk])
    if (decoder === undefined && head.length < BOM_BYTES_MAX) continue
    yield* decode(head, false)
    head = Buffer.alloc(0)
  }
  yield* decode(head, true)
}

/**
 * Yields the non-empty lines of each chunk, with their numbers. Throws LineError. `readline` does not
 * fit: it has no limit on a line's length, and Node 24's also splits at U+2028, which JSON may contain.
 */
export async function* linesOf(
  chunks: AsyncIterable<string>,
): AsyncGenerator<[number, string][], void> {
  let [number, rest, endsWithCr] = [0, '', false]
  const split = (chunk: string): [number, string][] => {
    const [first = '', ...others] = chunk
      .slice(endsWithCr && chunk[0] === '\n' ? 1 : 0)
      .split(/\r\n?|\n/)
    const lines = [rest + first, ...others]
    rest = lines.pop() ?? ''
    if (chunk !== '') endsWithCr = chunk.endsWith('\r')
    // `trim` also removes the byte order mark of a file that was appended to another.
    return lines
      .map((line): [number, string] => [++number, line.trim()])
      .filter(([, text]) => text !== '')
  }
  try {
    for await (const chunk of chunks) {
      yield split(chunk)
      if (rest.length > LINE_LENGTH_MAX)
        throw new LineError(
          number + 1,
          new Error(`it exceeds ${LINE_LENGTH_MAX} characters: put each row on its own line`),
        )
    }
  } catch (error) {
    throw error instanceof EncodingError ? new LineError(number + 1, error) : error
  }
  yield split('\n')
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
