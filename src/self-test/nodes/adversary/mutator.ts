/**
 * Changes one random field of plain data. It knows no protocol: it learns the fields and plausible
 * values from what it observes, so a new field or message is covered without a change here.
 */
import { concat, EMPTY } from '../../../base/bytes.js'
import { chance, nextInt, pick, type RandomState, shuffled } from '../../../base/random.js'

/** The number of values that are kept for each field name and shape. The oldest is evicted. */
const SAMPLES_MAX = 16
/** Lengths by which a byte field is padded. The largest exceeds the size limit of a request. */
const PADDING_BYTES = [1, 16, 8 * 1024, 3 * 1024 * 1024]
/** Each run draws a weight for each field name, so that it tests a few fields in depth. */
const FIELD_WEIGHTS = [1, 1, 1, 8]

export class Mutator {
  readonly #random: RandomState
  readonly #weights = new Map<string, number>()
  /** Observed values by field name and shape, so that common ones do not displace rare ones. */
  readonly #samples = new Map<string, Map<string, unknown[]>>()
  readonly #observed = new WeakSet<object>()

  constructor(random: RandomState) {
    this.#random = random
  }

  /** Remembers the value and all of its parts. */
  observe(value: unknown, field = ''): void {
    const byShape = this.#samples.get(field) ?? new Map<string, unknown[]>()
    const shape = isRecord(value) ? Object.keys(value).join() : typeof value
    const samples = byShape.get(shape) ?? []
    this.#samples.set(field, byShape.set(shape, samples))
    if (!samples.includes(value) && samples.push(value) > SAMPLES_MAX) samples.shift()
    if (Array.isArray(value)) for (const item of value) this.observe(item, `${field}[]`)
    if (!isRecord(value)) return
    this.#observed.add(value)
    for (const [name, part] of Object.entries(value)) this.observe(part, name)
  }

  /** Whether the object was observed as it is, and not changed by `mutate` at any depth. */
  isOriginal(value: object): boolean {
    return this.#observed.has(value)
  }

  /** Returns a changed copy, which may lack a field that its type requires. */
  mutate<T extends object>(value: T): T {
    return this.#changed(value, '') as T
  }

  #field(value: unknown, field: string): unknown {
    const isReplaced = value === null || chance(this.#random, 0.15)
    return isReplaced ? this.#sample(field) : this.#changed(value, field)
  }

  #changed(value: unknown, field: string): unknown {
    if (typeof value === 'number') return this.#number(value)
    if (typeof value === 'boolean') return !value
    if (typeof value === 'string')
      return pick(this.#random, ['', `${value}\u{1f4a5}`, `${value.slice(1)}0`, '__proto__'])
    if (value instanceof Uint8Array) return this.#bytes(value)
    if (Array.isArray(value)) return this.#list(value, `${field}[]`)
    return isRecord(value) ? this.#record(value, field) : value
  }

  #sample(field: string): unknown {
    const byShape = this.#samples.get(field)
    return byShape && pick(this.#random, pick(this.#random, [...byShape.values()]))
  }

  #number(value: number): number {
    const power = 2 ** nextInt(this.#random, 1, 52)
    const near = [value + 1, Math.max(0, value - 1), value + nextInt(this.#random, 2, 300)]
    return pick(this.#random, [0, 0, 1, ...near, power, Number.MAX_SAFE_INTEGER])
  }

  #bytes(bytes: Uint8Array): Uint8Array {
    const at = nextInt(this.#random, 0, bytes.length)
    const [head, tail] = [bytes.subarray(0, at), bytes.subarray(at)]
    const byte = Uint8Array.of(
      pick(this.#random, [0, 1, 0x80, 0xff, nextInt(this.#random, 0, 255)]),
    )
    const padding = pick(this.#random, PADDING_BYTES)
    return this.#oneOf(
      () => EMPTY,
      () => head,
      () => concat([head, byte, tail.subarray(1)]),
      () => concat([head, byte, tail.subarray(1)]),
      () => concat([head, byte, tail]),
      () => concat([head, tail.subarray(1)]),
      () => concat([bytes, new Uint8Array(padding)]),
    )
  }

  #list(items: readonly unknown[], field: string): readonly unknown[] {
    if (items.length === 0) return [this.#sample(field)]
    const at = nextInt(this.#random, 0, items.length - 1)
    if (chance(this.#random, 0.7)) return items.with(at, this.#field(items[at], field))
    return this.#oneOf(
      () => [],
      () => items.toSpliced(at, 1),
      () => items.toSpliced(at, 0, this.#sample(field)),
      () => [...items, this.#sample(field)],
      () => [...items, items[at]],
      () => shuffled(this.#random, items),
    )
  }

  /** Changes a field, or adds or removes one by comparison with another record of the same kind. */
  #record(record: Readonly<Record<string, unknown>>, field: string): object {
    const sample = this.#sample(field)
    const other = isRecord(sample) && field !== '' ? sample : record
    const name = this.#weighted(Object.keys({ ...record, ...other }))
    const { [name]: value, ...rest } = record
    if (value === undefined) return { ...record, [name]: other[name] }
    return name in other ? { ...record, [name]: this.#field(value, name) } : rest
  }

  #weighted(names: readonly string[]): string {
    const repeated = names.flatMap((name) => {
      const weight = this.#weights.get(name) ?? pick(this.#random, FIELD_WEIGHTS)
      this.#weights.set(name, weight)
      return Array.from({ length: weight }, () => name)
    })
    return pick(this.#random, repeated)
  }

  #oneOf<T>(...choices: (() => T)[]): T {
    return pick(this.#random, choices)()
  }
}

export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  const isObject = typeof value === 'object' && value !== null
  return isObject && !Array.isArray(value) && !(value instanceof Uint8Array)
}
