/**
 * Rejects a write that would store a field that the schema strips, such as a password in a request
 * body. That can happen only to a value that is stored as the schema's input.
 */
import type { Schema } from '../api/api.js'
import { type Place, TablesError } from '../api/errors.js'
import { applyEdits, fieldNameOf, fieldsOf, type Path, valueAt } from '../format/fields.js'
import { deserialize, isPlainObject, type Serialized } from '../format/json.js'
import { schemaOutputOf } from '../format/values.js'
import { PROBE_REPETITIONS, PROBED_FIELDS_MAX, probeSchema } from './reading.js'

/**
 * Throws if the schema neither reads nor returns a field of `given`, which is what the application
 * has passed. The other fields of `stored` may belong to another release.
 *
 * Dropping the field instead could lose data: `now < end ? row.sale : row.price` needs `price` later.
 */
export function rejectStrippedFields(
  stored: Serialized,
  given: unknown,
  schema: Schema<unknown>,
  place: Place,
): void {
  const row = deserialize(stored)
  const unread = unreadPathsOf(row, schema).filter(
    (path) => (valueAt(given, path) ?? null) !== null,
  )
  if (unread.length === 0) return
  const probe = probeSchema(row, schema, place)
  const hasNoEffect = (path: Path) =>
    probe.isSameWith(applyEdits(row, [{ path, value: undefined }]), PROBE_REPETITIONS)
  const stripped = unread
    .filter((path) => !isReturned(probe.output, path))
    .slice(0, PROBED_FIELDS_MAX)
    .find((path) => probe.budget.allowsSearch && hasNoEffect(path))
  if (stripped === undefined) return
  const message =
    `${fieldNameOf(stripped)} is not read by the schema, but would be stored, because the schema's ` +
    'output cannot be stored or would change again: declare that field in the schema, or remove it if no read needs it'
  throw new TablesError('Invalid', message, place)
}

/** True for a field of the output, also a getter of a class. The application may write it back. */
function isReturned(output: unknown, path: Path): boolean {
  const holder = valueAt(output, path.slice(0, -1))
  const name = String(path.at(-1))
  if (typeof holder !== 'object' || holder === null) return false
  return Object.hasOwn(holder, name) || (name in holder && !(name in Object.prototype))
}

/**
 * Runs the schema, and returns the fields that it has not accessed. An object of which it accesses
 * no field counts as read, because the schema may pass it on as a whole.
 */
function unreadPathsOf(row: unknown, schema: Schema<unknown>): Path[] {
  const accessed = new Map<object, Set<PropertyKey>>()
  const note = (holder: object, name: PropertyKey) =>
    accessed.set(holder, (accessed.get(holder) ?? new Set()).add(name))
  const watched = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(watched)
    if (!isPlainObject(value)) return value
    const copy = Object.fromEntries(
      Object.entries(value).map(([name, one]) => [name, watched(one)]),
    )
    return new Proxy(copy, {
      get: (target, name) => note(value, name) && Reflect.get(target, name),
      has: (target, name) => note(value, name) && Reflect.has(target, name),
    })
  }
  const output = schemaOutputOf(watched(row), schema)
  if (output === undefined) return []
  return [{ path: [], value: row }, ...fieldsOf(row)].flatMap(({ path, value }) => {
    const names = accessed.get(Object(value))
    if (names === undefined) return []
    return Object.keys(Object(value)).flatMap((name) => (names.has(name) ? [] : [[...path, name]]))
  })
}
