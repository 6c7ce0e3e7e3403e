/** The recent responses of one endpoint. They show whether a call waits in a queue that moves. */

const RESOLUTION_MS = 50
/** The oldest sample is dropped for a new one. */
const SAMPLES_MAX = 64

export class ResponseHistory {
  /** Ascending in both times (monotonic ms). */
  readonly #samples: { readonly sentAt: number; readonly receivedAt: number }[] = []

  record(sentAt: number, receivedAt: number): void {
    const samples = this.#samples
    let last = samples.at(-1)
    for (; last !== undefined && last.sentAt >= sentAt; last = samples.at(-1)) samples.pop()
    if (last !== undefined && receivedAt - last.receivedAt < RESOLUTION_MS) return
    if (samples.push({ sentAt, receivedAt }) > SAMPLES_MAX) samples.shift()
  }

  /** Returns when the endpoint last responded to a call that was sent no later than `sentAt`. */
  progressAt(sentAt: number): number {
    const sample = this.#samples.findLast((one) => one.sentAt <= sentAt)
    return sample?.receivedAt ?? Number.NEGATIVE_INFINITY
  }
}
