/**
 * The row that `update` stores.
 *
 * A program names fields of the row as it reads it, but the store may have an older or a newer shape.
 * A Standard Schema does not describe itself, so all that is known of it comes from running it:
 *
 * 1. Find an input of today's shape that reads as the stored row does. Usually that is the row as it is
 *    read. A field that the schema would transform a second time keeps its stored value (upgraded.ts).
 * 2. Merge the named fields into that input, and treat the result as `set` does.
 * 3. Put back what the schema has dropped or replaced, wherever the row still reads the same (kept.ts).
 *
 * Where step 1 finds nothing, the fields are merged into the stored row, and refused if that loses one.
 */
import type { Schema } from '../api/api.js'
import { type Place, TablesError } from '../api/errors.js'
import { isEqual } from '../format/equality.js'
import { cloneOf, copyOf, fieldOf, isPlainObject } from '../format/json.js'
import { decode, type Storable, storableOf, validate } from '../format/values.js'
import { withKept } from './kept.js'
import { withNewNames } from './moved.js'
import {
  differingFields,
  type Fields,
  merged,
  neighboursOf,
  Reading,
  TRIES_MAX,
} from './reading.js'
import { upgradedInput } from './upgraded.js'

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
  if (mended.output === undefined) {
    const { rejected } = mended
    if (rejected.length === 0 || rejected.some((name) => !Object.hasOwn(fields, name)))
      validate(cloneOf(mended.input), schema, place, true)
    return storableOf(mended.input, schema, true, place)
  }

  const { old, rest } = withInputFields(mended, fields)
  const upgraded = upgradedInput(old)
  const input = upgraded === undefined ? merged(old.input, rest) : withRevealed(old, upgraded, rest)
  const row = storableOf(input, schema, true, place)
  if (upgraded === undefined || row.isInput || !(row.isAsGiven || isEqual(copyOf(row), input)))
    refuseLost(old, old.of(input), { fields: rest, isUpgraded: upgraded !== undefined }, place)
  return withKept(row, old, { fields, indexed, found }, place)
}

/** Applies the fields that only the stored shape has, such as the old name of a renamed one, and renames them. */
function withInputFields(stored: Reading, fields: Fields): { old: Reading; rest: Fields } {
  if (stored.isUnchanged) return { old: stored, rest: fields }
  let old = stored
  const rest = { ...fields }
  const unread = Object.keys(fields).filter((name) => stored.field(name) === undefined)
  for (const name of unread.slice(0, TRIES_MAX)) {
    if (fields[name] === undefined) continue
    const next = old.of({ ...old.input, [name]: fields[name] })
    if (next.output === undefined || next.field(name) !== undefined || ignores(next, name)) continue
    old = next
    delete rest[name]
  }
  return { old: withNewNames(old, fields), rest }
}

/** The named fields may make the schema read stored ones that it has dropped, as by another variant of a union. */
function withRevealed(old: Reading, upgraded: Fields, fields: Fields): Fields {
  const rowWith = (names: readonly string[]) =>
    merged(
      { ...upgraded, ...Object.fromEntries(names.map((name) => [name, old.input[name]])) },
      fields,
    )
  const { dropped } = old
  if (dropped.length === 0) return merged(upgraded, fields)
  const withAll = old.of(rowWith(dropped))
  return rowWith(dropped.filter((name) => withAll.field(name) !== undefined))
}

function refuseLost(
  old: Reading,
  next: Reading,
  update: { readonly fields: Fields; readonly isUpgraded: boolean },
  place: Place,
): void {
  const { fields, isUpgraded } = update
  for (const name of Object.keys(fields)
    .filter((one) => !isEqual(fields[one], next.field(one)))
    .slice(0, TRIES_MAX)) {
    const lost = (why: string) =>
      new TablesError('Invalid', `value.${name} would be lost, as ${why}`, place)
    if (isConverted(next, name) || (!isUpgraded && isIgnored(old, next, fields, name)))
      throw lost(
        'the stored shape differs, and the schema cannot read its own output for this row: replace the row with `set`',
      )
    const source = isUpgraded ? sourceOf(old, next, fields, name) : undefined
    if (source !== undefined)
      throw lost(
        `the schema takes it from value.${source}: update that field too, or let the schema drop it`,
      )
  }
}

/** For a field that is merged into the stored row, whose shape may lack it. */
function isIgnored(old: Reading, next: Reading, fields: Fields, name: string): boolean {
  if (isPlainObject(old.output)) {
    const unlikeSet = next.changesWith(merged(old.output, fields))
    if (unlikeSet !== null) return unlikeSet.includes(name)
  } else if (!(name in Object(old.output))) return false
  return !isEqual(fields[name], old.field(name)) && ignores(next, name) && ignores(old, name)
}

/** Whether the field has the unit of an old version: it would read otherwise under today's number. */
function isConverted(row: Reading, name: string): boolean {
  if (!Object.hasOwn(row.input, name) || ignores(row, name)) return false
  const isNumber = (one: string) =>
    [fieldOf(row.input, one), row.field(one)].every((value) => typeof value === 'number')
  const versions = differingFields(row.input, row.output ?? {}).filter(
    (one) => one !== name && row.field(one) !== undefined,
  )
  return versions.slice(0, TRIES_MAX).some((version) => {
    const changes = row.changesWith({ ...row.input, [version]: row.field(version) })
    return changes?.includes(name) ?? (isNumber(name) && isNumber(version))
  })
}

function ignores(row: Reading, name: string): boolean {
  return [undefined, PROBE].every((value) => row.isSameWith(merged(row.input, { [name]: value })))
}

/**
 * Returns the old name of a field that the schema renames, and also passes on:
 *
 * 1. `{ mail: 'a' }` is read as `{ mail: 'a', email: 'a' }`.
 * 2. `email` becomes 'b', and the schema replaces it by `mail` again.
 */
function sourceOf(old: Reading, next: Reading, fields: Fields, name: string): string | undefined {
  const [value, read] = [fields[name], next.field(name)]
  if (value === undefined || read === undefined || !isEqual(read, old.field(name))) return undefined
  const others = Object.keys(next.input).filter((one) => !Object.hasOwn(fields, one))
  return others.slice(0, TRIES_MAX).find((other) => {
    const rowWith = (one: unknown) => next.of(merged(next.input, { [other]: one }))
    // A field that is derived, and not renamed, gets no value of its own without its source.
    const without = rowWith(undefined)
    if (!without.changesWith({ ...without.input, [name]: read })?.includes(name)) return false
    if (typeof value === 'boolean') return rowWith(value).field(name) === value
    // A limit lets the value pass from one of its sides.
    const [a, b] = neighboursOf(value).map((one) => rowWith(one).field(name))
    return !isEqual(a, b) && !isEqual(a, value) && !isEqual(b, value)
  })
}
