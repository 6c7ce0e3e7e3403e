/** Records an endpoint's recent responses, to show whether a waiting call's queue is moving. */

const RESOLUTION_MS = 50
/** The maximum number of recorded responses. Beyond it, the oldest is dropped. */
const SAMPLES_MAX = 64

export class ResponseHistory {
  /** Recent responses, in ascending order of both times (monotonic ms). */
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
