/**
 * Rows whose indexed fields read otherwise than they are stored, as with a new default. An index has the stored
 * values, so its queries miss them. Only an instance with the schema can tell, and another may fill the index.
 */
import { types } from 'node:util'
import type { Schema } from '../api/api.js'
import { inBatches } from '../engine/batches.js'
import type { Engine } from '../engine/engine.js'
import type { Definition } from '../format/catalog.js'
import { fieldOf, isPlainObject, withDates } from '../format/json.js'
import { startingWith } from '../format/paths.js'
import { membersOf, outputOf } from '../format/values.js'

/** Returns a text that is the same for two rows if the index has them in the same place. */
export function placeIn({ on }: Definition, row: unknown): string {
  let place = ''
  for (const field of on) {
    const value = isPlainObject(row) ? fieldOf(row, field) : undefined
    if (value === undefined || value === null) return ''
    const simple = types.isDate(value) ? value.toJSON() : value
    place += typeof simple === 'object' ? '\0' : `${typeof simple} ${String(simple)}\0`
  }
  return place
}

/** A row that the schema rejects is not: each read of it fails. */
export function isOutdated(index: Definition, text: string, schema: Schema<unknown>): boolean {
  const { row, dates } = membersOf(text)
  const stored = placeIn(index, row)
  const read = outputOf(withDates(row, dates), schema)
  return isPlainObject(read) && placeIn(index, read) !== stored
}

export const outdatedWarning = ({ table, name, on }: Definition): string =>
  `the index ${name} of ${table} misses rows whose ${on.join(' or ')} the schema reads differently from how ` +
  `it is stored. Run db.rewrite('${table}') when all instances have this schema`

/** Reads the table in the background, up to the first such row. */
export async function hasOutdated(
  engine: Engine,
  index: Definition,
  schema: Schema<unknown>,
): Promise<boolean> {
  const batches = inBatches(startingWith(`${index.table}/`), {
    call: (query) => engine.backgroundRead(engine.closed, query),
    step: (_, rows) => rows.some(([, text]) => isOutdated(index, text, schema)),
  })
  for await (const isFound of batches) if (isFound) return true
  return false
}
