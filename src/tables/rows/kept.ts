/** What `update` keeps of a stored row although its schema drops or replaces it. */
import { type Place, TablesError } from '../api/errors.js'
import { isAlike, isEqual } from '../format/equality.js'
import { cloneOf, copyOf, fieldOf, isPlainObject, serialize } from '../format/json.js'
import type { Storable } from '../format/values.js'
import { differingFields, type Fields, neighboursOf, type Reading, TRIES_MAX } from './reading.js'

/** Each group of edits runs the schema. */
const GROUPS_MAX = 100

type Path = readonly (string | number)[]

/** Undefined deletes. */
interface Edit {
  readonly path: Path
  readonly value: unknown
}

/** A stored value that the schema does not return as it is. `path` is its place in the new row. */
interface Difference extends Edit {
  readonly storedAt: Path
  readonly isDropped: boolean
}

interface Update {
  readonly fields: Fields
  readonly indexed: readonly string[]
  /** The row in the store. The old row may have some of the named fields already. */
  readonly found: Reading
}

/**
 * A newer release may have stored a field that this schema drops, or a value that it replaces, as `catch`
 * does. Each goes back into the row unless the row would then read otherwise. A dropped field whose
 * value the schema carries into another is renamed, and does not go back.
 */
export function withKept(row: Storable, old: Reading, update: Update, place: Place): Storable {
  if (old.isUnchanged) return row
  const { fields, indexed, found } = update
  const isMended = found.output === undefined
  const differing = differingFields(old.input, old.output ?? {})
  if (differing.length === 0) return row
  const input = copyOf(row)
  if (!isPlainObject(input)) return row
  const wanted = old.of(input)
  const isRewrite = Object.keys(fields).length === 0
  const before = isMended ? old : found
  const isUntouched = (name: string) =>
    !isRewrite &&
    !Object.hasOwn(fields, name) &&
    !indexed.includes(name) &&
    isEqual(before.field(name), wanted.field(name))

  const whole = differing
    .filter((name) => Object.hasOwn(old.input, name) && old.field(name) !== undefined)
    .filter(isUntouched)
    .map((name) => ({ path: [name], value: old.input[name] }))
  // A fallback from the clock or from chance is drawn again at each read, as it was before.
  const isFallback = (name: string, tried: Fields) =>
    isUntouched(name) &&
    !isAlike(old.input[name], old.field(name)) &&
    !old.changesWith(tried)?.includes(name)
  const isAsBefore = (tried: Fields) =>
    wanted.changesWith(tried)?.every((name) => isFallback(name, tried)) === true
  const base = edited(input, passing(whole, input, isAsBefore, place))
  const next = base === input ? wanted : old.of(base)

  const versions = {
    stored: old.input,
    read: { ...old.output },
    row: base,
    next: { ...next.output },
  }
  // The schema returns the field as undefined, so it knows it. A value that it only hides is not given up.
  const isCleared = ({ storedAt, value }: Difference) => {
    const name = String(storedAt.at(-1))
    const isIndexed = storedAt.length === 1 && indexed.includes(name)
    const isDue = isIndexed || (isRewrite && (value === null || value === ''))
    return isDue && Object.hasOwn(holderOf(versions.read, storedAt), name)
  }
  const parts = [...differencesOf(versions, [], [])].filter((part) => {
    const { path, isDropped } = part
    const name = String(path[0])
    if (isRemovedBy(fields, path) || (isMended && Object.hasOwn(fields, name))) return false
    return isDropped ? !isCleared(part) : path.length > 1 && isUntouched(name)
  })
  const dropped = parts.filter(({ isDropped }) => isDropped)
  const renamed = renamedOf(dropped, old, place)
  const edits = [
    ...dropped.filter((part) => !renamed.has(part)),
    ...parts.filter(({ isDropped }) => !isDropped),
  ]
  const kept = passing(edits, base, (tried) => next.isSameWith(tried), place)
  const result = serialize(edited(base, kept), true, place)
  if (result instanceof TablesError) throw result
  return { ...row, ...result }
}

function renamedOf(dropped: readonly Difference[], old: Reading, place: Place): Set<Difference> {
  const removals = dropped.map((part) => ({ part, path: part.storedAt, value: undefined }))
  const unread = new Set(passing(removals, old.input, (tried) => old.isSameWith(tried), place))
  const read = removals.filter((one) => !unread.has(one)).map(({ part }) => part)
  const isCarried = ({ path, value }: Edit): boolean => {
    const rowWith = (other: unknown) => edited(old.input, [{ path, value: other }])
    const [a, b] = neighboursOf(value).map(rowWith)
    return a && b ? !old.of(a).isSameWith(b) : !old.isSameWith(rowWith(undefined))
  }
  const isRenamed = ([part]: readonly Difference[]) =>
    part !== undefined && leavesOf(part.value, part.storedAt).slice(0, TRIES_MAX).every(isCarried)
  const atDefault = convertedOf(
    [...unread].map(({ part }) => part),
    old,
    place,
  )
  return new Set([...groupsOf(read, place).filter(isRenamed).flat(), ...atDefault])
}

/** Of the fields without which the row reads the same, those that the schema converts into a default. */
function convertedOf(unread: readonly Difference[], old: Reading, place: Place): Difference[] {
  const variants = unread.flatMap((part) => {
    const others = typeof part.value === 'boolean' ? [!part.value] : neighboursOf(part.value)
    return others.length === 0 ? [] : [{ part, others, path: part.storedAt, value: others[0] }]
  })
  const ignored = new Set(passing(variants, old.input, (tried) => old.isSameWith(tried), place))
  const isConverted = ([first]: typeof variants): boolean => {
    const [a, b] = first?.others.map((value) => edited(old.input, [{ ...first, value }])) ?? []
    if (first === undefined || a === undefined || !old.changesWith(a)?.length) return false
    // The schema drops only this value, and not the field.
    const holder = holderOf({ ...old.of(a).output }, first.path)
    if (fieldOf(holder, String(first.path.at(-1))) !== undefined) return false
    return b === undefined || (!old.isSameWith(b) && !old.of(a).isSameWith(b))
  }
  const read = variants.filter((one) => !ignored.has(one))
  return groupsOf(read, place)
    .filter(isConverted)
    .flatMap((group) => group.map(({ part }) => part))
}

function leavesOf(value: unknown, path: Path): Edit[] {
  if (!isPlainObject(value) && !Array.isArray(value)) return [{ path, value }]
  return Object.entries(value).flatMap(([name, part]) => leavesOf(part, [...path, name]))
}

/** One part of the old row as it is stored and read, and of the new one as it is written and read. */
type Versions = Readonly<Record<'stored' | 'read' | 'row' | 'next', unknown>>

function* differencesOf(versions: Versions, storedAt: Path, path: Path): Generator<Difference> {
  const { stored, read, row, next } = versions
  const within = (from: Path[0], to: Path[0]) => {
    const before = { stored: fieldOf(Object(stored), from), read: fieldOf(Object(read), from) }
    const after = { row: fieldOf(Object(row), to), next: fieldOf(Object(next), to) }
    return differencesOf({ ...before, ...after }, [...storedAt, from], [...path, to])
  }
  if (isEqual(stored, read) || isEqual(stored, row)) return
  if (isPlainObject(stored) && isPlainObject(read) && isPlainObject(row)) {
    for (const name of Object.keys(stored)) yield* within(name, name)
  } else if (
    Array.isArray(stored) &&
    Array.isArray(read) &&
    Array.isArray(row) &&
    stored.length === read.length
  ) {
    if (Array.isArray(next) && next.length === row.length)
      for (const [from, to] of movesOf(read, next)) yield* within(from, to)
  } else if (read === undefined ? row === undefined : isEqual(read, next))
    yield { path, value: stored, storedAt, isDropped: read === undefined }
}

/** An element is recognised by its value, wherever it has moved. */
function* movesOf(
  before: readonly unknown[],
  after: readonly unknown[],
): Generator<[number, number]> {
  const textOf = (element: unknown) =>
    JSON.stringify(element, (_, value) => (typeof value === 'bigint' ? `${value}n` : value))
  const places = new Map<string, number[]>()
  for (let at = before.length - 1; at >= 0; at--) {
    const text = textOf(before[at])
    if (places.get(text)?.push(at) === undefined) places.set(text, [at])
  }
  for (const [to, element] of after.entries()) {
    const from = places.get(textOf(element))?.pop()
    if (from !== undefined) yield [from, to]
  }
}

function isRemovedBy(fields: unknown, [step, ...rest]: Path): boolean {
  if (step === undefined || !Object.hasOwn(Object(fields), step)) return false
  const value = fieldOf(Object(fields), step)
  return value === undefined || isRemovedBy(value, rest)
}

/** Returns the edits with which the row passes the test. */
function passing<E extends Edit>(
  edits: E[],
  row: Fields,
  test: (row: Fields) => boolean,
  place: Place,
): E[] {
  if (edits.length === 0 || test(edited(row, edits))) return edits
  let passed: E[] = []
  for (const group of groupsOf(edits, place)) {
    const tried = [...passed, ...group]
    if (test(edited(row, tried))) passed = tried
  }
  return passed
}

/** Few edits are tried one by one. Of many, those of one name go together, as in the elements of an array. */
function groupsOf<E extends Edit>(edits: readonly E[], place: Place): E[][] {
  if (edits.length <= TRIES_MAX) return edits.map((edit) => [edit])
  const groups = new Map<unknown, E[]>()
  for (const edit of edits) {
    const name = `${edit.path[0]} ${edit.path.findLast((step) => typeof step === 'string')}`
    if (groups.get(name)?.push(edit) === undefined) groups.set(name, [edit])
  }
  if (groups.size <= GROUPS_MAX) return [...groups.values()]
  const message = `the schema changes over ${GROUPS_MAX} fields of the stored row: replace it with \`set\``
  throw new TablesError('TooLarge', message, place)
}

const holderOf = (row: Fields, path: Path): Fields =>
  path.slice(0, -1).reduce((part, step) => Object(fieldOf(part, step)), row)

function edited(row: Fields, edits: readonly Edit[]): Fields {
  if (edits.length === 0) return row
  const result = cloneOf(row)
  for (const { path, value } of edits) {
    const holder = holderOf(result, path)
    const name = String(path.at(-1))
    if (value === undefined) Reflect.deleteProperty(holder, name)
    // An assignment to `__proto__` would not make a field.
    else Reflect.defineProperty(holder, name, { value, enumerable: true, configurable: true })
  }
  return result
}
