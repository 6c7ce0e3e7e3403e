/** Detects when a stream stops transferring bytes. A redial closes a stream only after that. */

/** A stream is quiet after this time without a received byte or an acknowledged upload. */
const QUIET_MS = 1_500

export class StreamActivity {
  #activeAt = Number.NEGATIVE_INFINITY
  #timer: NodeJS.Timeout | undefined

  /** Whether a call of `whenQuiet` is pending. */
  get isAwaited(): boolean {
    return this.#timer !== undefined
  }

  /** Records that bytes were transferred, in either direction. */
  note(): void {
    this.#activeAt = performance.now()
  }

  /** Calls `onQuiet` once the stream is quiet, which may be at once. */
  whenQuiet(onQuiet: () => void): void {
    this.stop()
    const leftMs = Math.ceil(this.#activeAt + QUIET_MS - performance.now())
    if (leftMs <= 0) return onQuiet()
    // `setImmediate` lets bytes that arrived during a process pause be read first.
    const check = (): void => {
      if (this.#timer === timer) this.whenQuiet(onQuiet)
    }
    const timer = setTimeout(() => setImmediate(check), leftMs).unref()
    this.#timer = timer
  }

  /** Cancels `whenQuiet`. */
  stop(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }
}
