/** Gives equal values the same small integer, starting at 0. */
export class Interner<V> {
  readonly #textOf: (value: V) => string
  readonly #values: V[] = []
  readonly #ids = new Map<string, number>()

  /** `textOf` returns the same text exactly for equal values. */
  constructor(textOf: (value: V) => string) {
    this.#textOf = textOf
  }

  idOf(value: V): number {
    const text = this.#textOf(value)
    const known = this.#ids.get(text)
    if (known !== undefined) return known
    this.#ids.set(text, this.#values.length)
    return this.#values.push(value) - 1
  }

  at(id: number): V {
    return this.#values[id] as V
  }
}
