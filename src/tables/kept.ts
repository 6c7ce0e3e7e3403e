/** What `update` keeps of a stored row although its schema drops or replaces it. */
import { type Place, TablesError } from './errors.js'
import { copyOf, fieldOf, isPlainObject, serialize } from './json.js'
import { cloneOf, differingFields, type Fields, isEqual, type Reading } from './reading.js'
import type { Storable } from './values.js'

/** Each trial runs the schema. More edits than this are tried together if they have the same name. */
const TRIALS_MAX = 100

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
  /** The old row has the named fields already, as the schema rejects it without them. */
  readonly isMended: boolean
}

/**
 * A newer release may have stored a field that this schema drops, or a value that it replaces, as `catch`
 * does. Each goes back into the row unless the row would then read otherwise. A dropped field from which
 * the schema has read something is renamed, and does not go back.
 */
export function withKept(row: Storable, old: Reading, update: Update, place: Place): Storable {
  const { fields, indexed, isMended } = update
  const differing = differingFields(old.input, old.output ?? {})
  if (differing.length === 0) return row
  const input = copyOf(row)
  if (!isPlainObject(input)) return row
  const next = old.of(input)
  const isRewrite = Object.keys(fields).length === 0
  const isUntouched = (name: string) =>
    !isRewrite && !Object.hasOwn(fields, name) && !indexed.includes(name)

  const whole = differing
    .filter((name) => Object.hasOwn(old.input, name) && old.field(name) !== undefined)
    .filter((name) => isUntouched(name) && isEqual(old.field(name), next.field(name)))
    .map((name) => ({ path: [name], value: old.input[name] }))
  const base = edited(input, harmless(whole, input, next, place))

  const versions = {
    stored: old.input,
    read: { ...old.output },
    row: base,
    next: { ...next.output },
  }
  const parts = [...differencesOf(versions, [], [])].filter(({ path, isDropped }) => {
    const name = String(path[0])
    if (isRemovedBy(fields, path) || (isMended && Object.hasOwn(fields, name))) return false
    return isDropped || (path.length > 1 && isUntouched(name))
  })
  const removals = parts
    .filter(({ isDropped }) => isDropped)
    .map((part) => ({ part, path: part.storedAt, value: undefined }))
  const unknown = harmless(removals, old.input, old, place).map(({ part }) => part)
  const edits = [...unknown, ...parts.filter(({ isDropped }) => !isDropped)]
  const result = serialize(edited(base, harmless(edits, base, next, place)), true, place)
  if (result instanceof TablesError) throw result
  return { ...row, ...result }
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

/** Returns the edits with which the row still reads as wanted. */
function harmless<E extends Edit>(edits: E[], row: Fields, wanted: Reading, place: Place): E[] {
  if (edits.length === 0 || wanted.isSameWith(edited(row, edits))) return edits
  const groups = new Map<unknown, E[]>()
  for (const edit of edits) {
    const name =
      edits.length > TRIALS_MAX ? edit.path.findLast((step) => typeof step === 'string') : edit
    if (groups.get(name)?.push(edit) === undefined) groups.set(name, [edit])
  }
  if (groups.size > TRIALS_MAX) {
    const message = `the schema changes over ${TRIALS_MAX} fields of the stored row: replace it with \`set\``
    throw new TablesError('TooLarge', message, place)
  }
  let passed: E[] = []
  for (const group of groups.values()) {
    const tried = [...passed, ...group]
    if (wanted.isSameWith(edited(row, tried))) passed = tried
  }
  return passed
}

function edited(row: Fields, edits: readonly Edit[]): Fields {
  if (edits.length === 0) return row
  const result = cloneOf(row)
  for (const { path, value } of edits) {
    const holder = path.slice(0, -1).reduce((part, step) => Object(fieldOf(part, step)), result)
    const name = String(path.at(-1))
    if (value === undefined) Reflect.deleteProperty(holder, name)
    // An assignment to `__proto__` would not make a field.
    else Reflect.defineProperty(holder, name, { value, enumerable: true, configurable: true })
  }
  return result
}
