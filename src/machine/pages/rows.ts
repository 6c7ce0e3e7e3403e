/** A table of numbers outside the JavaScript heap, allocated in small blocks. */

const PART_BITS = 10
const PART_ROWS = 1 << PART_BITS

export class NumberTable {
  readonly #fields: number
  readonly #parts: (Float64Array | null)[] = []

  constructor(fields: number) {
    this.#fields = fields
  }

  /** Returns the field's value, or 0 if it was never set. */
  get(row: number, field: number): number {
    const part = this.#parts[row >> PART_BITS]
    // `floor` returns a small integer where possible, which V8 stores without boxing.
    return Math.floor(part?.[this.#fields * (row % PART_ROWS) + field] ?? 0)
  }

  set(row: number, field: number, value: number): void {
    const number = row >> PART_BITS
    while (this.#parts.length <= number) this.#parts.push(null)
    const part = this.#parts[number] ?? new Float64Array(this.#fields * PART_ROWS)
    this.#parts[number] = part
    part[this.#fields * (row % PART_ROWS) + field] = value
  }
}
