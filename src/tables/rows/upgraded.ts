/** The search for an input of today's shape that reads as a stored row does (step 1 of update.ts). */
import { TablesError } from '../api/errors.js'
import { isAlike } from '../format/equality.js'
import { fieldOf, isPlainObject, serialize } from '../format/json.js'
import { differingFields, type Fields, merged, type Reading, TRIES_MAX } from './reading.js'

export function upgradedInput(old: Reading): Fields | undefined {
  const { input: stored, output: read } = old
  if (!isPlainObject(read)) return undefined
  if (old.isUnchanged) return stored
  const accepted = acceptedOutput(old, read)
  if (accepted === undefined || old.isSameWith(accepted)) return accepted
  const input = corrected(old, accepted, (row) => old.changesWith(row))
  return old.isSameWith(input) ? input : undefined
}

/** A schema may reject its own output, as when it reads a string as a number. */
function acceptedOutput(old: Reading, read: Fields): Fields | undefined {
  const stored = old.input
  const isAccepted = (row: Fields) => old.of(row).output !== undefined
  const asStored = (row: Fields, names: readonly string[]) =>
    merged(row, Object.fromEntries(names.map((name) => [name, fieldOf(stored, name)])))
  const differing = differingFields(stored, read).filter((name) => old.field(name) !== undefined)
  const unstorable = differing.filter(
    (name) => serialize(read[name], true, {}) instanceof TablesError,
  )
  const start = asStored(read, unstorable)
  const { output, rejected } = old.of(start)
  if (output !== undefined) return start
  // It needs a field that it does not return, so its input never has the shape of its output.
  if (rejected.some((name) => old.field(name) === undefined)) return undefined
  const byIssues = corrected(old, start, (row) => old.of(row).rejected)
  if (isAccepted(byIssues)) return byIssues

  // The issue of a union names no field.
  const changed = differing.filter((name) => Object.hasOwn(stored, name)).slice(0, TRIES_MAX)
  const retyped = asStored(
    start,
    changed.filter((name) => !hasTypesOf(stored[name], read[name])),
  )
  // The stored ones come last, since one of them may be the old version's number.
  const names = [...differing.filter((name) => !changed.includes(name)), ...changed].slice(
    0,
    TRIES_MAX,
  )
  const singles = names
    .flatMap((name) => [start, retyped].flatMap((row) => withSourcesOf(name, row, old)))
    .slice(0, 2 * TRIES_MAX)
  let found = [retyped, ...singles, asStored(start, changed)].find(isAccepted)
  for (const name of changed) {
    if (found === undefined || found[name] === start[name]) continue
    const nearer = { ...found, [name]: start[name] }
    if (isAccepted(nearer)) found = nearer
  }
  return found
}

/** Gives each wrong field the value from which it was read. `wrongIn` returns null if it cannot tell. */
function corrected(
  old: Reading,
  start: Fields,
  wrongIn: (row: Fields) => readonly string[] | null,
): Fields {
  let row = start
  // Stored fields go first, since the others may be derived from them.
  const rankOf = (name: string) => Number(!Object.hasOwn(old.input, name))
  const wrong = (wrongIn(start) ?? []).toSorted((a, b) => rankOf(a) - rankOf(b))
  for (const name of wrong.slice(0, TRIES_MAX)) {
    const tries = [row, ...withSourcesOf(name, row, old)]
    row = tries.find((tried) => wrongIn(tried)?.includes(name) === false) ?? row
  }
  return row
}

/** A field that is not stored comes from a default, or from one that the schema drops. */
function withSourcesOf(name: string, row: Fields, old: Reading): Fields[] {
  const others = Object.hasOwn(old.input, name) ? [] : old.dropped.slice(0, TRIES_MAX)
  return [name, ...others].map((source) => merged(row, { [name]: fieldOf(old.input, source) }))
}

function hasTypesOf(a: unknown, b: unknown): boolean {
  if (!isAlike(a, b)) return a === undefined || b === undefined || tagOf(a) === tagOf(b)
  return Object.entries(Object(a)).every(([name, one]) => hasTypesOf(one, fieldOf(Object(b), name)))
}

const tagOf = (value: unknown): string => Object.prototype.toString.call(value)
