/** The values of the stored format, and what a schema makes of those that go in and come out. */
import { isDeepStrictEqual, types } from 'node:util'
import type { Schema } from '../api/api.js'
import { messageOf, type Place, TablesError } from '../api/errors.js'
import { copyOf, fieldOf, isPlainObject, type Serialized, serialize, withDates } from './json.js'

/** What to store of a value. */
export interface Storable extends Serialized {
  /** It is the schema's input, since the output would not be read again as it is. */
  readonly isInput?: true
  /** The top-level fields of such an input that are read with another value. */
  readonly changed?: readonly string[]
}

/** Returns the data of a job as JSON. It has no Date, since a worker of 0.4.0 would not keep it. */
export function encode(value: unknown, schema: Schema<unknown> | undefined, place: Place): string {
  return storableOf(value, schema, false, place).json
}

/** Prefers the schema's output, in which a random default has its value and no field is unknown. */
export function storableOf(
  value: unknown,
  schema: Schema<unknown> | undefined,
  allowsDates: boolean,
  place: Place,
): Storable {
  const input = serialize(value, allowsDates, place)
  const isStorable = !(input instanceof TablesError)
  if (schema === undefined) {
    if (!isStorable) throw input
    return input
  }
  const result = validate(isStorable ? copyOf(input) : value, schema, place)
  const output = serialize(result, allowsDates, place)
  if (!(output instanceof TablesError)) {
    if ((isStorable && isSame(input, output)) || readsAs(output, output, schema)) return output
  }
  if (!isStorable) throw input
  const settled = serialize(withSettledFields(input, result, schema), allowsDates, place)
  const isAsGood =
    !(settled instanceof TablesError) &&
    isDeepStrictEqual(outputOf(copyOf(settled), schema), result)
  const stored = isAsGood ? settled : input
  const changed = isPlainObject(result) ? changedFields(Object(copyOf(stored)), result) : []
  return { ...stored, isInput: true, changed }
}

function changedFields(row: object, read: object): string[] {
  return Object.keys({ ...row, ...read }).filter(
    (name) => !isDeepStrictEqual(fieldOf(row, name) ?? null, fieldOf(read, name) ?? null),
  )
}

/**
 * Returns the input with each simple field of the output that the schema leaves as it is. Otherwise a
 * transform of one field would keep another from being indexed in lower case.
 */
function withSettledFields(input: Serialized, output: unknown, schema: Schema<unknown>): unknown {
  const row = copyOf(input)
  if (!isPlainObject(row) || !isPlainObject(output)) return row
  const settled = Object.entries(output).filter(([name, value]) => {
    const isSimple = ['string', 'number', 'boolean'].includes(typeof value) || types.isDate(value)
    if (!isSimple || isDeepStrictEqual(value, fieldOf(row, name))) return false
    const read = outputOf({ ...Object(copyOf(input)), [name]: value }, schema)
    return isDeepStrictEqual(fieldOf(Object(read), name), value)
  })
  return { ...row, ...Object.fromEntries(settled) }
}

/** Whether the schema turns what is stored into what is wanted. */
function readsAs(stored: Serialized, wanted: Serialized, schema: Schema<unknown>): boolean {
  const read = serialize(outputOf(copyOf(stored), schema), true, {})
  return !(read instanceof TablesError) && isSame(read, wanted)
}

/** Returns undefined if the schema rejects the value. */
export function outputOf(value: unknown, schema: Schema<unknown>): unknown {
  try {
    return validate(value, schema, {})
  } catch {
    return undefined
  }
}

function isSame(a: Serialized, b: Serialized): boolean {
  if (a.json === b.json && a.dates.length + b.dates.length === 0) return true
  return a.json.length === b.json.length && isDeepStrictEqual(copyOf(a), copyOf(b))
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
  const members = membersOf(text)
  const value = withDates(members[member], members.dates)
  if (value === undefined)
    throw new TablesError('Invalid', `the stored value is not JSON like {"${member}":...}`, place)
  return schema === undefined ? value : validate(value, schema, place)
}

export function validate(value: unknown, schema: Schema<unknown>, place: Place): unknown {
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
    const steps = Array.from(path, nameOf)
    return `${['value', ...steps].join('.')}: ${message}`
  })
  throw invalid(`the schema rejects ${issues.join('; ')}`, result.issues)
}

/** Returns the top-level fields that an error of `validate` names. */
export function rejectedFields(error: unknown): string[] {
  const { cause } = Object(error)
  const steps = Array.isArray(cause) ? Array.from(cause, (issue) => issue?.path?.[0]) : []
  return [...new Set(steps.filter((step) => step !== undefined).map(nameOf))]
}

const nameOf = (step: PropertyKey | { readonly key: PropertyKey }): string =>
  String(typeof step === 'object' ? step.key : step)
