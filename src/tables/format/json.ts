/** Serializes values as JSON. A Date becomes its ISO string, and its path is listed separately. */
import { types } from 'node:util'
import { type Place, TablesError } from '../api/errors.js'

export const ROW_BYTES_MAX: number = 1024 * 1024
const DEPTH_MAX = 100
const DATE_LENGTH_MAX = 100

type Step = string | number

export interface Serialized {
  readonly json: string
  /** The path to each Date. */
  readonly dates: readonly (readonly Step[])[]
}

interface Walk {
  /** The remaining size budget. Sizes are underestimated, so no valid value is rejected. */
  bytesLeft: number
  readonly steps: Step[]
  /** The paths of the Dates found so far. Null if Dates are not allowed. */
  readonly dates: Step[][] | null
}

/** Serializes a value. Returns an error if it is too large, or would not survive JSON unchanged. */
export function serialize(
  value: unknown,
  allowsDates: boolean,
  place: Place,
): Serialized | TablesError {
  const walk: Walk = { bytesLeft: ROW_BYTES_MAX, steps: [], dates: allowsDates ? [] : null }
  const flaw = flawOf(value, walk)
  const tooLarge = (what: string) => new TablesError('TooLarge', `the value ${what}`, place)
  if (walk.bytesLeft < 0) return tooLarge(`is over the limit of ${ROW_BYTES_MAX} bytes`)
  if (flaw !== null) {
    const message = `JSON cannot represent ${['value', ...walk.steps].join('.')}, which is ${flaw}`
    return new TablesError('Invalid', message, place)
  }
  const json = JSON.stringify(value)
  const bytes = Buffer.byteLength(json)
  if (bytes > ROW_BYTES_MAX)
    return tooLarge(`has ${bytes} bytes, and the limit is ${ROW_BYTES_MAX}`)
  return { json, dates: walk.dates ?? [] }
}

/** Returns the path to the first field that JSON would change, or [] if the value is too large. */
export function pathOfNonJsonValue(value: unknown): readonly Step[] {
  const walk: Walk = { bytesLeft: ROW_BYTES_MAX, steps: [], dates: [] }
  flawOf(value, walk)
  return walk.bytesLeft < 0 ? [] : walk.steps
}

export const deserialize = ({ json, dates }: Serialized): unknown =>
  withDates(JSON.parse(json), dates)

/**
 * Turns the strings at the paths in `dates` back into Dates, in place. It skips a path that holds
 * no date, as after another tool's edit. It also skips long strings, because the paths are
 * untrusted and thousands of them may lead to the same string.
 */
export function withDates(value: unknown, dates: unknown): unknown {
  if (!Array.isArray(dates)) return value
  const root = { value }
  for (const steps of dates.filter(isPath)) {
    let [holder, name, member]: [object, Step, unknown] = [root, 'value', root.value]
    for (const step of steps) {
      ;[holder, name] = [Object(member), step]
      member = fieldOf(holder, name)
    }
    if (typeof member !== 'string' || member.length > DATE_LENGTH_MAX) continue
    if (!Number.isNaN(Date.parse(member))) Reflect.set(holder, name, new Date(member))
  }
  return root.value
}

const isPath = (steps: unknown): steps is Step[] =>
  Array.isArray(steps) && steps.every((step) => typeof step !== 'object')

/** Returns an own property, never an inherited one such as `constructor`. */
export function fieldOf(holder: object, name: Step): unknown {
  return Object.hasOwn(holder, name) ? Reflect.get(holder, name) : undefined
}

export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false
  // Do not compare with Object.prototype, since a test runner may use another realm.
  const prototype = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Describes the first value that JSON would change, or returns null. `walk.steps` is its path. */
function flawOf(value: unknown, walk: Walk): string | null {
  const { steps, dates } = walk
  walk.bytesLeft -= typeof value === 'string' ? value.length + 2 : 1
  if (walk.bytesLeft < 0) return ''
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return null
  if (typeof value === 'number' || value === undefined)
    return Number.isFinite(value) ? null : String(value)
  if (typeof value !== 'object') return `a ${typeof value}`
  if (steps.length === DEPTH_MAX) return `circular or more than ${DEPTH_MAX} levels deep`
  const isArray = Array.isArray(value)
  const isInstance = !isArray && !isPlainObject(value)
  if (isInstance && dates !== null && types.isDate(value)) {
    if (Number.isNaN(value.getTime())) return 'an invalid Date'
    // A subclass may override `toJSON`.
    if (value.toJSON() === new Date(value.getTime()).toJSON()) {
      dates.push([...steps])
      return null
    }
  }
  if (isInstance) return `an instance of ${value.constructor?.name}`
  for (const [name, member] of isArray ? value.entries() : Object.entries(value)) {
    // JSON omits the property, which then reads as undefined again.
    if (member === undefined && !isArray) continue
    steps.push(name)
    const flaw = flawOf(member, walk)
    if (flaw !== null) return flaw
    steps.pop()
  }
  return null
}

/** Deep copy, since a schema may mutate its input. Circular and non-JSON parts stay shared. */
export function cloneOf<T>(value: T, parents: readonly unknown[] = []): T {
  if (typeof value !== 'object' || parents.includes(value)) return value
  const path = [...parents, value]
  if (Array.isArray(value)) return value.map((element) => cloneOf(element, path)) as T
  if (!isPlainObject(value)) return types.isDate(value) ? (new Date(value) as T) : value
  const clone: Record<string, unknown> = { ...value }
  for (const name of Object.keys(clone))
    if (typeof clone[name] === 'object') clone[name] = cloneOf(clone[name], path)
  return clone as T
}
