/** Declares and validates layouts, and builds the object that a transaction function receives. */

import type { Key, Layout, QueueOf, Schema, SchemaOf, TableOf, Tx } from './api/api.js'
import { TablesError } from './api/errors.js'
import type { Indexes, OnlyKnown } from './api/index-api.js'
import { optionCheck } from './api/options.js'
import { NAME } from './format/paths.js'
import { jobsOf } from './jobs/queue.js'
import { rowsOf, type TransactionScope } from './rows/rows.js'

/**
 * Declares a table with a schema and indexes. Its keys are strings. For others, see `indexed`.
 *
 *     const users = table(User, { indexes: { email: { on: ['email'], unique: true } } })
 */
export function table<Row, Input, const I extends Indexes<Row>>(
  schema: SchemaOf<Row, Input>,
  options: { readonly indexes: I & OnlyKnown<I> },
): TableOf<Row, string, unknown extends Input ? Row : Input> & { readonly indexes: I }
/**
 * Declares a table. A schema validates each written row, and its output is stored. The schema runs
 * again on each read, so its defaults upgrade old rows.
 *
 *     const layout = { users: table(User), visits: table<number, [page: string, day: number]>() }
 */
export function table<Row, K extends Key = string, Input = Row>(
  schema?: SchemaOf<Row, Input>,
): TableOf<Row, K, Input>
export function table(schema?: Schema<unknown>, options?: unknown): TableOf<unknown, Key, unknown> {
  if (typeof options !== 'object' || options === null) return { kind: 'table', schema }
  // Reject unknown options: a misspelt `indexes` would silently omit a unique index.
  if (Object.keys(options).some((name) => name !== 'indexes'))
    throw new TablesError('Invalid', 'the only option of a table is `indexes`')
  return { kind: 'table', schema, ...options }
}

/**
 * Adds indexes to a table with explicit type arguments, which stop TypeScript from inferring them.
 *
 *     const orders = indexed(table<Order, number>(), { user: { on: ['user', 'createdAt'] } })
 */
export function indexed<Row, K extends Key, Input, const I extends Indexes<Row>>(
  table: TableOf<Row, K, Input>,
  indexes: I & OnlyKnown<I>,
): TableOf<Row, K, Input> & { readonly indexes: I }
export function indexed(table: object, indexes: unknown, options?: unknown): object {
  optionCheck()('indexed', options)
  return { ...table, indexes }
}

/**
 * Declares a queue of jobs. A schema checks their data when they are added and when they run.
 *
 *     const layout = { mail: queue<{ to: string; text: string }>() }
 */
export function queue<Data, Input = Data>(schema?: SchemaOf<Data, Input>): QueueOf<Data, Input>
export function queue(schema?: Schema<unknown>, options?: unknown): QueueOf<unknown, unknown> {
  optionCheck(': pass retry and timeout options to `work`')('queue', options)
  return { kind: 'queue', schema }
}

export function checkLayout(layout: Layout): void {
  for (const [name, part] of Object.entries(layout)) {
    const invalid = (message: string) => new TablesError('Invalid', message, { table: name })
    if (!NAME.test(name)) throw invalid('a name must have 1 to 64 letters, digits, _ and -')
    if (part?.kind !== 'table' && part?.kind !== 'queue')
      throw invalid('expected table() or queue()')
    if (part.schema !== undefined && typeof part.schema?.['~standard']?.validate !== 'function')
      throw invalid(
        'expected a Standard Schema. Without one, `indexed(table(), indexes)` adds indexes',
      )
  }
}

export function txOf<L extends Layout>(layout: L, scope: TransactionScope): Tx<L> {
  const tx = new Proxy<Record<string, unknown>>(
    { ...layout },
    {
      // Create each table's API on first use, so that a large layout does not slow down calls.
      get(made, name: string) {
        const declared = Object.hasOwn(layout, name) ? layout[name] : undefined
        if (declared !== undefined && made[name] === declared)
          made[name] = (declared.kind === 'table' ? rowsOf : jobsOf)(scope, name, declared.schema)
        return made[name]
      },
    },
  )
  return tx as Tx<L>
}
