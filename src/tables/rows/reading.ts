/** What a schema makes of a row, and whether it makes the same of another. */
import { types } from 'node:util'
import type { Schema } from '../api/api.js'
import { agrees, isEqual } from '../format/equality.js'
import { cloneOf, fieldOf } from '../format/json.js'
import { rejectedFields, validate } from '../format/values.js'

/** A search tries at most so many fields or values, since each try runs the schema. */
export const TRIES_MAX = 32

export type Fields = Readonly<Record<string, unknown>>

export class Reading {
  readonly input: Fields
  readonly schema: Schema<unknown>
  /** Undefined if the schema rejects the input. */
  readonly output: Fields | undefined
  /** The fields that the schema names when it rejects the input. */
  readonly rejected: readonly string[] = []
  #isUnchanged: boolean | undefined

  constructor(input: Fields, schema: Schema<unknown>) {
    this.input = input
    this.schema = schema
    try {
      this.output = Object(validate(cloneOf(input), schema, {}))
    } catch (error) {
      this.rejected = rejectedFields(error)
    }
  }

  /** Whether the schema returns the input as it is, as it does with most rows. */
  get isUnchanged(): boolean {
    this.#isUnchanged ??= isEqual(this.input, this.output)
    return this.#isUnchanged
  }

  /** The fields of the input that the output lacks. */
  get dropped(): string[] {
    return Object.keys(this.input).filter((name) => this.field(name) === undefined)
  }

  of(input: Fields): Reading {
    return new Reading(input, this.schema)
  }

  field(name: string): unknown {
    return fieldOf(this.output ?? {}, name)
  }

  /**
   * Returns the fields that read otherwise with another input, or null if one of the two is rejected.
   * A value from the clock or from chance does not count: it differs even for the same input.
   */
  changesWith(input: Fields): string[] | null {
    const other = this.of(input)
    if (this.output === undefined || other.output === undefined) return null
    const differing = differingFields(this.output, other.output)
    if (differing.length === 0) return differing
    const again = this.of(this.input)
    return differing.filter(
      (name) => !agrees(this.field(name), other.field(name), again.field(name)),
    )
  }

  isSameWith(input: Fields): boolean {
    return this.changesWith(input)?.length === 0
  }
}

export function differingFields(a: Fields, b: Fields): string[] {
  return Object.keys({ ...a, ...b }).filter((name) => !isEqual(fieldOf(a, name), fieldOf(b, name)))
}

/** Returns two other values that a schema probably accepts as well, if the type has any. */
export function neighboursOf(value: unknown): unknown[] {
  if (typeof value === 'string') return [`${value}a`, `${value}b`]
  if (typeof value === 'number') return [value + 1, value - 1]
  return types.isDate(value) ? [1, -1].map((ms) => new Date(value.getTime() + ms)) : []
}

/** Returns the row with these fields, and without those that are undefined. */
export function merged(row: Fields, fields: Fields): Fields {
  const result = { ...row, ...fields }
  for (const name of Object.keys(fields)) if (fields[name] === undefined) delete result[name]
  return result
}
