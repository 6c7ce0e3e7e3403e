/** Limits the size of a read in bytes, which etcd's Range cannot do. */

/** The client aborts a response that announces more. The read is then retried with fewer keys. */
export const RESPONSE_LIMIT = { answerBytesMax: 8 * 1024 * 1024 } as const

/** A read's byte limit. The entry that exceeds it is still returned, so reads always progress. */
export class ByteBudget {
  #bytesLeft: number

  constructor(bytes: number) {
    this.#bytesLeft = bytes
  }

  /** True if the budget is exhausted, in which case the read may have omitted entries. */
  get isSpent(): boolean {
    return this.#bytesLeft <= 0
  }

  spend(bytes = this.#bytesLeft): void {
    this.#bytesLeft -= bytes
  }
}
