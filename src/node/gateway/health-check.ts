/** Tracks whether the cluster responds, from clients' requests and from a periodic probe. */
import { messageOf } from '../../base/error-code.js'

/** The interval between probes, and the grace period before a failure at startup is reported. */
const REQUEST_EVERY_MS = 3_000
/** After this time without a reply, the cluster counts as unavailable. */
const ANSWER_AGE_MS_MAX = 10_000
const CHECK_EVERY_MS = 500

export interface HealthCheckParts {
  /** Monotonic milliseconds. */
  now(): number
  /** Sends a probe. Resolves once f+1 replicas have replied, and rejects on a timeout. */
  request(): Promise<void>
  /** Called when the cluster starts or stops responding. `why` is the last probe's error. */
  changed(answers: boolean, why: string | null): void
}

export class HealthCheck {
  readonly #parts: HealthCheckParts
  readonly #startedAt: number
  #answeredAt: number | null = null
  #requesting = false
  #requestedAt = Number.NEGATIVE_INFINITY
  /** The health that was last reported through `changed`, or null before the first report. */
  #reported: boolean | null = null
  /** The error of the last request, if it failed. */
  #why: string | null = null
  #timer: NodeJS.Timeout | null = null

  constructor(parts: HealthCheckParts) {
    this.#parts = parts
    this.#startedAt = parts.now()
  }

  get answers(): boolean {
    return this.#answeredAt !== null && this.#parts.now() - this.#answeredAt < ANSWER_AGE_MS_MAX
  }

  start(): void {
    this.#timer = setInterval(() => this.check(), CHECK_EVERY_MS)
    this.check()
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer)
  }

  /** Called whenever f+1 replicas have replied to any request. */
  answered(): void {
    this.#answeredAt = this.#parts.now()
    this.#why = null
    this.#report(true)
  }

  /** Probes now. Resolves with null if the cluster responds, and otherwise with the reason. */
  ask(): Promise<string | null> {
    return this.#parts.request().then(() => null, messageOf)
  }

  check(): void {
    const { answers } = this
    const starting =
      this.#reported === null && this.#parts.now() - this.#startedAt < REQUEST_EVERY_MS
    if (!answers && !starting) this.#report(false)
    const now = this.#parts.now()
    const earliest = Math.min(this.#requestedAt, this.#answeredAt ?? Number.NEGATIVE_INFINITY)
    if (this.#requesting || now - earliest < REQUEST_EVERY_MS) return
    this.#requesting = true
    this.#requestedAt = now
    this.#parts
      .request()
      .catch((error: unknown) => {
        this.#why = error instanceof Error ? error.message : String(error)
      })
      .finally(() => {
        this.#requesting = false
      })
  }

  #report(answers: boolean): void {
    if (this.#reported === answers) return
    this.#reported = answers
    this.#parts.changed(answers, this.#why)
  }
}
