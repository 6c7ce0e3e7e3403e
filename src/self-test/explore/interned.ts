/** Assigns small numbers to texts, and keeps a value for each. */
export class InternTable<T> {
  readonly #numbers = new Map<string, number>()
  readonly #items: T[] = []

  get size(): number {
    return this.#items.length
  }

  /** Returns the text's number, and calls `make` if it is new. Numbers start at 1; 0 is none. */
  number(text: string, make: () => T): number {
    const known = this.#numbers.get(text)
    if (known !== undefined) return known
    this.#items.push(make())
    this.#numbers.set(text, this.#items.length)
    return this.#items.length
  }

  at(number: number): T {
    const item = this.#items[number - 1]
    if (item === undefined) throw new RangeError(`no number ${number}`)
    return item
  }
}
