/**
 * Encodes the values of a register as strings, and the strings as small integers. All values that
 * no response contains share the state UNSEEN, because they cannot be distinguished. With appends,
 * a state is a prefix of observed values, stored as a range in their sorted list and a length.
 */
import { encodeValue, isList, type Value } from '../value.js'

export const UNOBSERVED_STATE = 0

/** The type of value that appends build, or `none` if the history has no appends. */
export type AppendType = 'none' | 'text' | 'list'

/** Encodes an absent value. With appends, it also stands for the empty string or list. */
export const NIL_TEXT = 'null'

export function encodeCellValue(value: Value, growth: AppendType): string {
  if (growth === 'text' && typeof value === 'string') return value === '' ? NIL_TEXT : `"${value}`
  if (growth === 'list' && isList(value)) {
    if (value.length === 0) return NIL_TEXT
    return `[${value.map(encodeValue).join(',')},`
  }
  return encodeValue(value)
}

/** Returns the text that an append adds, or null if the value cannot be appended. */
export function encodeAppendedValue(value: Value, growth: AppendType): string | null {
  if (growth === 'list') return `${encodeValue(value)},`
  return typeof value === 'string' ? value : null
}

/** A state: the prefix of `length` characters that the observed values in [low, high) share. */
interface Place {
  readonly low: number
  readonly high: number
  readonly length: number
  readonly text: string | null
}

export class CellStates {
  readonly #growth: AppendType
  /** The observed values, sorted. With appends, it omits those that are a prefix of another. */
  readonly #shown: readonly string[]
  readonly #isShown: ReadonlySet<string>
  readonly #places: Place[] = [{ low: 0, high: 0, length: 0, text: '(a value that nobody reads)' }]
  readonly #ids = new Map<string, number>()

  constructor(shown: ReadonlySet<string>, growth: AppendType) {
    this.#growth = growth
    this.#isShown = shown
    const sorted = growth === 'none' ? [] : [...shown].sort()
    this.#shown = sorted.filter((text, i) => sorted[i + 1]?.startsWith(text) !== true)
  }

  /** Returns a value's state id, or UNSEEN if no observed value equals it or starts with it. */
  idOf(text: string): number {
    if (this.#growth !== 'none' && text.startsWith(this.opening))
      return this.#grow({ low: 0, high: this.#shown.length, length: 0, text: null }, text)
    const known = this.#ids.get(text)
    if (known !== undefined) return known
    const matters = this.#isShown.has(text) || (this.#growth !== 'none' && text === NIL_TEXT)
    const id = matters
      ? this.#places.push({ low: -1, high: -1, length: -1, text }) - 1
      : UNOBSERVED_STATE
    this.#ids.set(text, id)
    return id
  }

  /** Returns the state after an append, or null if nothing can be appended to this state. */
  grown(state: number, piece: string): number | null {
    const from = this.#at(state)
    if (state === UNOBSERVED_STATE) return UNOBSERVED_STATE
    // The empty text is the same as no value.
    if (from.text === NIL_TEXT) return piece === '' ? state : this.idOf(this.opening + piece)
    return from.length < 0 ? null : this.#grow(from, piece)
  }

  text(id: number): string {
    const { low, length, text } = this.#at(id)
    return text ?? (this.#shown[low] as string).slice(0, length)
  }

  /** Whether appends alone can lead from one state to the other. */
  canBecome(from: number, to: number): boolean {
    if (from === to) return true
    if (from === UNOBSERVED_STATE) return false
    const a = this.#at(from)
    const b = this.#at(to)
    if (b.length < 0) return false
    if (a.length < 0) return a.text === NIL_TEXT
    return a.low <= b.low && b.low < a.high && a.length <= b.length
  }

  /** Whether appends can have produced this text or list. */
  isGrown(id: number): boolean {
    return this.#at(id).length >= 0 && this.#at(id).text === null
  }

  /** The first character of an encoded string or list. */
  get opening(): string {
    return this.#growth === 'list' ? '[' : '"'
  }

  /** Whether the state's value starts with this appended string. `ends` tests its end. */
  begins(id: number, piece: string): boolean {
    const { low, length } = this.#at(id)
    return length > piece.length && (this.#shown[low] as string).startsWith(piece, 1)
  }

  ends(id: number, piece: string): boolean {
    const { low, length } = this.#at(id)
    return length > piece.length && (this.#shown[low] as string).endsWith(piece, length)
  }

  /** Whether any observed value contains this appended string. */
  showsPiece(piece: string): boolean {
    return this.#shown.some((text) => text.includes(piece))
  }

  #grow(from: Place, piece: string): number {
    const at = from.length
    const part = (i: number) => (this.#shown[i] as string).slice(at, at + piece.length)
    const low = firstFrom(from.low, from.high, (i) => part(i) >= piece)
    if (low === from.high || part(low) !== piece) return UNOBSERVED_STATE
    const name = `${low} ${at + piece.length}`
    const known = this.#ids.get(name)
    if (known !== undefined) return known
    const high = firstFrom(low, from.high, (i) => part(i) > piece)
    const id = this.#places.push({ low, high, length: at + piece.length, text: null }) - 1
    this.#ids.set(name, id)
    return id
  }

  #at(id: number): Place {
    return this.#places[id] as Place
  }
}

/**
 * Returns the first index in [low, high) that passes, or `high`. All indices after one that passes
 * must pass too.
 */
function firstFrom(low: number, high: number, passes: (i: number) => boolean): number {
  let a = low
  let b = high
  while (a < b) {
    const middle = (a + b) >> 1
    if (passes(middle)) b = middle
    else a = middle + 1
  }
  return a
}
