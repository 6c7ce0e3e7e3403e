/** Implements `db.each` and `db.clear`, which process a table of any size in batches. */
import type { CallOptions, EachOptions, Key, KeyRange, Schema } from '../api/api.js'
import { TablesError } from '../api/errors.js'
import { isPlainObject } from '../format/json.js'
import { keyOf, spanOf } from '../format/paths.js'
import { isExpired } from '../format/timers.js'
import { decode } from '../format/values.js'
import { inBatches } from './batches.js'
import type { Engine } from './engine.js'

const CLEAR_OPTIONS = ['equals', 'prefix', 'gt', 'gte', 'lt', 'lte', 'signal', 'timeoutMs']

export async function* each(
  engine: Engine,
  table: string,
  schema: Schema<unknown> | undefined,
  options: EachOptions<Key>,
): AsyncGenerator<[Key, unknown], void> {
  const { signal, timeoutMs } = options
  const batches = inBatches(spanOf(table, options), {
    call: (query) => engine.read(query, { signal, timeoutMs }),
    step: (_, rows) => rows,
    reverse: Boolean(options.reverse),
    expires: true,
  })
  for await (const rows of batches)
    for (const [path, text] of rows) {
      signal?.throwIfAborted()
      const key = keyOf(path)
      yield [key, decode(text, 'row', schema, { table, key })]
    }
}

export async function clear(
  engine: Engine,
  table: string,
  options: KeyRange<Key> & CallOptions,
): Promise<number> {
  checkClearOptions(table, options)
  const batches = inBatches(spanOf(table, options), {
    call: (change) => engine.write(change, options),
    step({ run }, rows) {
      for (const [path] of rows) run.set(path, undefined)
      return rows.filter(([, text]) => !isExpired(text, engine.now())).length
    },
  })
  let count = 0
  for await (const deleted of batches) count += deleted
  return count
}

/** Rejects unknown or undefined options, since ignoring a range would delete the whole table. */
function checkClearOptions(table: string, options: unknown): void {
  const invalid = (what: string) => new TablesError('Invalid', `clear: ${what}`, { table })
  if (!isPlainObject(options)) throw invalid('expected options')
  for (const [name, value] of Object.entries(options)) {
    if (!CLEAR_OPTIONS.includes(name))
      throw invalid(`"${name}" is not a valid option; expected one of ${CLEAR_OPTIONS.join(', ')}`)
    if (value === undefined && name !== 'signal' && name !== 'timeoutMs')
      throw invalid(`${name} is undefined: omit it if it should not filter the rows`)
  }
}
