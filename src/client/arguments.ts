/**
 * Validates arguments from untyped callers. An encoder would otherwise fail far from the cause, or
 * send a wrong value. Each check returns its value, or throws ClientError (InvalidRequest).
 */
import { ClientError } from './errors.js'

export function invalid(what: string, expected: string, given: unknown, advice = ''): ClientError {
  return new ClientError(
    'InvalidRequest',
    `${what} must be ${expected}, not ${shown(given)}${advice}`,
  )
}

/** Describes a value for an error message. Omits the content of objects, which may be secret. */
function shown(given: unknown): string {
  if (typeof given === 'string') return JSON.stringify(given.slice(0, 40))
  if (typeof given === 'function') return 'a function'
  if (typeof given !== 'object' || given === null) return String(given)
  const name = given.constructor?.name || 'Object'
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name === 'Object' ? 'object' : name}`
}

/** Whether the value is an integer. The encoders accept a number, a bigint or a decimal string. */
function isWhole(value: unknown): boolean {
  return Number.isInteger(value) || (typeof value !== 'object' && /^-?\d+$/.test(String(value)))
}

export function requireInteger(what: string, value: number): number {
  if (isWhole(value)) return value
  throw invalid(what, 'a whole number', value)
}

export function requireLeaseId(id: string): string {
  if (id === '0' || isWhole(id)) return id
  throw invalid('a lease', 'given by its id in decimal digits (lease.id)', id)
}

export function requireDuration(what: string, unit: 'ms' | 'seconds', value: number): number {
  if (typeof value !== 'object' && !Number.isNaN(Number(value))) return Number(value)
  throw invalid(what, `a number of ${unit}`, value)
}

export function oneOf<K extends string, V>(what: string, table: Readonly<Record<K, V>>, key: K): V {
  if (Object.hasOwn(table, key)) return table[key]
  throw invalid(what, `one of "${Object.keys(table).join('", "')}"`, key)
}
