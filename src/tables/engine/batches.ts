/** Work on a table of any size, in one call for each batch of rows. */
import type { CallOptions, EachOptions, Key, KeyRange, Schema } from '../api/api.js'
import { hasKind, TablesError } from '../api/errors.js'
import { isPlainObject } from '../format/json.js'
import { beyond, keyOf, type Span, spanOf } from '../format/paths.js'
import { isOverdue } from '../format/timers.js'
import { decode } from '../format/values.js'
import type { Engine } from './engine.js'
import type { Transaction } from './transaction.js'

const FIRST_LENGTH = 16
const LENGTH_MAX = 500
const BATCH_BYTES = 1_000_000
const CLEAR_OPTIONS = ['prefix', 'gt', 'gte', 'lt', 'lte', 'signal', 'timeoutMs']

type Batch = readonly (readonly [path: string, text: string])[]

/** The length of a batch follows the size of the rows before it. */
export function lengthAfter(batch: Batch): number {
  const bytes = batch.reduce((sum, [path, text]) => sum + path.length + text.length, 0)
  return Math.min(LENGTH_MAX, Math.ceil((BATCH_BYTES * batch.length) / bytes) || FIRST_LENGTH)
}

export async function* each(
  engine: Engine,
  table: string,
  schema: Schema<unknown> | undefined,
  options: EachOptions<Key>,
): AsyncGenerator<[Key, unknown], void> {
  const { signal, timeoutMs } = options
  const reverse = Boolean(options.reverse)
  const read = (span: Span, limit: number) =>
    engine.read((transaction) => transaction.list(span, { limit, reverse }), { signal, timeoutMs })
  for await (const batch of batchesOf(spanOf(table, options), reverse, read))
    for (const [path, text] of batch) {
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
  requireMeant(table, options)
  const remove = async (span: Span, limit: number): Promise<Batch> => {
    // A row that is set meanwhile need not be deleted, so the list is not compared.
    const change = async ({ run }: Transaction) => {
      const batch = await run.list(span, { limit, isCompared: false })
      for (const [path] of batch) run.set(path, undefined)
      return batch
    }
    return engine.write(change, options).catch((error) => {
      if (!hasKind(error, 'TooLarge') || limit === 1) throw error
      return remove(span, Math.ceil(limit / 2))
    })
  }
  let count = 0
  for await (const batch of batchesOf(spanOf(table, options), false, remove))
    count += batch.filter(([, text]) => !isOverdue(text, engine.now())).length
  return count
}

/** A range that is ignored would delete the whole table. */
function requireMeant(table: string, options: unknown): void {
  const invalid = (what: string) => new TablesError('Invalid', `clear: ${what}`, { table })
  if (!isPlainObject(options)) throw invalid('expected options')
  for (const [name, value] of Object.entries(options)) {
    if (!CLEAR_OPTIONS.includes(name))
      throw invalid(`"${name}" is none of its options: ${CLEAR_OPTIONS.join(', ')}`)
    if (value === undefined && name !== 'signal' && name !== 'timeoutMs')
      throw invalid(`${name} is undefined: leave it out if it shall not limit the rows`)
  }
}

/** Ends with the first batch that is empty. */
export async function* batchesOf(
  all: Span,
  reverse: boolean,
  take: (span: Span, limit: number) => Promise<Batch>,
): AsyncGenerator<Batch, void> {
  for (let span = all, limit = FIRST_LENGTH; ; ) {
    const batch = await take(span, limit)
    const [last] = batch.at(-1) ?? []
    if (last === undefined) return
    yield batch
    ;[span, limit] = [beyond(span, last, reverse), lengthAfter(batch)]
  }
}
