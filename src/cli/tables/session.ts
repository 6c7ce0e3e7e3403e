/** What the commands of `quorate tables` share: the connection, names, errors and safe output. */
import { once } from 'node:events'
import { type ErrorKind, isQuorateError } from '../../base/error-kind.js'
import type { EtcdClient } from '../../client/etcd/client.js'
import { TablesError } from '../../tables/api/errors.js'
import { FORMAT } from '../../tables/format/paths.js'
import { Inspector } from '../../tables/tools/inspector.js'
import type { Overview } from '../../tables/tools/inspector-api.js'
import { CliError, complain, EXIT, exitCodeOf, lineOf, usageError } from '../errors.js'
import { escapeControls, escapeJsonControls } from '../format/visible.js'
import { suggest } from '../parse/suggest.js'
import { type ClientFlags, withEtcd } from '../session.js'

export interface TablesFlags extends ClientFlags {
  readonly tablesPrefix: string
  readonly json?: boolean
}

export interface Session {
  readonly tables: Inspector
  readonly client: EtcdClient
  /** The options to pass to each method of `tables`. */
  readonly call: { readonly timeoutMs: number }
  /** The tables, queues, indexes and cron jobs as they were when the command started. */
  readonly overview: Overview
  /** An error message if no tables were ever written under this prefix, otherwise null. */
  readonly unused: string | null
}

/** Connects to the store, and runs `work` with its tables. Throws CliError. */
export function withTables<T>(
  flags: TablesFlags,
  work: (session: Session) => Promise<T>,
): Promise<T> {
  return withEtcd(flags, async (client) => {
    const call = { timeoutMs: flags.commandTimeout }
    const onError = (error: Error) => complain(escapeLine(error.message))
    const tables = new Inspector(client, { prefix: flags.tablesPrefix, onError })
    // Read through the client first: `tables` would wait out an outage, and report a vaguer error.
    const format = await client.get(flags.tablesPrefix + FORMAT.path)
    const unused =
      format === null
        ? `no tables were ever written under ${flags.tablesPrefix}: check --tables-prefix, and that this is the right store`
        : null
    try {
      return await work({ tables, client, call, unused, overview: await tables.overview(call) })
    } finally {
      void tables.close()
    }
  }).catch((error: unknown) => {
    const line = lineOf(error).replace(/start one with quorate dev, or set --endpoints$/, WHERE)
    throw new CliError(codeOf(error), escapeLine(line))
  })
}

const WHERE =
  "pass the application's data directory with --data-dir, or its servers with --endpoints"

const CODES: Partial<Record<ErrorKind, number>> = {
  Invalid: EXIT.usage,
  TooLarge: EXIT.usage,
  Duplicate: EXIT.compareFailed,
  Unavailable: EXIT.unavailable,
  Indeterminate: EXIT.unknown,
}

export function codeOf(error: unknown): number {
  // Check this first, so that a read that timed out is not reported as an unknown outcome.
  if (isQuorateError(error) && error.kind === 'Unavailable') return EXIT.unavailable
  if (!(error instanceof TablesError)) return exitCodeOf(error)
  return CODES[error.kind] ?? exitCodeOf(error.cause)
}

/** Throws CliError for an unknown table or queue, so that a typo does not look like no data. */
export function requireKnown(
  { overview: { tables, queues, empty }, unused }: Session,
  name: string,
  kind?: 'table' | 'queue',
  orElse = '',
): void {
  const namesOf = (parts: readonly { readonly name: string }[]) => parts.map((one) => one.name)
  const [ofTables, ofQueues] = [namesOf(tables), namesOf(queues)]
  const known = [
    ...(kind === 'queue' ? [] : ofTables),
    ...(kind === 'table' ? [] : ofQueues),
    ...empty,
  ]
  if (known.includes(name)) return
  if (unused !== null) throw usageError(unused + orElse)
  if (ofQueues.includes(name)) throw usageError(`${name} is a queue: see quorate tables jobs`)
  if (ofTables.includes(name)) throw usageError(`${name} is a table: see quorate tables list`)
  const similar = suggest(name, known)
  const hint =
    similar === null
      ? `the store has ${known.slice(0, 20).join(', ') || 'none'}`
      : `did you mean ${similar}?`
  throw usageError(`no ${kind ?? 'table or queue'} ${name} was ever written; ${hint}${orElse}`)
}

/** Returns stored text as one line with control characters escaped, even for a pipe. */
export const escapeLine = (text: string): string =>
  escapeControls(text).replaceAll('\n', '\\n').replaceAll('\t', '\\t')

export const json = (value: unknown): string => escapeJsonControls(JSON.stringify(value))

export const counted = (count: number, one: string, many = `${one}s`): string =>
  `${count.toLocaleString('en')} ${count === 1 ? one : many}`

/** Writes to stdout with backpressure. If the reader has gone, the process exits (main.ts). */
export async function write(text: string): Promise<void> {
  if (!process.stdout.write(text)) await once(process.stdout, 'drain')
}

/** Returns a printer for a list of any length, page by page. Its columns widen as needed. */
export function columnPrinter(
  head: readonly string[],
): (rows: readonly (readonly string[])[]) => Promise<void> {
  const widths = head.map(() => 0)
  let first = [head]
  return (page) => {
    if (page.length === 0) return Promise.resolve()
    const rows = [...first, ...page]
    first = []
    for (const row of rows)
      for (const [at, cell] of row.entries())
        widths[at] = Math.max(widths[at] ?? 0, Math.min(cell.length, WIDTH_MAX))
    const lines = rows.map((row) => row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join('  '))
    return write(lines.map((line) => `${line.trimEnd()}\n`).join(''))
  }
}

const WIDTH_MAX = 48
