/** Lists and compares maps in their snapshot format, one chunk at a time and without their code. */
import { textOf } from '../../define/encoding.js'
import { HEADER } from '../../define/maps.js'

/** `text` is the encoded value (docs/internals/machine-format.md). */
export type MapEntry = readonly [map: string, key: string, text: string]

/** An entry of two states. A text is undefined if that state lacks the key. */
export interface EntryPair {
  readonly map: string
  readonly key: string
  readonly first: string | undefined
  readonly second: string | undefined
}

/** Whether a defined state machine wrote these chunks, in the format of this release. */
export function areMaps([first]: readonly Uint8Array[]): boolean {
  return first !== undefined && textOf(first) === HEADER
}

export function* entriesIn(chunks: Iterable<Uint8Array>): Generator<MapEntry, undefined> {
  for (const chunk of chunks) {
    const [map = '', ...lines] = textOf(chunk).split('\n')
    for (let at = 0; at < lines.length; at += 2)
      yield [map, JSON.parse(lines[at] ?? ''), lines[at + 1] ?? '']
  }
}

/** Merges two states that are ordered by map and key. */
export function* paired(
  first: Iterator<MapEntry, undefined>,
  second: Iterator<MapEntry, undefined>,
): Generator<EntryPair, undefined> {
  for (let [a, b] = [first.next().value, second.next().value]; ;) {
    const [inFirst, inSecond] = [precedes(b, a) ? undefined : a, precedes(a, b) ? undefined : b]
    const entry = inFirst ?? inSecond
    if (entry === undefined) return
    yield { map: entry[0], key: entry[1], first: inFirst?.[2], second: inSecond?.[2] }
    if (inFirst !== undefined) a = first.next().value
    if (inSecond !== undefined) b = second.next().value
  }
}

function precedes(a: MapEntry | undefined, b: MapEntry | undefined): boolean {
  if (a === undefined || b === undefined) return a !== undefined
  return a[0] === b[0] ? a[1] < b[1] : a[0] < b[0]
}
