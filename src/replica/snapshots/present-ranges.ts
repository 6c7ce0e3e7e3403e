/** The byte ranges of a snapshot transfer that the receiver already has. Both sides skip them. */
export class PresentRanges {
  /** The length of each range, by its offset. */
  readonly #lengths = new Map<number, number>()

  add(offset: number, bytes: number): void {
    this.#lengths.set(offset, bytes)
  }

  /** Returns the first offset at or after `offset` that the receiver does not have. */
  skip(offset: number): number {
    let at = offset
    for (let bytes = this.#lengths.get(at); bytes; bytes = this.#lengths.get(at)) at += bytes
    return at
  }
}
