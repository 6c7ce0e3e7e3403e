/**
 * Splits a stream with a JSON array or JSON lines into objects, and buffers only one at a time. It
 * leaves the parsing to `parseJson`. The package stream-json does not fit: its errors name no line,
 * its objects hide rounded integers and repeated fields, and it takes twice as long.
 */
import { LineError, type Position } from '../../tables/tools/import.js'
import { usageError } from '../errors.js'
import { EncodingError, LINE_LENGTH_MAX } from './input.js'

const [LF, CR, QUOTE, BACKSLASH, OPEN, CLOSE] = Buffer.from('\n\r"\\{}')
const BLANKS = new Set(Array.from(' \t\r\n\ufeff', (blank) => blank.charCodeAt(0)))

type State = 'empty' | 'outside' | 'begun' | 'afterObject' | 'afterComma'

/** The state transitions between objects, by character. `{` stands for a whole object. */
const NEXT: Record<State, Readonly<Record<string, State>>> = {
  empty: { '{': 'outside', '[': 'begun' },
  outside: { '{': 'outside', '[': 'begun' },
  begun: { '{': 'afterObject', ']': 'outside' },
  afterObject: { ',': 'afterComma', ']': 'outside' },
  afterComma: { '{': 'afterObject' },
}

/** Yields, for each chunk, a lazy iterator over the objects in it. Throws LineError, CliError. */
export async function* objectsOf(
  chunks: AsyncIterable<string>,
): AsyncGenerator<Iterable<[Position, string]>, void> {
  const splitter = new Splitter()
  try {
    for await (const chunk of chunks) yield splitter.split(chunk)
  } catch (error) {
    if (!(error instanceof EncodingError)) throw error
    const advice = error.isTruncated ? '' : ', and select a BLOB with hex()'
    throw new LineError(splitter.line, new Error(error.message + advice))
  }
  splitter.end()
}

class Splitter {
  line = 1
  #state: State = 'empty'
  #lastCode = 0
  /** The position of the current object, or of the last one. */
  #position = { line: 1, object: 0 }
  /** The part of the current object that earlier chunks contained. */
  #begun = ''
  #depth = 0
  #isInString = false
  #isEscaped = false;

  *split(chunk: string): Generator<[Position, string], void> {
    let start = 0
    for (let at = 0; at < chunk.length; at++) {
      const code = chunk.charCodeAt(at)
      if (code === CR || (code === LF && this.#lastCode !== CR)) this.line++
      this.#lastCode = code
      if (this.#depth === 0) {
        start = at
        if (!BLANKS.has(code)) this.#between(code)
      } else if (this.#closes(code)) yield [this.#position, this.#text(chunk.slice(start, at + 1))]
    }
    if (this.#depth === 0) return
    this.#begun += chunk.slice(start)
    if (this.#begun.length > LINE_LENGTH_MAX)
      throw this.#error(
        `it exceeds ${LINE_LENGTH_MAX} characters, or has no closing }: each object must be one row`,
      )
  }

  end(): void {
    if (this.#state === 'empty') throw usageError('it is empty')
    if (this.#depth > 0) throw this.#error('it has no closing }, or the file is truncated')
    if (this.#state !== 'outside')
      throw this.#error('the array has no closing ]: the file is truncated', this.line)
  }

  #between(code: number): void {
    const [allowed, found] = [NEXT[this.#state], String.fromCharCode(code)]
    const next = allowed[found]
    if (found === ']' && this.#state === 'afterComma')
      throw this.#error('JSON does not allow a comma before ]', this.line)
    if (next === undefined) {
      const advice =
        code === BACKSLASH
          ? "Postgres's COPY escapes JSON, so run the SELECT with psql -At"
          : 'the input must be JSON without comments: an array of objects, or one on each line'
      const expected = Object.keys(allowed).join(' or ')
      throw this.#error(
        `expected ${expected} and found ${JSON.stringify(found)}: ${advice}`,
        this.line,
      )
    }
    this.#state = next
    if (code !== OPEN) return
    this.#depth = 1
    this.#position = { line: this.line, object: this.#position.object + 1 }
  }

  /** Scans the next character of an object, and returns true if it is the closing brace. */
  #closes(code: number): boolean {
    if (this.#isEscaped) this.#isEscaped = false
    else if (code === QUOTE) this.#isInString = !this.#isInString
    else if (!this.#isInString) this.#depth += Number(code === OPEN) - Number(code === CLOSE)
    else if (code === BACKSLASH) this.#isEscaped = true
    else if (code === LF || code === CR)
      throw this.#error('a string has no closing quote on this line')
    return this.#depth === 0
  }

  #text(last: string): string {
    const text = this.#begun + last
    this.#begun = ''
    return text
  }

  #error(message: string, position: Position = this.#position): LineError {
    return new LineError(position, new Error(message))
  }
}
