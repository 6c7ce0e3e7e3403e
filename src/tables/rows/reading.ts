/**
 * Runs a schema on variants of a row, to find out how its output depends on its input. A
 * `SchemaProbe` is one input together with the schema's output for it.
 */
import type { Schema } from '../api/api.js'
import { type Place, TablesError } from '../api/errors.js'
import { isEqual } from '../format/equality.js'
import { differences, mergeFields, type Path, valueAt } from '../format/fields.js'
import { cloneOf, fieldOf, isPlainObject } from '../format/json.js'
import { runSchema, type SchemaResult } from '../format/values.js'

/** The maximum number of fields to probe in one search, since each probe runs the schema. */
export const PROBED_FIELDS_MAX = 32
/** How many times a probe is repeated. A random default passes all with probability below 4^-16. */
export const PROBE_REPETITIONS = 16
/**
 * In one write, probes may pass the schema `values` values, plus `rows` times the row's size. The
 * write fails at three times that total.
 */
const BUDGET = { values: 200_000, rows: 200 }

type Read = (input: unknown) => SchemaResult

export class SchemaProbe {
  readonly input: unknown
  /** Undefined if the schema rejects the input. */
  readonly output: unknown
  /** The paths that the schema reports when it rejects the input. */
  readonly rejected: SchemaResult['rejected']
  readonly budget: WorkBudget
  readonly #read: Read
  #unstable: Path[] | undefined

  constructor(input: unknown, read: Read, budget: WorkBudget, outcome = read(input)) {
    this.input = input
    this.output = outcome.output
    this.rejected = outcome.rejected
    this.budget = budget
    this.#read = read
  }

  /** The fields of the input that the schema's output omits. */
  get omitted(): string[] {
    return Object.keys(Object(this.input)).filter((name) => this.field(name) === undefined)
  }

  /** The paths whose values vary between reads, such as random defaults. */
  get unstable(): Path[] {
    this.#unstable ??= Array.from({ length: PROBE_REPETITIONS }, () =>
      differences(this.output, this.of(this.input).output),
    ).flat()
    return this.#unstable
  }

  of(input: unknown): SchemaProbe {
    return new SchemaProbe(input, this.#read, this.budget)
  }

  field(name: string): unknown {
    return fieldOf(Object(this.output), name)
  }

  /** Narrows this to one field or element: `from` in the input, and `to` in the output. */
  part(from: Path[0], to = from): SchemaProbe {
    const { input } = this
    const isElement = Array.isArray(input)
    let length: number | undefined
    const holderOf = (value: unknown): unknown => {
      if (!isElement) return mergeFields(input, { [from]: value })
      // If the schema rejects a single element, repeat it: the array may have a minimum length.
      length ??= this.#read([valueAt(input, [from])]).output
        ? 1
        : Math.min(input.length, PROBED_FIELDS_MAX)
      return Array(length).fill(value)
    }
    const read: Read = (value) => {
      const outcome = this.#read(holderOf(value))
      return { ...outcome, output: valueAt(outcome.output, [isElement ? 0 : to]) }
    }
    const outcome = { output: valueAt(this.output, [to]), rejected: [] }
    return new SchemaProbe(valueAt(input, [from]), read, this.budget, outcome)
  }

  /**
   * Returns the paths at which the schema's output changes for another input, or null if the schema
   * rejects that input. A difference counts only if it recurs `rounds` times, which excludes
   * timestamps and random values.
   */
  changesWith(input: unknown, rounds = 1, counts = (_: Path) => true): Path[] | null {
    const { output } = this.of(input)
    if (output === undefined) return null
    let paths = differences(this.output, output).filter(counts)
    for (let round = 0; round < rounds && paths.length > 0; round++) {
      const other = round === 0 ? output : this.of(input).output
      const again = this.of(this.input).output
      paths = paths.filter((path) => this.isAt(path, again) && !this.isAt(path, other))
    }
    return paths
  }

  isSameWith(input: unknown, rounds = 1): boolean {
    return this.changesWith(input, rounds)?.length === 0
  }

  isAt(path: Path, output: unknown): boolean {
    return isEqual(valueAt(this.output, path), valueAt(output, path))
  }
}

export function probeSchema(row: unknown, schema: Schema<unknown>, place: Place): SchemaProbe {
  const budget = new WorkBudget(place)
  const read: Read = (input) => {
    budget.spend(sizeOf(input))
    return runSchema(cloneOf(input), schema)
  }
  return new SchemaProbe(row, read, budget)
}

/**
 * Limits how much data one write may pass through the schema. Optional probes stop first, and the
 * fields that they would have examined are kept.
 */
class WorkBudget {
  readonly #place: Place
  #spent = 0
  #limit = 0

  constructor(place: Place) {
    this.#place = place
  }

  get allowsSearch(): boolean {
    return this.#spent < this.#limit
  }

  spend(values: number): void {
    this.#spent += values
    this.#limit = Math.max(this.#limit, BUDGET.values + BUDGET.rows * values)
    if (this.#spent <= 3 * this.#limit) return
    const message = 'the schema changes too many fields of the stored row: replace it with `set`'
    throw new TablesError('TooLarge', message, this.#place)
  }
}

function sizeOf(value: unknown, parents: readonly unknown[] = []): number {
  if ((!isPlainObject(value) && !Array.isArray(value)) || parents.includes(value)) return 1
  const chain = [...parents, value]
  return Object.values(value).reduce((sum: number, member) => sum + sizeOf(member, chain), 1)
}
