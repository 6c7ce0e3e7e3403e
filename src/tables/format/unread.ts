/**
 * Removes the fields that a schema strips from a value that must be stored as the schema's input.
 * Otherwise a password or an `isAdmin` in a request body would be stored, unseen by any read.
 */
import { isEqualIgnoringUnstable } from './equality.js'
import { applyEdits, type Field, type Fields, fieldsOf, removedFieldNames } from './fields.js'
import { cloneOf, deserialize, isPlainObject, type Serialized } from './json.js'

/**
 * Returns `input` without the fields that the schema never accesses, or undefined if it has none.
 * `read` runs the schema, and `output` is its result for `input`. With `given`, only the fields of
 * that update are removed, as the others may belong to another release of the application.
 *
 * Equal outputs alone do not show that a field is unused: `expired: now > until` needs `until` later.
 */
export function withoutUnreadFields(
  input: Serialized,
  output: unknown,
  read: (value: unknown) => unknown,
  given?: Fields,
): unknown {
  const row = deserialize(input)
  if (removedFieldNames(row, output).length === 0) return undefined
  const watched = deserialize(input)
  const unread = new Set<Field>()
  watchFields(watched, unread)
  const result = read(watched)
  // Listing the result's fields also accesses those that the schema passes through.
  if (mayHideInput(result) || fieldsOf(result).some(({ value }) => mayHideInput(value)))
    return undefined
  // Remove children first, because an edit creates missing parents.
  const removals = [...unread]
    .filter(({ path }) => given === undefined || Object.hasOwn(given, path[0] ?? ''))
    .reverse()
  if (removals.length === 0) return undefined
  // A schema may depend on the presence of a field, without accessing its value.
  const rest = applyEdits(row, removals)
  return isEqualIgnoringUnstable(output, read(cloneOf(rest)), read(row)) ? rest : undefined
}

/** Adds a removal to `unread` for each field of `row`, and deletes it when that field is accessed. */
function watchFields(row: unknown, unread: Set<Field>): void {
  const holders = [{ path: [], value: row }, ...fieldsOf(row)]
  for (const { path, value: holder } of holders) {
    if (!isPlainObject(holder)) continue
    for (let [name, value] of Object.entries(holder)) {
      const removal = { path: [...path, name], value: undefined }
      unread.add(removal)
      Object.defineProperty(holder, name, {
        get() {
          unread.delete(removal)
          return value
        },
        set(other) {
          unread.delete(removal)
          value = other
        },
      })
    }
  }
}

/** True for a function or an application's class instance, which may access the input later. */
const mayHideInput = (value: unknown): boolean =>
  typeof value === 'function' ||
  (!isPlainObject(value) && Object.prototype.toString.call(value) === '[object Object]')
