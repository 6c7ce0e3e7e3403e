/** The query API of an index inside a transaction, as in `users.by.email`. */
import type { Key, Range, Schema } from '../api/api.js'
import { requireCount } from '../api/errors.js'
import type { IndexQueryOptions } from '../api/index-api.js'
import type { Writes } from '../commit/run.js'
import { type IndexDefinition, indexError, isSameIndex } from '../format/catalog.js'
import {
  duplicateError,
  entryPrefixOf,
  indexEntryIfValid,
  indexFolderOf,
  rowPathOf,
  spanOfIndex,
} from '../format/entries.js'
import { isPlainObject } from '../format/json.js'
import { keyOf, type Span, spanAfter, startingWith } from '../format/paths.js'
import { parseStoredValue } from '../format/values.js'
import { checkQuery, rejectFieldFilters } from './query.js'
import type { TransactionScope } from './rows.js'

const ROWS_PER_READ = 2_000

interface Options extends Range<unknown>, IndexQueryOptions {
  readonly after?: unknown
  readonly limit?: number | undefined
  readonly reverse?: boolean | undefined
}

interface Found {
  readonly entry: string
  readonly key: Key
  readonly text: string
}

export function queriesOf(
  { transaction, checkOptions }: TransactionScope,
  index: IndexDefinition,
  rowOf: (key: Key, text: string) => unknown,
  schema?: Schema<unknown>,
) {
  const { run, indexing } = transaction
  const { table } = index
  const folder = `${indexFolderOf(index)}/`

  /** Runs `read` once the index is built. If it was already built, rechecks that in parallel. */
  async function whenReady<T>(options: IndexQueryOptions, read: () => Promise<T>): Promise<T> {
    // Without a schema, rows read as they are stored, so the index misses none.
    const needsCoverage = schema !== undefined && options.allowIncomplete !== true
    const ready = indexing.requireReady(index, needsCoverage)
    const last = run.snapshot.store.catalog?.indexes.find((one) => isSameIndex(one, index))
    if (last?.state !== 'ready') await ready
    const [result] = await Promise.all([read(), ready])
    return result
  }

  async function find(span: Span, limit: number, options: Options) {
    const reverse = Boolean(options.reverse)
    const own: Writes = new Map()
    const listed = await whenReady(options, async () => {
      const pending = await indexing.ownEntries(index, span, limit, reverse)
      for (const [entry, text] of pending)
        if (text !== undefined) own.set(rowPathOf(index, entry), text)
      return run.list(span, { limit, reverse, pending })
    })
    const found: Found[] = []
    for (let at = 0; at < listed.length; at += ROWS_PER_READ) {
      const entries = listed.slice(at, at + ROWS_PER_READ).map(([entry]) => entry)
      const paths = entries.map((entry) => rowPathOf(index, entry))
      // Ignore the writes made since the listing. A row that has moved would seem to be stale.
      const texts = await transaction.getAll(paths, own)
      for (const [nth, entry] of entries.entries()) {
        const [path, text] = [rowPathOf(index, entry), texts[nth]]
        // Skip a stale entry: another tool may have changed the row without updating the index.
        if (text !== undefined && indexEntryIfValid(index, path, parseStoredValue(text)) === entry)
          found.push({ entry, key: keyOf(path), text })
      }
    }
    return { listed: listed.map(([entry]) => entry), found }
  }

  /** Returns one page of rows. It reads `ahead` extra index entries to find out if more follow. */
  async function page(options: Options, ahead: 0 | 1) {
    const unknown = checkQuery(table, options)
    if (unknown.length > 0) await rejectFieldFilters(transaction, table, schema, unknown)
    checkOptions('list of an index', options)
    const { after, limit = Number.POSITIVE_INFINITY } = options
    requireCount('limit', limit, ahead, { table })
    const reverse = Boolean(options.reverse)
    const all = spanOfIndex(index, options)
    const span =
      after === undefined || after === null ? all : spanAfter(all, entryAt(after), reverse)
    const { listed, found } = await find(span, limit + ahead, options)
    const shown = found.filter(({ entry }) => entry !== listed[limit])
    const rows = await run.convert(shown, ({ key, text }) => [key, rowOf(key, text)])
    const last = listed.length > limit ? listed[limit - 1]?.slice(folder.length) : undefined
    return { rows, next: last && Buffer.from(last, 'latin1').toString('base64url') }
  }

  function entryAt(cursor: unknown): string {
    const bytes = Buffer.from(typeof cursor === 'string' ? cursor : '', 'base64url')
    const rest = bytes.toString('latin1')
    if (bytes.toString('base64url') !== cursor || rest.split('#').length <= index.on.length)
      throw indexError('Invalid', index, 'takes as `after` only the `next` of one of its pages')
    return folder + rest
  }

  async function only(call: string, values: unknown, given: unknown): Promise<Found | undefined> {
    // As a callback, as in `emails.map(users.by.email.get)`, the call receives a number here.
    const options = isPlainObject(given) ? given : {}
    checkOptions('get of an index', options, call)
    if (!index.unique) throw indexError('Invalid', index, 'is not unique, so use `list`')
    if ((Array.isArray(values) ? values.length : 1) < index.on.length)
      throw indexError('Invalid', index, `needs a tuple of ${index.on.join(', ')}`)
    const [first, second] = (await find(startingWith(entryPrefixOf(index, values)), 2, options))
      .found
    // A unique index has duplicates only if both rows predate it.
    if (first && second) throw duplicateError(index, second.entry, first.entry)
    return first
  }

  return {
    list: async (options: Options = {}) => (await page(options, 0)).rows,
    page: (options: Options = {}) => page(options, 1),
    async count(range: Range<unknown> & IndexQueryOptions = {}) {
      const unknown = checkQuery(table, range)
      if (unknown.length > 0) await rejectFieldFilters(transaction, table, schema, unknown)
      checkOptions('count of an index', range)
      const span = spanOfIndex(index, range)
      return whenReady(range, async () =>
        transaction.count(span, table, await indexing.ownEntries(index, span)),
      )
    },
    get(values: unknown, options?: unknown) {
      return only('get', values, options).then((one) => one && rowOf(one.key, one.text))
    },
    keyOf(values: unknown, options?: unknown) {
      return only('keyOf', values, options).then((one) => one?.key)
    },
  }
}
