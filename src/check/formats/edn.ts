/**
 * Reads EDN as Jepsen and Knossos write it. Keywords become strings with their colon, sets become
 * lists.
 */
import { encodeValue, type Value } from '../value.js'

const DEPTH_MAX = 64
/** Commas are white space in EDN. A comment extends to the end of its line. */
const SPACE = /(?:[\s,]+|;[^\n]*)*/y
const ATOM = /\\.[^\s,()[\]{}";]*|[^\s,()[\]{}";]+/y
const NUMBER = /^[+-]?\d+(\.\d*)?([eE][+-]?\d+)?[NM]?$/

/** A syntax error and its offset. The caller determines the line. */
export class HistorySyntaxError extends Error {
  readonly at: number

  constructor(message: string, at: number) {
    super(message)
    this.at = at
  }
}

export interface ParseResult<V = Value> {
  readonly value: V
  /** Offset of the end of the value. */
  readonly end: number
}

/** Returns the start of the next value, after white space, comments and forms discarded by `#_`. */
export function skipEdn(text: string, from: number): number {
  SPACE.lastIndex = from
  SPACE.test(text)
  const at = SPACE.lastIndex
  return text.startsWith('#_', at) ? skipEdn(text, readEdn(text, at + 2).end) : at
}

/** Reads one value. Throws a SyntaxFault. */
export function readEdn(text: string, from: number, depth = 0): ParseResult {
  if (depth > DEPTH_MAX) throw wrong(text, from, 'a value nested less deeply')
  const at = skipEdn(text, from)
  switch (text[at]) {
    case undefined:
      throw wrong(text, at, 'a value')
    case '[':
      return readItems(text, at + 1, ']', depth)
    case '(':
      return readItems(text, at + 1, ')', depth)
    case '{':
      return readMap(text, at + 1, depth)
    case '"':
      return readString(text, at)
    case '#':
      return readDispatch(text, at, depth)
    default:
      return readAtom(text, at)
  }
}

export function readAllEdn(text: string): Value[] {
  const values: Value[] = []
  for (let at = skipEdn(text, 0); at < text.length;) {
    const { value, end } = readEdn(text, at)
    values.push(value)
    at = skipEdn(text, end)
  }
  return values
}

function readItems(text: string, from: number, close: string, depth: number): ParseResult<Value[]> {
  const value: Value[] = []
  for (let at = skipEdn(text, from); ;) {
    if (text[at] === close) return { value, end: at + 1 }
    const item = readEdn(text, at, depth + 1)
    value.push(item.value)
    at = skipEdn(text, item.end)
  }
}

function readMap(text: string, from: number, depth: number): ParseResult {
  const { value: flat, end } = readItems(text, from, '}', depth)
  if (flat.length % 2 !== 0) throw wrong(text, from, 'a value for each key of the map')
  const fields: [string, Value][] = []
  for (let i = 0; i < flat.length; i += 2) {
    const key = flat[i] ?? null
    const name = typeof key === 'string' ? key.replace(/^:/, '') : encodeValue(key)
    fields.push([name, flat[i + 1] ?? null])
  }
  return { value: Object.fromEntries(fields), end }
}

function readString(text: string, at: number): ParseResult<string> {
  let end = at + 1
  while (end < text.length && text[end] !== '"') end += text[end] === '\\' ? 2 : 1
  if (text[end] !== '"') throw wrong(text, at, 'the end of a string')
  // Strings may contain line breaks and tabs, which JSON does not allow.
  const json = text
    .slice(at, end + 1)
    .replace(/[\n\r\t]/g, (char) => JSON.stringify(char).slice(1, -1))
  try {
    return { value: String(JSON.parse(json)), end: end + 1 }
  } catch {
    throw wrong(text, at, 'a string')
  }
}

/** Reads `#{...}` as a set, `##Inf` as a number, and `#some.Tag value` as the value. */
function readDispatch(text: string, at: number, depth: number): ParseResult {
  if (text[at + 1] === '{') return readItems(text, at + 2, '}', depth)
  const { value, end } = readAtom(text, at)
  return text[at + 1] === '#' ? { value, end } : readEdn(text, end, depth + 1)
}

function readAtom(text: string, at: number): ParseResult {
  ATOM.lastIndex = at
  const word = ATOM.exec(text)?.[0]
  if (word === undefined) throw wrong(text, at, 'a value')
  const end = at + word.length
  if (word === 'nil') return { value: null, end }
  if (word === 'true' || word === 'false') return { value: word === 'true', end }
  if (NUMBER.test(word)) return { value: Number(word.replace(/[NM]$/, '')), end }
  return { value: word, end }
}

function wrong(text: string, at: number, expected: string): HistorySyntaxError {
  const column = at - text.lastIndexOf('\n', at - 1)
  const found = text.slice(at, at + 20)
  return new HistorySyntaxError(
    `expected ${expected} at column ${column}, found ${found === '' ? 'the end' : JSON.stringify(found)}`,
    at,
  )
}
