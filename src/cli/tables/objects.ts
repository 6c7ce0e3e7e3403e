/** Splits a stream with a JSON array or JSON lines into objects, and buffers only one at a time. */
import { isUtf8 } from 'node:buffer'
import { LineError, type Position } from '../../tables/tools/import.js'
import { LINE_BYTES_MAX, NOT_UTF8 } from './input.js'

const [LF, CR, QUOTE, BACKSLASH, OPEN, CLOSE] = Buffer.from('\n\r"\\{}')
const BLANKS = new Set(Buffer.from(' \t\r\n\ufeff'))

type State = 'outside' | 'begun' | 'afterObject' | 'afterComma'

/** The state transitions between objects, by character. `{` stands for a whole object. */
const NEXT: Record<State, Readonly<Record<string, State>>> = {
  outside: { '{': 'outside', '[': 'begun' },
  begun: { '{': 'afterObject', ']': 'outside' },
  afterObject: { ',': 'afterComma', ']': 'outside' },
  afterComma: { '{': 'afterObject' },
}

/** Yields, for each UTF-8 chunk, a lazy iterator over the objects in it. Throws LineError. */
export async function* objectsOf(
  utf8: AsyncIterable<Buffer>,
): AsyncGenerator<Iterable<[Position, string]>, void> {
  const splitter = new Splitter()
  for await (const piece of utf8) yield splitter.split(piece)
  splitter.end()
}

class Splitter {
  #state: State = 'outside'
  #line = 1
  #lastByte = 0
  /** The position of the current object, or of the last one. */
  #position = { line: 1, object: 0 }
  readonly #parts: Buffer[] = []
  #partBytes = 0
  #depth = 0
  #isInString = false
  #isEscaped = false;

  *split(piece: Buffer): Generator<[Position, string], void> {
    let start = 0
    for (let at = 0; at < piece.length; at++) {
      const byte = piece[at] ?? 0
      if (byte === CR || (byte === LF && this.#lastByte !== CR)) this.#line++
      this.#lastByte = byte
      if (this.#depth === 0) {
        start = at
        if (!BLANKS.has(byte)) this.#between(byte)
      } else if (this.#closes(byte))
        yield [this.#position, this.#text(piece.subarray(start, at + 1))]
    }
    if (this.#depth === 0) return
    this.#parts.push(piece.subarray(start))
    this.#partBytes += piece.length - start
    if (this.#partBytes > LINE_BYTES_MAX)
      throw this.#error(
        `it exceeds ${LINE_BYTES_MAX} bytes, or has no closing }: each object must be one row`,
      )
  }

  end(): void {
    if (this.#depth > 0) throw this.#error('it has no closing }, or the file is truncated')
    if (this.#state !== 'outside')
      throw this.#error('the array has no closing ]: the file is truncated', this.#line)
  }

  #between(byte: number): void {
    const [allowed, found] = [NEXT[this.#state], String.fromCharCode(byte)]
    const next = allowed[found]
    if (found === ']' && this.#state === 'afterComma')
      throw this.#error('JSON does not allow a comma before ]', this.#line)
    if (next === undefined) {
      const advice =
        byte === BACKSLASH
          ? "Postgres's COPY escapes JSON, so run the SELECT with psql -At"
          : 'the input must be JSON without comments: an array of objects, or one on each line'
      const expected = Object.keys(allowed).join(' or ')
      throw this.#error(
        `expected ${expected} and found ${JSON.stringify(found)}: ${advice}`,
        this.#line,
      )
    }
    this.#state = next
    if (byte !== OPEN) return
    this.#depth = 1
    this.#position = { line: this.#line, object: this.#position.object + 1 }
  }

  /** Scans the next byte of an object, and returns true if it is the closing brace. */
  #closes(byte: number): boolean {
    if (this.#isEscaped) this.#isEscaped = false
    else if (byte === QUOTE) this.#isInString = !this.#isInString
    else if (!this.#isInString) this.#depth += Number(byte === OPEN) - Number(byte === CLOSE)
    else if (byte === BACKSLASH) this.#isEscaped = true
    else if (byte === LF || byte === CR)
      throw this.#error('a string has no closing quote on this line')
    return this.#depth === 0
  }

  #text(last: Buffer): string {
    const bytes = this.#parts.length === 0 ? last : Buffer.concat([...this.#parts.splice(0), last])
    this.#partBytes = 0
    if (!isUtf8(bytes)) throw this.#error(`${NOT_UTF8}, and select a BLOB with hex()`)
    return bytes.toString()
  }

  #error(message: string, position: Position = this.#position): LineError {
    return new LineError(position, new Error(message))
  }
}
