/**
 * Recognizes rows whose indexed fields the schema changes on reading, as with a new default. The
 * index holds the stored values, so queries miss these rows.
 */
import { types } from 'node:util'
import type { Schema } from '../api/api.js'
import { describeIncomplete, type IndexDefinition } from '../format/catalog.js'
import { fieldOf, isPlainObject, withDates } from '../format/json.js'
import { parseStoredValue, schemaOutputOf } from '../format/values.js'

/** Returns a string that is equal for two rows if they have the same indexed values. */
export function indexedValuesText({ on }: IndexDefinition, row: unknown): string {
  let place = ''
  for (const field of on) {
    const value = isPlainObject(row) ? fieldOf(row, field) : undefined
    if (value === undefined || value === null) return ''
    const simple = types.isDate(value) ? value.toJSON() : value
    place += typeof simple === 'object' ? '\0' : `${typeof simple} ${String(simple)}\0`
  }
  return place
}

/**
 * True if the schema's output has other indexed values than `stored`, the text of the stored ones. A
 * class instance counts only if it has the fields as properties, since a rewrite stores no others.
 */
export function readsDifferently(index: IndexDefinition, stored: string, read: unknown): boolean {
  if (isPlainObject(read)) return indexedValuesText(index, read) !== stored
  const hasFields = index.on.every((field) => Object.hasOwn(Object(read), field))
  return hasFields && indexedValuesText(index, { ...Object(read) }) !== stored
}

/** A row that the schema rejects does not count as outdated, because every read of it fails. */
export function isOutdated(index: IndexDefinition, text: string, schema: Schema<unknown>): boolean {
  const { row, dates } = parseStoredValue(text)
  const stored = indexedValuesText(index, row)
  return readsDifferently(index, stored, schemaOutputOf(withDates(row, dates), schema))
}

export const outdatedWarning = (index: IndexDefinition): string =>
  `the index ${index.name} of ${index.table} ${describeIncomplete(index)}`
