/** Detects values that were read through a schema and would be lost or changed if written back. */
import type { Schema } from '../api/api.js'
import { type Place, TablesError } from '../api/errors.js'
import { hasSameShape, isEqual } from '../format/equality.js'
import {
  applyEdits,
  differences,
  fieldNameOf,
  fieldsOf,
  type Path,
  removedFieldNames,
  valueAt,
} from '../format/fields.js'
import { cloneOf, deserialize, isPlainObject } from '../format/json.js'
import { decode, parseStoredValue, type StorableValue, schemaOutputOf } from '../format/values.js'
import { updateBaseOf } from './base.js'
import { PROBE_REPETITIONS, PROBED_FIELDS_MAX, probeSchema, type SchemaProbe } from './reading.js'

/**
 * Returns a check that `set` runs on the row that it replaces (`rejectLostSourceField`), or
 * undefined if none is needed. A check costs a read of that row. So a field that the schema merely
 * strips is checked only if `isRead` says that the transaction has already read the row.
 */
export function lostSourceFieldCheck(
  given: unknown,
  schema: Schema<unknown>,
  place: Place,
  isRead: boolean,
): ((before: string) => void) | undefined {
  const next = probeSchema(cloneOf(given), schema, place)
  const isReturned = (path: Path) =>
    Object.hasOwn(Object(valueAt(next.output, path.slice(0, -1))), String(path.at(-1)))
  if (!isRead && !overwrittenIn(next).some(isReturned)) return undefined
  return (before) => {
    if (parseStoredValue(before).row === undefined) return
    rejectLostSourceField(next.of(decode(before, 'row', undefined, place)), next, next.input, place)
  }
}

/**
 * For a row that is stored as the schema's input, throws if it contains a value that the schema
 * produced from the previous row and would transform again. Without this check:
 * 1. `Q&A` is stored, and read as `Q&amp;A`.
 * 2. The row is written back, and is then read as `Q&amp;amp;A`.
 * `names` are the fields of an update. Its other fields do not come from the application.
 */
export function rejectRepeatedTransform(
  before: string,
  row: StorableValue,
  schema: Schema<unknown>,
  place: Place,
  names?: readonly string[],
): void {
  if (parseStoredValue(before).row === undefined) return
  const stored = () => decode(before, 'row', undefined, place)
  const [old, read] = [leavesOf(stored()), leavesOf(schemaOutputOf(stored(), schema))]
  const kept = leavesOf(schemaOutputOf(deserialize(row), schema))
  const input = deserialize(row)
  const given =
    names &&
    Object.fromEntries(Object.entries(Object(input)).filter(([name]) => names.includes(name)))
  for (const [leaf, name] of leavesOf(given ?? input)) {
    if (!read.has(leaf) || old.has(leaf) || kept.has(leaf)) continue
    const message =
      `${name} is as it was read, and the schema would change it again: ` +
      'use `update` for the other fields, or a schema that leaves its own output unchanged'
    throw new TablesError('Invalid', message, place)
  }
}

/** Maps each "name type value" leaf to its field name. An array's elements share one name. */
function leavesOf(value: unknown, name = 'value', leaves = new Map<string, string>()) {
  if (Array.isArray(value)) for (const element of value) leavesOf(element, name, leaves)
  else if (!isPlainObject(value)) leaves.set(`${name} ${typeof value} ${textOf(value)}`, name)
  else for (const field in value) leavesOf(value[field], `${name}.${field}`, leaves)
  return leaves
}

const textOf = (leaf: unknown): string => String(leaf instanceof Date ? leaf.getTime() : leaf)

/** Returns the paths of input values that the schema ignores and overwrites, one per field name. */
function overwrittenIn(next: SchemaProbe): Path[] {
  const paths = differences(next.input, next.output).filter(
    (path) => typeof path.at(-1) === 'string' && valueAt(next.input, path) !== undefined,
  )
  return [...new Map(paths.map((path) => [fieldNameOf(path), path])).values()]
    .slice(0, PROBED_FIELDS_MAX)
    .filter((path) => {
      const { output } = next.of(applyEdits(next.input, [{ path, value: undefined }]))
      return output !== undefined && next.isAt(path, output)
    })
}

/**
 * Throws if a value is written back as it was read, but without the stored field that supplies it.
 * Without this check:
 * 1. `{ banned_at: '2030' }` is stored, and read as `{ bannedAt: '2030' }`.
 * 2. The row is written back, and is then read as `{ bannedAt: null }`.
 * `given` is the input of `next`, including the fields that the application removes with
 * `undefined`.
 */
export function rejectLostSourceField(
  old: SchemaProbe,
  next: SchemaProbe,
  given: unknown,
  place: Place,
  names?: readonly string[],
): void {
  if (!hasSameShape(old.output, old.output) || isEqual(old.input, old.output)) return
  const omitted = new Set(removedFieldNames(old.input, old.output))
  if (omitted.size === 0) return
  const read = fieldsOf(old.output)
  for (const path of overwrittenIn(next)) {
    const [name, value] = [fieldNameOf(path), valueAt(next.input, path)]
    if (names?.includes(String(path[0])) === false) continue
    if (!read.some((one) => fieldNameOf(one.path) === name && isEqual(one.value, value))) continue
    const lost = new Set(omitted)
    // Ignore fields of other array elements: they cannot supply this element's value.
    for (const one of fieldsOf(given))
      if (
        one.path.every(
          (step, at) =>
            typeof step === 'string' || typeof path[at] !== 'number' || step === path[at],
        )
      )
        lost.delete(fieldNameOf(one.path))
    const base = updateBaseOf(old) ?? old.input
    const removals = fieldsOf(base)
      .filter((one) => lost.has(fieldNameOf(one.path)))
      .map((one) => ({ path: one.path, value: undefined }))
    const isAffected = (one: Path) => `${name}.`.startsWith(`${fieldNameOf(one)}.`)
    const without = applyEdits(base, removals.reverse())
    if (!old.changesWith(without, PROBE_REPETITIONS, isAffected)?.length) continue
    const message =
      `${name} would be lost, because the schema takes it from a stored field that reads omit: ` +
      'pass that field too, or use `update` for the other fields'
    throw new TablesError('Invalid', message, place)
  }
}
