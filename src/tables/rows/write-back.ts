/** Writing a row again: which value must not be written back. */
import type { Schema } from '../api/api.js'
import { type Place, TablesError } from '../api/errors.js'
import { copyOf, isPlainObject } from '../format/json.js'
import { decode, membersOf, outputOf, type Storable } from '../format/values.js'

/**
 * For a row that is stored as the schema's input. Throws if it has a value that the schema has made
 * of the row before, and would change again:
 *
 * 1. `Q&A` is stored, and read as `Q&amp;A`.
 * 2. The row is written back, and is then read as `Q&amp;amp;A`.
 *
 * `names` are the fields of an update. Its other fields do not come from the program.
 */
export function refuseWriteBack(
  before: string,
  row: Storable,
  schema: Schema<unknown>,
  place: Place,
  names?: readonly string[],
): void {
  if (membersOf(before).row === undefined) return
  const stored = () => decode(before, 'row', undefined, place)
  const [old, read] = [leavesOf(stored()), leavesOf(outputOf(stored(), schema))]
  const kept = leavesOf(outputOf(copyOf(row), schema))
  const input = copyOf(row)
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

/** Maps each name with a value to the name. The elements of an array share one. */
function leavesOf(value: unknown, name = 'value', leaves = new Map<string, string>()) {
  if (Array.isArray(value)) for (const element of value) leavesOf(element, name, leaves)
  else if (!isPlainObject(value)) leaves.set(`${name} ${typeof value} ${textOf(value)}`, name)
  else for (const field in value) leavesOf(value[field], `${name}.${field}`, leaves)
  return leaves
}

const textOf = (leaf: unknown): string => String(leaf instanceof Date ? leaf.getTime() : leaf)
