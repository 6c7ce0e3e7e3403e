/** A background task of the archiver, which remembers its last failure. */
import { AssertionError } from '../../base/assert.js'
import { messageOf } from '../../base/error-code.js'
import type { Node } from '../node.js'
import { type ArchiveFailure, ObjectError } from './objects.js'
import { UploadInterruptedError } from './upload.js'

/** The backoff after a failure doubles from `min` to the limit for that kind of failure. */
const RETRY_MS = { min: 500, transient: 5_000, permanent: 30_000 }

/** Runs one asynchronous task at a time, with exponential backoff after failures. */
export class RetryingTask {
  work: Promise<void> | null = null
  dueAt = 0
  failure: (ArchiveFailure & { readonly since: number; readonly isFatal: boolean }) | null = null
  #pauseMs = 0
  readonly #node: Node

  constructor(node: Node) {
    this.#node = node
  }

  isFree(now: number): boolean {
    return this.work === null && now >= this.dueAt
  }

  run(work: () => Promise<void>): void {
    const succeeded = (): void => {
      this.failure = null
      this.#pauseMs = 0
    }
    this.work = work()
      .then(succeeded, (error: unknown) => this.#failed(error))
      .finally(() => {
        this.work = null
      })
  }

  #failed(error: unknown): void {
    const { life, log } = this.#node
    const now = life.clock.now()
    const { why, next, isPermanent } = failureOf(error)
    const isQuiet = error instanceof UploadInterruptedError || life.hasEnded
    const msMax = isPermanent && !isQuiet ? RETRY_MS.permanent : RETRY_MS.transient
    this.#pauseMs = Math.min(msMax, Math.max(RETRY_MS.min, 2 * this.#pauseMs))
    this.dueAt = now + this.#pauseMs
    if (isQuiet) return
    if (why !== this.failure?.why)
      log.warn(
        error instanceof ObjectError ? { why } : { err: error },
        'an archive operation failed',
      )
    const isFatal = error instanceof AssertionError
    this.failure = { why, next, isPermanent, isFatal, since: this.failure?.since ?? now }
  }
}

function failureOf(error: unknown): Required<ArchiveFailure> {
  if (error instanceof ObjectError) return error
  if (error instanceof AssertionError)
    return {
      why: `archiving has stopped after a failed assertion: ${error.message}`,
      next: 'save a backup, restart this member, and report the bug with its log',
      isPermanent: true,
    }
  return { why: messageOf(error), next: 'read the log of this member', isPermanent: true }
}
