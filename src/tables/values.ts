/** The values of the stored format, and the checks of what goes into them and comes out. */
import type { Schema } from './api.js'
import { messageOf, type Place, TablesError } from './errors.js'

const ROW_BYTES_MAX = 1024 * 1024
const DEPTH_MAX = 100

/** Returns a row, or the data of a job, as JSON. Throws unless it can be read again as it is. */
export function encode(value: unknown, schema: Schema<unknown> | undefined, place: Place): string {
  const budget = { left: ROW_BYTES_MAX }
  const flaw = flawOf(value, 0, budget)
  if (budget.left < 0)
    throw new TablesError(
      'TooLarge',
      `the value is over the limit of ${ROW_BYTES_MAX} bytes`,
      place,
    )
  if (flaw !== null) throw new TablesError('Invalid', `JSON cannot keep value${flaw}`, place)
  const json = JSON.stringify(value)
  const bytes = Buffer.byteLength(json)
  if (bytes > ROW_BYTES_MAX) {
    const message = `the value has ${bytes} bytes, and the limit is ${ROW_BYTES_MAX}`
    throw new TablesError('TooLarge', message, place)
  }
  if (schema !== undefined) validate(JSON.parse(json), schema, place)
  return json
}

/** Returns the members of a stored value, which has none if another tool wrote something else. */
export function membersOf(text: string | undefined): Readonly<Record<string, unknown>> {
  try {
    return Object(JSON.parse(text ?? '{}'))
  } catch {
    return {}
  }
}

export function decode(
  text: string,
  member: 'row' | 'data',
  schema: Schema<unknown> | undefined,
  place: Place,
): unknown {
  const value = membersOf(text)[member]
  if (value === undefined)
    throw new TablesError('Invalid', `the stored value is not JSON like {"${member}":...}`, place)
  return schema === undefined ? value : validate(value, schema, place)
}

function validate(value: unknown, schema: Schema<unknown>, place: Place): unknown {
  const invalid = (message: string, cause?: unknown) =>
    new TablesError('Invalid', message, { ...place, cause })
  let result: ReturnType<Schema<unknown>['~standard']['validate']>
  try {
    result = schema['~standard'].validate(value)
  } catch (error) {
    throw invalid(`the schema threw: ${messageOf(error)}`, error)
  }
  if ('then' in result) {
    result.catch(() => {})
    throw invalid('the schema must be synchronous, and must not throw')
  }
  if (result.issues === undefined) return result.value
  const issues = Array.from(result.issues, ({ path = [], message }) => {
    const steps = Array.from(path, (step) => String(typeof step === 'object' ? step.key : step))
    return `${['value', ...steps].join('.')}: ${message}`
  })
  throw invalid(`the schema rejects ${issues.join('; ')}`, result.issues)
}

/**
 * Returns where and why JSON would change the value, such as `.total, which is NaN`, or null. It
 * stops when the budget, from which it takes no more than the bytes of the JSON, is used up.
 */
function flawOf(value: unknown, depth: number, budget: { left: number }): string | null {
  budget.left -= typeof value === 'string' ? value.length + 2 : 1
  if (budget.left < 0) return ''
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return null
  if (typeof value === 'number' || value === undefined)
    return Number.isFinite(value) ? null : `, which is ${value}`
  if (typeof value !== 'object') return `, which is a ${typeof value}`
  if (depth === DEPTH_MAX) return `, which is circular or more than ${DEPTH_MAX} levels deep`
  const isArray = Array.isArray(value)
  // Not compared with Object.prototype, as a test runner may have another one.
  const prototype = Object.getPrototypeOf(value)
  if (!isArray && prototype !== null && Object.getPrototypeOf(prototype) !== null)
    return `, which is an instance of ${value.constructor?.name}`
  for (const [name, member] of isArray ? value.entries() : Object.entries(value)) {
    // A property that is left out reads as undefined again.
    const flaw = member === undefined && !isArray ? null : flawOf(member, depth + 1, budget)
    if (flaw !== null) return `.${name}${flaw}`
  }
  return null
}
