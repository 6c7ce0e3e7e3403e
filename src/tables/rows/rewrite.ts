/** Implements `db.rewrite`. It stores no cursor, so it can be repeated or run concurrently. */
import type { CallOptions, Key } from '../api/api.js'
import { DuplicateError, messageOf, TablesError } from '../api/errors.js'
import type { RewriteOptions, RewriteReport } from '../api/rewrite-api.js'
import { inBatches } from '../engine/batches.js'
import type { Engine } from '../engine/engine.js'
import { definitionConflict, isSameIndex } from '../format/catalog.js'
import { removedFieldNames } from '../format/fields.js'
import { isPlainObject } from '../format/json.js'
import { startingWith, tableAndKeyOf } from '../format/paths.js'
import { isExpired } from '../format/timers.js'
import { parseStoredValue } from '../format/values.js'
import { recordRewrite } from '../indexes/coverage.js'
import { DuplicateSearch } from '../indexes/duplicate-search.js'
import { listIndexes } from '../indexes/index-calls.js'
import { InvalidChangeFunction, type RewriteRule, rewriteRow } from './rewritten.js'

const FINDINGS_MAX = 100
const MESSAGE_LENGTH_MAX = 1_000
const OPTIONS = new Map(
  Object.entries({
    dryRun: 'boolean',
    change: 'function',
    onProgress: 'function',
    signal: 'object',
    timeoutMs: 'number',
  }),
)

/** The outcome for one row. `text` is its value afterwards. */
interface Result {
  readonly path: string
  readonly text?: string
  readonly isChanged?: boolean
  readonly removed?: readonly string[]
  readonly error?: unknown
}

export async function rewrite(
  engine: Engine,
  given: Omit<RewriteRule, 'indexes' | 'change'>,
  options: RewriteOptions<Key, unknown>,
): Promise<RewriteReport> {
  const { dryRun = false, change, onProgress, signal, timeoutMs } = options
  const call = { signal, timeoutMs }
  const rule = { ...given, change, indexes: await indexesOf(engine, given, call) }
  // Wait for unique indexes first: filling one on a large table can exceed a batch's timeout.
  for (const index of dryRun ? [] : rule.declared.filter(({ unique }) => unique))
    await engine.read(({ indexing }) => indexing.requireReady(index), {
      signal,
      timeoutMs: Number.POSITIVE_INFINITY,
    })

  const counts = { rows: 0, changed: 0, rejected: 0, duplicates: 0 }
  const first: RewriteReport['first'] = { changed: [], rejected: [], duplicates: [], removed: [] }
  const search = new DuplicateSearch(dryRun ? rule.indexes : [])
  for await (const results of resultsOf(engine, rule, dryRun, call)) {
    for (const { path, text, isChanged, removed = [], error } of results) {
      for (const field of removed) {
        const known = first.removed.find((one) => one.field === field)
        if (known !== undefined) known.rows++
        else if (first.removed.length < FINDINGS_MAX) first.removed.push({ field, rows: 1 })
      }
      counts.rows++
      search.add(path, text)
      if (error instanceof DuplicateError) {
        const { otherKey, index = '' } = error
        if (counts.duplicates++ < FINDINGS_MAX)
          first.duplicates.push({ key: tableAndKeyOf(path).key, otherKey, index })
      } else if (error !== undefined) {
        const message = messageOf(error).slice(0, MESSAGE_LENGTH_MAX)
        if (counts.rejected++ < FINDINGS_MAX)
          first.rejected.push({ key: tableAndKeyOf(path).key, message })
      } else if (isChanged && counts.changed++ < FINDINGS_MAX)
        first.changed.push(tableAndKeyOf(path).key)
    }
    onProgress?.({ ...counts })
  }
  if (dryRun) {
    const found = await search.finish(resultsOf(engine, rule, dryRun, call), FINDINGS_MAX)
    counts.duplicates = found.count
    first.duplicates = found.pairs
  } else {
    const isWhole = rule.schema !== undefined && counts.rejected + counts.duplicates === 0
    await recordRewrite(engine, rule.table, isWhole ? rule.declared : [], call)
  }
  return { ...counts, first }
}

/** Rejects unknown options, because a misspelt `dryRun` would rewrite the whole table. */
export function checkRewrite(table: string, options: unknown): void {
  const invalid = (what: string) => new TablesError('Invalid', `rewrite: ${what}`, { table })
  if (!isPlainObject(options)) throw invalid('expected options like { change, dryRun }')
  for (const [name, value] of Object.entries(options)) {
    const type = OPTIONS.get(name)
    if (type === undefined)
      throw invalid(
        `"${name}" is not a valid option; expected one of ${[...OPTIONS.keys()].join(', ')}`,
      )
    if (value !== undefined && typeof value !== type)
      throw invalid(`${name} must have the type ${type}, not ${typeof value}`)
  }
}

async function indexesOf(
  engine: Engine,
  { table, declared }: Pick<RewriteRule, 'table' | 'declared'>,
  call: CallOptions,
): Promise<RewriteRule['indexes']> {
  const all = [...declared]
  for (const stored of await listIndexes(engine, call)) {
    const same = declared.find((one) => isSameIndex(one, stored))
    const clash = same && definitionConflict(same, stored)
    if (clash) throw clash
    if (!same && stored.table === table && stored.state !== 'dropping') all.push(stored)
  }
  return all
}

async function* resultsOf(
  engine: Engine,
  rule: RewriteRule,
  dryRun: boolean,
  call: CallOptions,
): AsyncGenerator<Result[], void> {
  try {
    yield* inBatches<Result[]>(startingWith(`${rule.table}/`), {
      call: (change) => (dryRun ? engine.read(change, call) : engine.write(change, call)),
      async step(transaction, rows) {
        const results = rows
          .filter(([, text]) => !isExpired(text, engine.now()))
          .map(([path, text]) => resultOf(path, text, rule))
        const changed = dryRun ? [] : results.filter(({ isChanged }) => isChanged)
        // Add these rows to the read set, so that the commit overwrites no concurrent change.
        await transaction.run.allBefore(changed.map(({ path }) => path))
        for (const { path, text } of changed) transaction.set(path, text)
        return results
      },
      onRefused: (path, error) => [{ path, error }],
    })
  } catch (error) {
    throw error instanceof InvalidChangeFunction ? error.refusal : error
  }
}

/** Lists the removed fields. A removed object is listed once, without its nested fields. */
function removedFields(before: string, after: string): string[] {
  const names = new Set(
    removedFieldNames(parseStoredValue(before).row, parseStoredValue(after).row),
  )
  return [...names]
    .filter((name) => !names.has(name.slice(0, name.lastIndexOf('.'))))
    .map((name) => name.slice('value.'.length, MESSAGE_LENGTH_MAX))
}

function resultOf(path: string, before: string, rule: RewriteRule): Result {
  try {
    const text = rewriteRow(path, before, rule)
    if (text === before) return { path, text }
    return { path, text, isChanged: true, removed: removedFields(before, text) }
  } catch (error) {
    if (!(error instanceof TablesError)) throw error
    return { path, text: before, error }
  }
}
