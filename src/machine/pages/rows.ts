/** A table of numbers outside the JavaScript heap, whose memory is taken in small parts. */

const PART_ROWS = 1024

export class Rows {
  readonly #fields: number
  readonly #parts = new Map<number, Float64Array>()

  constructor(fields: number) {
    this.#fields = fields
  }

  /** Returns 0 unless it was set. */
  get(row: number, field: number): number {
    const part = this.#parts.get(Math.floor(row / PART_ROWS))
    // `floor` gives a small integer where it can, which an object holds without a box.
    return Math.floor(part?.[this.#fields * (row % PART_ROWS) + field] ?? 0)
  }

  set(row: number, field: number, value: number): void {
    const number = Math.floor(row / PART_ROWS)
    let part = this.#parts.get(number)
    if (part === undefined) {
      part = new Float64Array(this.#fields * PART_ROWS)
      this.#parts.set(number, part)
    }
    part[this.#fields * (row % PART_ROWS) + field] = value
  }
}
