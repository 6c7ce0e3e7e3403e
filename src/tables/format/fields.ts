/** Paths into a row: looking up, comparing and editing nested fields. */
import { hasSameShape, isEqual } from './equality.js'
import { cloneOf, fieldOf, isPlainObject } from './json.js'

export type Fields = Readonly<Record<string, unknown>>
export type Path = readonly (string | number)[]

/** A value and its path. As an edit, `undefined` deletes the field. */
export interface Field {
  readonly path: Path
  readonly value: unknown
}

export const valueAt = (value: unknown, path: Path): unknown =>
  path.reduce((holder, step) => fieldOf(Object(holder), step), value)

/** Returns a field name like `value.items.id`. Array indexes are left out of the name. */
export const fieldNameOf = (path: Path): string =>
  ['value', ...path.filter((step) => typeof step === 'string')].join('.')

/** Lists the fields and array elements at every depth, parents first. */
export function fieldsOf(
  value: unknown,
  path: Path = [],
  found: Field[] = [],
  parents: readonly unknown[] = [],
): Field[] {
  if (typeof value !== 'object' || parents.includes(value)) return found
  const chain = [...parents, value]
  const members = isPlainObject(value) ? Object.entries(value) : []
  for (const [step, member] of Array.isArray(value) ? value.entries() : members) {
    const field = { path: [...path, step], value: member }
    found.push(field)
    fieldsOf(member, field.path, found, chain)
  }
  return found
}

/** Returns the names of the fields that occur less often in `after` than in `before`. */
export function removedFieldNames(before: unknown, after: unknown): string[] {
  const counts = new Map<string, number>()
  for (const [side, row] of [before, after].entries())
    for (const { path, value } of fieldsOf(row))
      if (value !== undefined && typeof path.at(-1) === 'string')
        counts.set(fieldNameOf(path), (counts.get(fieldNameOf(path)) ?? 0) + (side === 0 ? 1 : -1))
  return [...counts].filter(([, count]) => count > 0).map(([name]) => name)
}

/** Returns the deepest paths at which two values differ. */
export function differences(a: unknown, b: unknown, path: Path = []): Path[] {
  if (isEqual(a, b)) return []
  if (!hasSameShape(a, b)) return [path]
  const steps = Array.isArray(a) ? [...a.keys()] : Object.keys({ ...Object(a), ...Object(b) })
  return steps.flatMap((step) =>
    differences(fieldOf(Object(a), step), fieldOf(Object(b), step), [...path, step]),
  )
}

/** Returns the row with these fields, and without those that are undefined. */
export function mergeFields(row: unknown, fields: Fields): Fields {
  const result = { ...Object(row), ...fields }
  for (const name of Object.keys(fields)) if (fields[name] === undefined) delete result[name]
  return result
}

export const pickFields = (row: unknown, names: readonly string[]): Fields =>
  Object.fromEntries(names.map((name) => [name, fieldOf(Object(row), name)]))

/** Returns a deep copy with the edits. It creates missing parents. */
export function applyEdits<T>(row: T, edits: readonly Field[]): T {
  const result = cloneOf(row)
  for (const { path, value } of edits) {
    let holder = Object(result)
    for (const [at, step] of path.entries()) {
      const member = at < path.length - 1 ? (fieldOf(holder, step) ?? {}) : cloneOf(value)
      // An assignment to `__proto__` would not create a field.
      const field = { value: member, enumerable: true, configurable: true, writable: true }
      if (member === undefined) Reflect.deleteProperty(holder, step)
      else Reflect.defineProperty(holder, step, field)
      holder = Object(member)
    }
  }
  return result
}

/**
 * Wraps a value in a container of another type, to test whether a schema's output depends on that
 * value. This tells a default from a derived field. Never use the test to remove a stored field.
 */
export const wrapInOtherType = (value: unknown): unknown =>
  isPlainObject(value) ? [value] : { value }
