/** Encodes and decodes stored values, applying the schema on both writes and reads. */
import { isDeepStrictEqual } from 'node:util'
import type { Schema } from '../api/api.js'
import { messageOf, type Place, TablesError } from '../api/errors.js'
import { type InputWithDefaults, withStoredDefaults } from './defaults.js'
import {
  deserialize,
  fieldOf,
  isPlainObject,
  type Serialized,
  serialize,
  withDates,
} from './json.js'

/** A validated value in the form in which it is stored. */
export interface StorableValue extends Serialized {
  /** The schema's input is stored, because its output would not read back unchanged. */
  readonly isInput?: true
  /** The top-level fields of a stored input that have a different value when read. */
  readonly changed?: readonly string[]
  readonly unstored?: InputWithDefaults['unstored']
  /** The schema's output equals its input. */
  readonly isAsGiven?: true
}

/**
 * Validates a value, and returns what to store. It prefers the schema's output to its input,
 * because the output has fixed values for random defaults and omits unknown fields.
 */
export function toStorableValue(
  value: unknown,
  schema: Schema<unknown> | undefined,
  allowsDates: boolean,
  place: Place,
): StorableValue {
  const input = serialize(value, allowsDates, place)
  const isStorable = !(input instanceof TablesError)
  if (schema === undefined) {
    if (!isStorable) throw input
    return input
  }
  const result = validate(isStorable ? deserialize(input) : value, schema, place)
  const output = serialize(result, allowsDates, place)
  if (!(output instanceof TablesError)) {
    if (isStorable && isSame(input, output))
      return { json: output.json, dates: output.dates, isAsGiven: true }
    if (readsAs(output, output, schema)) return output
  }
  if (!isStorable) throw input
  const stored = withStoredDefaults(
    input,
    result,
    (one) => schemaOutputOf(one, schema),
    allowsDates,
  )
  const changed = isPlainObject(result) ? changedFields(Object(deserialize(stored)), result) : []
  return { ...stored, isInput: true, changed }
}

function changedFields(row: object, read: object): string[] {
  return Object.keys({ ...row, ...read }).filter(
    (name) => !isDeepStrictEqual(fieldOf(row, name) ?? null, fieldOf(read, name) ?? null),
  )
}

/** True if reading `stored` through the schema returns `wanted`. */
function readsAs(stored: Serialized, wanted: Serialized, schema: Schema<unknown>): boolean {
  const read = serialize(schemaOutputOf(deserialize(stored), schema), true, {})
  return !(read instanceof TablesError) && isSame(read, wanted)
}

export interface SchemaResult {
  /** Undefined if the schema rejects the value. */
  readonly output: unknown
  /** The path of each issue. It is empty if the issue concerns the whole value. */
  readonly rejected: readonly (readonly string[])[]
}

/** Runs the schema. Unlike `validate`, it creates no costly Error if the value is rejected. */
export function runSchema(value: unknown, schema: Schema<unknown>): SchemaResult {
  try {
    const result = schema['~standard'].validate(value)
    if ('then' in result) result.catch(() => {})
    else if (result.issues === undefined) return { output: result.value, rejected: [] }
    else {
      const rejected = Array.from(result.issues, ({ path = [] }) => Array.from(path, nameOf))
      return { output: undefined, rejected }
    }
  } catch {
    // A schema that throws rejects the whole value.
  }
  return { output: undefined, rejected: [[]] }
}

/** Returns undefined if the schema rejects the value. */
export const schemaOutputOf = (value: unknown, schema: Schema<unknown>): unknown =>
  runSchema(value, schema).output

function isSame(a: Serialized, b: Serialized): boolean {
  if (a.json === b.json && a.dates.length + b.dates.length === 0) return true
  return a.json.length === b.json.length && isDeepStrictEqual(deserialize(a), deserialize(b))
}

/** Parses a stored value into its properties. Invalid JSON from another tool has none. */
export function parseStoredValue(text: string | undefined): Readonly<Record<string, unknown>> {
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
  const members = parseStoredValue(text)
  const value = withDates(members.dated ?? members[member], members.dates)
  if (value === undefined)
    throw new TablesError('Invalid', `the stored value is not JSON like {"${member}":...}`, {
      ...place,
      isStored: true,
    })
  return schema === undefined ? value : validate(value, schema, place, true)
}

export function validate(
  value: unknown,
  schema: Schema<unknown>,
  place: Place,
  isStored = false,
): unknown {
  const invalid = (message: string, cause?: unknown) =>
    new TablesError('Invalid', isStored ? `${message} (in the stored value)` : message, {
      ...place,
      cause,
      isStored,
    })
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
    const steps = Array.from(path, nameOf)
    return `${['value', ...steps].join('.')}: ${message}`
  })
  throw invalid(`the schema rejects ${issues.join('; ')}`, result.issues)
}

const nameOf = (step: PropertyKey | { readonly key: PropertyKey }): string =>
  String(typeof step === 'object' ? step.key : step)
