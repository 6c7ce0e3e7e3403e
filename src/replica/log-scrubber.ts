/**
 * Periodically verifies a replica's log segments, as scrubber.ts does for its snapshot. For a small
 * store the log may be the only copy on disk for months. If a segment is corrupted, the core
 * rewrites the log from memory, and the old segments are deleted.
 */
import type { FileError, FileSystem } from '../wal/file-system.js'
import { segmentName } from '../wal/segments.js'
import { WAL_CORRUPT, type WrittenSegment } from '../wal/written-segment.js'
import { SCRUB_LIMITS, type ScrubLimits } from './scrubber.js'
import type { Surroundings } from './surroundings.js'

interface LogScrubberSetup extends Surroundings {
  readonly disk: FileSystem
  readonly limits?: ScrubLimits | undefined
  segments(): readonly WrittenSegment[]
  /** Asks the core to rewrite the log. It is called repeatedly until the log is rewritten. */
  replace(): void
}

/** A segment to verify in this pass, up to the length that it had when the pass began. */
interface Queued {
  readonly segment: WrittenSegment
  readonly end: number
  /** The offset at which verification of the segment continues. */
  at: number
  /** True if the last read failed. A second consecutive failure counts as corruption. */
  hasFailed: boolean
}

export class LogScrubber {
  /** Bytes verified, corrupted segments found, and corrupted segments replaced. */
  readonly counts = { bytes: 0, damaged: 0, repaired: 0 }
  readonly #setup: LogScrubberSetup
  readonly #limits: ScrubLimits
  readonly #damaged = new Set<WrittenSegment>()
  #queue: Queued[] = []
  /** When the next read, the next pass over the log, and the next rewrite request are due. */
  readonly #dueAt = { part: 0, pass: 0, request: 0 }
  #hurries = false
  #isBusy = false
  #stopped = false

  constructor(setup: LogScrubberSetup) {
    this.#setup = setup
    this.#limits = setup.limits ?? SCRUB_LIMITS
    // Startup has just read the whole log, so the first pass can wait.
    this.#dueAt.pass = setup.clock.now() + this.#limits.passMs
  }

  /** Number of corrupted segments that a restart would read. */
  get damagedFiles(): number {
    return this.#damaged.size
  }

  get isVerifying(): boolean {
    return this.#queue.length > 0
  }

  /** Starts to verify the whole log without rate limiting. */
  hurry(): void {
    this.#hurries = true
    this.#beginPass(this.#setup.clock.now())
  }

  /** Verifies first any segments that are missing from `names`, the WAL directory's listing. */
  compareWith(names: readonly string[]): void {
    for (const segment of this.#setup.segments()) {
      if (names.includes(segmentName(segment.number)) || this.#damaged.has(segment)) continue
      const others = this.#queue.filter((one) => one.segment !== segment)
      this.#queue = [{ segment, end: segment.end, at: 0, hasFailed: true }, ...others]
    }
  }

  /** Runs the work that is due. Call it at each tick. */
  advance(): void {
    if (this.#stopped) return
    const now = this.#setup.clock.now()
    const dueAt = this.#dueAt
    if (this.#damaged.size > 0) this.#repair(now)
    if (this.#isBusy) return
    if (this.#queue.length === 0 && now >= dueAt.pass) this.#beginPass(now)
    while (this.#queue[0]?.segment.isObsolete === true) this.#queue.shift()
    const [next] = this.#queue
    if (next === undefined) return
    if (this.#hurries || next.hasFailed || now >= dueAt.part) this.#verifyPart(next, now)
  }

  stop(): void {
    this.#stopped = true
  }

  #beginPass(now: number): void {
    this.#dueAt.pass = now + this.#limits.passMs
    this.#queue = this.#setup
      .segments()
      .map((segment) => ({ segment, end: segment.end, at: 0, hasFailed: false }))
  }

  #verifyPart(next: Queued, now: number): void {
    this.#isBusy = true
    this.#dueAt.part = now + this.#limits.partMs
    next.segment.verifyPart(this.#setup.disk, next.at, (error, bytes) => {
      if (this.#stopped) return
      this.#isBusy = false
      const isFinal = error !== null && next.hasFailed
      if (isFinal) this.#failed(next.segment, error)
      next.hasFailed = error !== null
      next.at += bytes ?? 0
      this.counts.bytes += bytes ?? 0
      // Remove the segment by identity, because a new pass may have replaced the queue meanwhile.
      if (isFinal || next.at >= next.end) this.#queue = this.#queue.filter((one) => one !== next)
      this.advance()
    })
  }

  #failed(segment: WrittenSegment, { code, message }: FileError): void {
    const { log } = this.#setup
    const about = { code, file: segment.path }
    // Ignore a segment that was deleted while it was read, or that is already reported.
    if (segment.isObsolete || this.#damaged.has(segment)) return
    if (code !== WAL_CORRUPT) return log.warn(about, `cannot verify a file: ${message}`)
    this.#damaged.add(segment)
    this.counts.damaged++
    log.error(
      about,
      `${message}; writing the log again from memory. Keep this node running until that is done, and check the disk`,
    )
  }

  #repair(now: number): void {
    const { log, events } = this.#setup
    for (const segment of this.#damaged) {
      if (this.#setup.segments().includes(segment)) continue
      this.#damaged.delete(segment)
      this.counts.repaired++
      events.note({ rule: 'recovery', event: 'log-replaced' })
      log.warn({ file: segment.path }, 'the damaged segment of the log is replaced')
    }
    if (now < this.#dueAt.request || [...this.#damaged].every(({ isObsolete }) => isObsolete))
      return
    this.#dueAt.request = now + this.#limits.partMs
    const [{ path } = { path: '' }] = this.#damaged
    // Request the rewrite only if the WAL directory still exists. Otherwise the rewrite would fail,
    // and stop the node before an operator can save a backup.
    this.#setup.disk.list(path.slice(0, path.lastIndexOf('/')), (error) => {
      if (error === null && !this.#stopped) this.#setup.replace()
    })
  }
}
