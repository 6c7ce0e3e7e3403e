/**
 * Computes the row that `update` stores. It merges the fields, checks the result with the schema,
 * and restores each stored value that does not affect the output (docs/internals/tables.md).
 */
import type { Schema } from '../api/api.js'
import { type Place, TablesError } from '../api/errors.js'
import { isEqual } from '../format/equality.js'
import { type Fields, merged, picked } from '../format/fields.js'
import { cloneOf, copyOf, isPlainObject, serialize } from '../format/json.js'
import { decode, type Storable, storableOf, validate } from '../format/values.js'
import { baseOf, storedBaseOf } from './base.js'
import { refuseIgnored, refuseOldUnit, refusePaths } from './ignored.js'
import { withKept } from './kept.js'
import { newNameOf } from './matching.js'
import { CONFIRMATIONS, type Reading, readingOf, TRIES_MAX } from './reading.js'
import { refuseLostSource } from './write-back.js'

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
  refusePaths(stored, fields, schema, place)
  if (schema === undefined) return storableOf({ ...stored, ...fields }, schema, true, place)
  const found = readingOf(stored, schema, place)
  const simple = simpleMerge(found, fields)
  if (simple !== undefined) return simple

  const isRepair = found.output === undefined
  const applied = isRepair ? Object.keys(fields) : inputOnlyNames(found, fields)
  const old = applied.length === 0 ? found : found.of(merged(stored, picked(fields, applied)))
  if (old.output === undefined) {
    const blamesFields = old.rejected.every(([name = '']) => Object.hasOwn(fields, name))
    if (isRepair && !blamesFields) validate(cloneOf(old.input), schema, place, true)
    return storableOf(old.input, schema, true, place)
  }
  const names = Object.keys(fields).filter(
    (name) => !applied.includes(name) || old.field(name) !== undefined,
  )
  const rest = picked(fields, names)
  const base = baseOf(old)
  const input = merged(withRevealed(old, base ?? storedBaseOf(old), rest), rest)
  const row = storableOf(input, schema, true, place)
  const before = isRepair ? old : found
  if (!row.isAsGiven && names.length > 0) {
    const next = old.of(input)
    refuseIgnored(before, next, rest, place)
    if (base === undefined) refuseOldUnit(next, rest, place)
    refuseLostSource(old, next, { ...input, ...fields }, place, names)
  }
  if (isEqual(old.input, old.output)) return row
  const kept = withKept(old, old.of(copyOf(row)), { fields, applied, indexed, before, place })
  return { ...row, ...storableOf(kept, undefined, true, place) }
}

/** The common case: the schema changes no value before or after the merge, and only omits unknown fields. */
function simpleMerge(old: Reading, fields: Fields): Storable | undefined {
  const { input, output, omitted } = old
  if (!isPlainObject(output) || !isEqual(merged(input, picked({}, omitted)), output)) return
  const row = serialize(merged(input, fields), true, {})
  if (row instanceof TablesError) return
  const next = old.of(copyOf(row))
  const isUnknown = (name: string) =>
    !Object.hasOwn(output, name) && newNameOf(name, old, next) === undefined
  return isEqual(next.output, merged(output, fields)) && omitted.every(isUnknown) ? row : undefined
}

/**
 * Returns the update's fields that the schema uses but does not return, such as a field's old name.
 * They are merged into the stored row, not into the schema's output.
 */
function inputOnlyNames(old: Reading, fields: Fields): string[] {
  return Object.keys(fields)
    .filter((name) => fields[name] !== undefined && old.field(name) === undefined)
    .slice(0, TRIES_MAX)
    .filter((name) => {
      const next = old.of(merged(old.input, picked(fields, [name])))
      if (next.output === undefined || next.field(name) !== undefined) return false
      const others = [old.input, merged(old.input, { [name]: undefined })]
      return others.some((other) => !next.isSameWith(other, CONFIRMATIONS))
    })
}

/**
 * Adds the stored fields that the schema omits now but uses after the update, such as the fields of
 * another variant of a union.
 */
function withRevealed(old: Reading, base: Fields, fields: Fields): Fields {
  const omitted = old.omitted.filter((name) => !Object.hasOwn(base, name))
  if (omitted.length === 0 || Object.keys(fields).length === 0) return base
  const baseWith = (names: readonly string[]) => merged(base, picked(old.input, names))
  const [bare, whole] = [old.of(merged(base, fields)), old.of(merged(baseWith(omitted), fields))]
  if (isEqual(bare.output, whole.output)) return base
  const before = old.of(baseWith(omitted))
  const isRevealed = (name: string, at: number) => {
    if (whole.field(name) !== undefined) return before.field(name) === undefined
    if (at >= TRIES_MAX || !old.isSameWith(baseWith([name]))) return false
    // Do not restore a field under its old name if that would hide an invalid new value.
    if (bare.output === undefined) return bare.rejected.some(([first]) => first === name)
    const changes = bare.changesWith(merged(baseWith([name]), fields)) ?? []
    return changes.length > 0 && changes.every(([first = '']) => !Object.hasOwn(fields, first))
  }
  return baseWith(omitted.filter(isRevealed))
}
