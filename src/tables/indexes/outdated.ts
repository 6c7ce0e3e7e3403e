/**
 * Recognizes rows whose indexed fields the schema changes on reading, as with a new default. The
 * index holds the stored values, so queries miss these rows.
 */
import { types } from 'node:util'
import type { Schema } from '../api/api.js'
import { TablesError } from '../api/errors.js'
import { describeIncomplete, type IndexDefinition } from '../format/catalog.js'
import { fieldOf, isPlainObject, withDates } from '../format/json.js'
import { decode, parseStoredValue, schemaOutputOf, toStorableValue } from '../format/values.js'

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

/** True if the schema's output is a plain object whose indexed values differ from the text `stored`. */
export function readsDifferently(index: IndexDefinition, stored: string, read: unknown): boolean {
  return isPlainObject(read) && indexedValuesText(index, read) !== stored
}

/** A row that the schema rejects does not count as outdated, because every read of it fails. */
export function isOutdated(index: IndexDefinition, text: string, schema: Schema<unknown>): boolean {
  const { row, dates } = parseStoredValue(text)
  const stored = indexedValuesText(index, row)
  const read = schemaOutputOf(withDates(row, dates), schema)
  if (isPlainObject(read)) return readsDifferently(index, stored, read)
  const hasFields = index.on.every((field) => Object.hasOwn(Object(read), field))
  if (!hasFields || indexedValuesText(index, { ...Object(read) }) === stored) return false
  // A class may wrap or convert a field at every read, so that even a new row reads differently.
  // Its row is outdated only if writing it again would store other values.
  try {
    const place = { table: index.table }
    const written = toStorableValue(decode(text, 'row', undefined, place), schema, true, place)
    return indexedValuesText(index, JSON.parse(written.json)) !== stored
  } catch (error) {
    if (error instanceof TablesError) return true
    throw error
  }
}

export const outdatedWarning = (index: IndexDefinition): string =>
  `the index ${index.name} of ${index.table} ${describeIncomplete(index)}`
