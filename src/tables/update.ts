/**
 * The row that `update` stores.
 *
 * A program names fields of the row as it reads it, but the store may have an older or a newer shape.
 * A Standard Schema does not describe itself, so all that is known of it comes from running it:
 *
 * 1. Find an input of today's shape that reads as the stored row does. Usually that is the row as it is
 *    read. A field that the schema would transform a second time keeps its stored value.
 * 2. Merge the named fields into that input, and treat the result as `set` does.
 * 3. Put back what the schema has dropped or replaced, wherever the row still reads the same (kept.ts).
 *
 * Where step 1 finds nothing, the fields are merged into the stored row, and refused if that loses one.
 */
import type { Schema } from './api.js'
import { type Place, TablesError } from './errors.js'
import { copyOf, fieldOf, isPlainObject, serialize } from './json.js'
import { withKept } from './kept.js'
import { differingFields, type Fields, isAlike, isEqual, merged, Reading } from './reading.js'
import { decode, type Storable, storableOf } from './values.js'

/** The search for an input tries so many fields one by one, since each runs the schema. */
const TRIED_FIELDS_MAX = 32
/** A schema that looks at a field rejects this value, or reads the row otherwise. */
const PROBE = Symbol('probe')

export function updated(
  text: string,
  fields: unknown,
  table: { readonly schema: Schema<unknown> | undefined; readonly indexed: readonly string[] },
  place: Place,
): Storable {
  const { schema, indexed } = table
  const stored = decode(text, 'row', undefined, place)
  if (!isPlainObject(stored) || !isPlainObject(fields))
    throw new TablesError(
      'Invalid',
      '`update` needs a row and fields that are plain objects',
      place,
    )
  if (schema === undefined) return storableOf({ ...stored, ...fields }, schema, true, place)
  const found = new Reading(stored, schema)
  // The fields may mend a row that the schema rejects.
  const mended = found.output === undefined ? found.of(merged(stored, fields)) : found
  if (mended.output === undefined) return storableOf(mended.input, schema, true, place)

  const { old, rest } = withInputFields(mended, fields)
  const upgraded = upgradedInput(old)
  const input = merged(upgraded ?? old.input, rest)
  const row = storableOf(input, schema, true, place)
  if (upgraded === undefined) refuseIgnored(old, rest, place)
  else if (row.isInput || !isEqual(copyOf(row), input)) refuseOverridden(old, upgraded, rest, place)
  return withKept(row, old, { fields, indexed, isMended: mended !== found }, place)
}

/** Applies the fields that only the stored shape has, such as the old name of a renamed one. */
function withInputFields(stored: Reading, fields: Fields): { old: Reading; rest: Fields } {
  if (isEqual(stored.input, stored.output)) return { old: stored, rest: fields }
  let old = stored
  const rest = { ...fields }
  const unread = Object.keys(fields).filter((name) => stored.field(name) === undefined)
  for (const name of unread.slice(0, TRIED_FIELDS_MAX)) {
    if (fields[name] === undefined) continue
    const next = old.of({ ...old.input, [name]: fields[name] })
    if (next.output === undefined || next.field(name) !== undefined || ignores(next, name)) continue
    old = next
    delete rest[name]
  }
  return { old, rest }
}

/** Returns an input of the output's shape that reads as the stored row does. */
function upgradedInput(old: Reading): Fields | undefined {
  const { input: stored, output: read } = old
  if (!isPlainObject(read)) return undefined
  if (isEqual(stored, read)) return stored
  const accepted = acceptedOutput(old, read)
  if (accepted === undefined) return undefined
  const wrong = old.changesWith(accepted) ?? []
  if (wrong.length === 0) return accepted
  const isStored = (name: string) => Object.hasOwn(stored, name)
  let input = withFieldsOf(stored, wrong.filter(isStored), accepted)
  // A field that is not stored comes from a default, or from one that the schema drops.
  const dropped = Object.keys(stored).filter((name) => old.field(name) === undefined)
  for (const name of wrong.filter((one) => !isStored(one)).slice(0, TRIED_FIELDS_MAX)) {
    const values = [
      input[name],
      undefined,
      ...dropped.slice(0, TRIED_FIELDS_MAX).map((one) => stored[one]),
    ]
    const tries = values.map((value) => merged(input, { [name]: value }))
    input = tries.find((tried) => old.changesWith(tried)?.includes(name) === false) ?? input
  }
  return old.isSameWith(input) ? input : undefined
}

/** A schema may reject its own output, as when it reads a string as a number. Such fields stay as stored. */
function acceptedOutput(old: Reading, read: Fields): Fields | undefined {
  const stored = old.input
  const differing = differingFields(stored, read).filter((name) => old.field(name) !== undefined)
  const unstorable = differing.filter(
    (name) => serialize(read[name], true, {}) instanceof TablesError,
  )
  const rowWith = (names: readonly string[]) =>
    withFieldsOf(stored, [...unstorable, ...names], read)
  const isAccepted = (names: readonly string[]) => old.of(rowWith(names)).output !== undefined
  const changed = differing.filter((name) => Object.hasOwn(stored, name)).slice(0, TRIED_FIELDS_MAX)
  const retyped = changed.filter((name) => !hasTypesOf(stored[name], read[name]))
  const enough = [[], retyped, ...changed.map((name) => [name]), changed].find(isAccepted)
  if (enough === undefined) return undefined
  let needed = enough
  for (const name of enough) {
    const fewer = needed.filter((other) => other !== name)
    if (isAccepted(fewer)) needed = fewer
  }
  return rowWith(needed)
}

function withFieldsOf(source: Fields, names: readonly string[], row: Fields): Fields {
  return merged(row, Object.fromEntries(names.map((name) => [name, fieldOf(source, name)])))
}

function hasTypesOf(a: unknown, b: unknown): boolean {
  if (!isAlike(a, b)) return a === undefined || b === undefined || tagOf(a) === tagOf(b)
  return Object.entries(Object(a)).every(([name, one]) => hasTypesOf(one, fieldOf(Object(b), name)))
}

const tagOf = (value: unknown): string => Object.prototype.toString.call(value)

/** For fields that are merged into the stored row, whose shape may lack them or mean something else. */
function refuseIgnored(old: Reading, fields: Fields, place: Place): void {
  const next = old.of(merged(old.input, fields))
  const isPlain = isPlainObject(old.output)
  const unlikeSet = isPlain ? next.changesWith(merged(old.output ?? {}, fields)) : null
  const isIgnored = (name: string): boolean => {
    if (!isPlain && !(name in Object(old.output))) return false
    if (isEqual(fields[name], next.field(name)) || isEqual(fields[name], old.field(name)))
      return false
    return ignores(next, name) && ignores(old, name)
  }
  const name = Object.keys(fields).find((one) => unlikeSet?.includes(one) ?? isIgnored(one))
  if (name === undefined) return
  const message =
    `value.${name} would be lost in the shape that is stored, and the schema cannot read its own ` +
    'output for this row: replace the row with `set`'
  throw new TablesError('Invalid', message, place)
}

function ignores(row: Reading, name: string): boolean {
  return [undefined, PROBE].every((value) => row.isSameWith(merged(row.input, { [name]: value })))
}

/**
 * For a schema that renames a field, and also passes the old one on:
 *
 * 1. `{ mail: 'a' }` is read as `{ mail: 'a', email: 'a' }`.
 * 2. `email` becomes 'b', and the schema replaces it by `mail` again.
 */
function refuseOverridden(old: Reading, input: Fields, fields: Fields, place: Place): void {
  const next = old.of(merged(input, fields))
  for (const [name, value] of Object.entries(fields)) {
    const read = next.field(name)
    if (value === undefined || read === undefined) continue
    if (isEqual(read, value) || !isEqual(read, old.field(name))) continue
    const others = Object.keys(input).filter((one) => !Object.hasOwn(fields, one))
    const source = others.slice(0, TRIED_FIELDS_MAX).find((other) => {
      const without = old.of(merged(next.input, { [other]: undefined }))
      return without.changesWith({ ...without.input, [name]: fieldOf(input, name) })?.includes(name)
    })
    if (source === undefined) continue
    const message = `value.${name} would be lost, as the schema takes it from value.${source}: update that field too, or let the schema drop it`
    throw new TablesError('Invalid', message, place)
  }
}
