/**
 * Extracts the JSON objects or EDN maps from a history's text, with their line numbers. It only finds
 * where a JSON object ends, and leaves the parsing to JSON.parse. A streaming parser does not fit:
 * events need line numbers, and this folder is pure, so it imports no package.
 */

import { messageOf } from '../../base/error-code.js'
import { HistoryError } from '../history.js'
import { isRecord, type Value } from '../value.js'
import { HistorySyntaxError, type ParseResult, readEdn, skipEdn } from './edn.js'
import type { Fields } from './event.js'

export interface TextRecord {
  readonly fields: Fields
  readonly line: number
}

interface RecordFormat {
  readonly skip: (text: string, from: number) => number
  readonly read: (text: string, from: number) => ParseResult
}

const RECORD_FORMATS: { readonly [F in 'json' | 'edn']: RecordFormat } = {
  json: { skip: skipJson, read: readJson },
  edn: { skip: skipEdn, read: readEdn },
}

/**
 * Returns the objects or maps in the order of the text, including those in nested lists. Throws a
 * HistoryError that names the line.
 */
export function recordsOf(text: string, format: 'json' | 'edn'): TextRecord[] {
  const { skip, read } = RECORD_FORMATS[format]
  const records: TextRecord[] = []
  const closings: string[] = []
  let line = 1
  let lineEnd = text.indexOf('\n')
  try {
    for (let at = skip(text, 0); at < text.length; at = skip(text, at)) {
      for (; lineEnd >= 0 && lineEnd < at; lineEnd = text.indexOf('\n', lineEnd + 1)) line++
      const char = text[at]
      if (char === '[' || char === '(') {
        closings.push(char === '[' ? ']' : ')')
        at++
      } else if (char !== undefined && char === closings.at(-1)) {
        closings.pop()
        at++
      } else {
        const { value, end } = read(text, at)
        if (!isRecord(value)) throw new HistorySyntaxError('expected an EDN map', at)
        records.push({ fields: value, line })
        at = end
      }
    }
    if (closings.length > 0)
      throw new HistorySyntaxError(`expected ${closings.at(-1)} at the end`, text.length)
  } catch (error) {
    if (error instanceof HistorySyntaxError)
      throw new HistoryError(error.message, lineAt(text, error.at))
    throw error
  }
  return records
}

export function lineAt(text: string, at: number): number {
  return text.slice(0, Math.max(at, 0)).split('\n').length
}

/** Objects may be separated by white space or commas. */
const SPACE = /[\s,]*/y
const PLAIN = /[^"{}]+/y
const STRING = /"(?:[^"\\]|\\.)*"/sy

function skipJson(text: string, from: number): number {
  SPACE.lastIndex = from
  SPACE.test(text)
  return SPACE.lastIndex
}

/** Reads the object that starts at `from`. Throws a SyntaxFault. */
function readJson(text: string, from: number): ParseResult {
  if (text[from] !== '{') throw new HistorySyntaxError('expected a JSON object', from)
  const end = endOfObject(text, from)
  try {
    return { value: JSON.parse(text.slice(from, end)) as Value, end }
  } catch (error) {
    throw new HistorySyntaxError(`expected a JSON object: ${messageOf(error)}`, from)
  }
}

/**
 * Returns the end of the object, or the end of the text if the object is incomplete; JSON.parse
 * then reports the error.
 */
function endOfObject(text: string, from: number): number {
  let depth = 0
  for (let at = from; at < text.length;) {
    const char = text[at]
    if (char === '{') depth++
    if (char === '}' && --depth === 0) return at + 1
    const skipped = char === '"' ? STRING : PLAIN
    skipped.lastIndex = at
    at = skipped.test(text) ? skipped.lastIndex : at + 1
  }
  return text.length
}
