/** Bounds a read by its bytes, which a Range of etcd cannot do. */

/** The client refuses a larger answer by its header, and the read then asks for fewer keys. */
export const BUDGETED_ANSWER = { answerBytesMax: 8 * 1024 * 1024 } as const

/** A read ends with the entry that spends its budget, so it returns at least one. */
export class Budget {
  #bytesLeft: number

  constructor(bytes: number) {
    this.#bytesLeft = bytes
  }

  /** The read may have left entries out. */
  get isSpent(): boolean {
    return this.#bytesLeft <= 0
  }

  spend(bytes = this.#bytesLeft): void {
    this.#bytesLeft -= bytes
  }
}
