/** The byte ranges of a transfer that the receiver already has. Both sides skip them. */
export class PresentRanges {
  /** The length of each range, by its offset. */
  readonly #lengths = new Map<number, number>()

  add(offset: number, bytes: number): void {
    this.#lengths.set(offset, bytes)
  }

  /** Returns the first offset from this one on that has to be sent. */
  skip(offset: number): number {
    let at = offset
    for (let bytes = this.#lengths.get(at); bytes; bytes = this.#lengths.get(at)) at += bytes
    return at
  }
}
