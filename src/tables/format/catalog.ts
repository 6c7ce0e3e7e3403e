/**
 * Index definitions, from a layout or from the stored catalog. Every writer maintains the catalog's
 * indexes, regardless of its layout, and its commit requires that the catalog is unchanged.
 */
import { inspect } from 'node:util'
import type { Layout } from '../api/api.js'
import { TablesError } from '../api/errors.js'
import type { StoredIndex } from '../api/index-api.js'
import { isPlainObject } from './json.js'
import { NAME } from './paths.js'

/** The limit per table. It lets expiry delete all index entries of a row in one nested Txn. */
export const INDEXES_MAX = 16
const FIELDS_MAX = 8
const NONE: Readonly<Record<string, unknown>> = {}

export type IndexDefinition = Omit<StoredIndex, 'state' | 'coverage'>
export type IndexId = Pick<StoredIndex, 'table' | 'name'>

export const isSameIndex = (a: IndexId, b: IndexId): boolean =>
  a.table === b.table && a.name === b.name

export const describeIndex = ({ on, unique }: IndexDefinition): string =>
  `${unique ? 'unique ' : ''}on ${JSON.stringify(on)}`

export const describeIncomplete = ({ table, on }: IndexDefinition): string =>
  `misses rows whose ${on.join(' or ')} the schema reads differently from how it is stored. ` +
  `Run db.rewrite('${table}') when all instances have this schema`

export function incompleteError(index: IndexDefinition): TablesError {
  const message = `the index ${index.name} ${describeIncomplete(index)}, and fix the rows that it skips. Until then, pass { allowIncomplete: true }`
  return new TablesError('Invalid', message, {
    table: index.table,
    index: index.name,
    isStored: true,
  })
}

export function indexError(
  kind: TablesError['kind'],
  { table, name }: IndexId,
  what: string,
  key?: TablesError['key'],
): TablesError {
  return new TablesError(kind, `the index ${name} ${what}`, { table, key, index: name })
}

/** Returns an error if the store has a different index with the same name. */
export function definitionConflict(
  declared: IndexDefinition,
  stored: StoredIndex,
): TablesError | null {
  if (stored.state === 'dropping' || describeIndex(declared) === describeIndex(stored)) return null
  const what =
    `is declared ${describeIndex(declared)}, and the store has it ${describeIndex(stored)}: ` +
    'give it another name, or drop the stored one'
  return indexError('Invalid', declared, what)
}

export const canAddIndex = (indexes: readonly IndexId[], table: string): boolean =>
  indexes.filter((index) => index.table === table).length < INDEXES_MAX

/** Returns the indexes that a layout declares. Throws if a declaration is invalid. */
export function declaredIndexes(layout: Layout): IndexDefinition[] {
  return Object.entries(layout).flatMap(([table, part]) => {
    const indexes = 'indexes' in part ? (part.indexes ?? {}) : {}
    const invalid = (message: string) => new TablesError('Invalid', message, { table })
    if (!isPlainObject(indexes)) throw invalid("expected indexes like { email: { on: ['email'] } }")
    const all = Object.entries(indexes)
    if (all.length > 0 && part.kind !== 'table') throw invalid('a queue has no indexes')
    if (all.length > INDEXES_MAX) throw invalid(`a table has at most ${INDEXES_MAX} indexes`)
    return all.map(([name, options]) => definitionOf({ table, name }, options))
  })
}

export function definitionOf(named: IndexId, options: unknown): IndexDefinition {
  const invalid = (what: string) => indexError('Invalid', named, what)
  if (!NAME.test(named.name)) throw invalid('needs a name of 1 to 64 letters, digits, _ and -')
  const { on, unique = false, ...others } = isPlainObject(options) ? options : NONE
  const fields = Array.isArray(on) ? on.filter((field) => typeof field === 'string') : []
  const isList = Array.isArray(on) && new Set(fields).size === on.length
  if (!isList || fields.length === 0 || fields.length > FIELDS_MAX)
    throw invalid(`needs \`on\` with 1 to ${FIELDS_MAX} different fields, got ${inspect(options)}`)
  if (typeof unique !== 'boolean' || Object.keys(others).length > 0)
    throw invalid(`has only \`on\` and \`unique\`, which is true or false, got ${inspect(options)}`)
  // Reject nested fields: such an index would stay empty, and a unique one would check nothing.
  const path = fields.find((field) => field.includes('.'))
  if (path !== undefined) throw invalid(`can have only top-level fields, not ${path}`)
  return { ...named, on: fields, unique }
}
