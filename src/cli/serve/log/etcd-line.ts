/** A line of etcd's log, as JSON or in its console form. */
import type { Level } from './settings.js'

export interface LogLine {
  readonly level: Level
  readonly message: string
  readonly fields: object
  /** The component that logs the line. etcd names only `raft`. */
  readonly logger?: string
}

/** Formats a log line as etcd does. `at` is in ms since 1970; `caller` is `folder/file:line`. */
export function formatLine(
  format: 'json' | 'console',
  { level, message: msg, fields, logger }: LogLine,
  { at, caller }: { readonly at: number; readonly caller: string },
): string {
  const head = {
    level,
    ts: timestamp(at),
    ...(logger === undefined ? {} : { logger }),
    caller,
    msg,
  }
  const rest = Object.entries(fields).flatMap(([name, value]) =>
    name in head || value === undefined ? [] : fieldsOf(name, value),
  )
  if (format === 'json') return `${JSON.stringify({ ...head, ...Object.fromEntries(rest) })}\n`
  const pairs = rest.map(([name, value]) => `${JSON.stringify(name)}: ${JSON.stringify(value)}`)
  // Replace control characters, so that a peer's text in a message cannot forge a log line.
  const columns = [head.ts, level, logger, caller, msg.replace(/\p{Cc}/gu, ' ')]
  const tail = pairs.length === 0 ? [] : [`{${pairs.join(', ')}}`]
  return `${[...columns.filter((one) => one !== undefined), ...tail].join('\t')}\n`
}

/** Converts a field to etcd's: names have dashes, and an error is its text. */
function fieldsOf(name: string, value: unknown): [string, unknown][] {
  if (value instanceof Error)
    return [
      ['error', value.message],
      ['stacktrace', value.stack ?? ''],
    ]
  if (name === 'err') return [['error', String(value)]]
  const dashed = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
  if (value instanceof Date) return [[dashed, timestamp(value.getTime())]]
  return [[dashed, typeof value === 'bigint' ? String(value) : value]]
}

/** Formats the local time with six decimals, followed by `Z` or an offset such as `+0100`. */
function timestamp(at: number): string {
  const eastMinutes = -new Date(at).getTimezoneOffset()
  const local = new Date(at + eastMinutes * 60_000).toISOString().replace('Z', '000')
  if (eastMinutes === 0) return `${local}Z`
  const minutes = Math.abs(eastMinutes)
  const offset = String(Math.floor(minutes / 60) * 100 + (minutes % 60)).padStart(4, '0')
  return `${local}${eastMinutes > 0 ? '+' : '-'}${offset}`
}
