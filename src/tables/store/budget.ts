/** Limits the size of a read in bytes, which etcd's Range cannot do. */

/** The client rejects a larger response from its header. The read then retries with fewer keys. */
export const RESPONSE_LIMIT = { answerBytesMax: 8 * 1024 * 1024 } as const

/** A read stops after the entry that exhausts its budget, so it always returns at least one. */
export class Budget {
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
