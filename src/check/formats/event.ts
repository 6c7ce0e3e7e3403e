/** Converts the fields of a record to an event, for all formats. */
import { type EventType, HistoryError, type HistoryEvent } from '../history.js'
import { findUnsafeInteger, isList, showValue, type Value } from '../value.js'

const TYPES: readonly string[] = ['invoke', 'ok', 'fail', 'info']
const KNOWN = new Set(['process', 'type', 'f', 'key', 'value', 'time', 'error', 'index'])

export type Fields = { readonly [name: string]: Value }

/** Converts a record to an event. Returns null for an event of the nemesis (fault injector). */
export function eventOf(fields: Fields, line: number, index: number): HistoryEvent | null {
  // A history without `process` fields belongs to a single client.
  const { process = 0 } = fields
  if (isNemesis(process)) return null
  if (typeof process !== 'number' && typeof process !== 'string')
    throw new HistoryError(
      `expected a process, a number or a string, found ${found(process)}`,
      line,
    )
  const type = bare(fields.type)
  if (typeof type !== 'string' || !TYPES.includes(type))
    throw new HistoryError(
      `expected type to be invoke, ok, fail or info, found ${found(fields.type)}`,
      line,
    )
  const f = bare(fields.f ?? (isList(fields.value) ? 'txn' : undefined))
  if (typeof f !== 'string' || f === '')
    throw new HistoryError(`expected f to name the operation, found ${found(fields.f)}`, line)
  const { key, value, time, error } = fields
  if (time !== undefined && time !== null && typeof time !== 'number')
    throw new HistoryError(`expected time to be a number, found ${found(time)}`, line)
  const inexact = findUnsafeInteger([process, key ?? null, value ?? null])
  if (inexact !== null)
    throw new HistoryError(
      `expected whole numbers up to 2^53, found about ${inexact}: write larger ones as strings`,
      line,
    )
  const more = Object.entries(fields).filter(([name]) => !KNOWN.has(name))
  return {
    process,
    type: type as EventType,
    f,
    line,
    index,
    ...(key === undefined ? {} : { key }),
    ...(value === undefined ? {} : { value }),
    ...(typeof time === 'number' ? { time } : {}),
    ...(error === undefined || error === null ? {} : { error }),
    ...(more.length === 0 ? {} : { more: Object.fromEntries(more) }),
  }
}

export function isNemesis(process: Value | undefined): boolean {
  return process === 'nemesis' || process === ':nemesis'
}

/** Handles an error that Jepsen wrote instead of the value, as in `:info :write :timed-out`. */
export function moveErrorOutOfValue(fields: Fields): Fields {
  const type = bare(fields.type)
  const { value = null } = fields
  const failed = type === 'fail' || type === 'info'
  return failed && typeof value === 'string' && value.startsWith(':')
    ? { ...fields, value: null, error: value }
    : { ...fields, value }
}

function bare(value: Value | undefined): Value | undefined {
  return typeof value === 'string' ? value.replace(/^:/, '') : value
}

function found(value: Value | undefined): string {
  return value === undefined ? 'none' : showValue(value)
}
