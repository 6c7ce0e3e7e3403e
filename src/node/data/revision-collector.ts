/** Frees what compactions have removed, in slices of time. */
import { goDuration } from '../../base/go-duration.js'
import type { Log } from '../../base/log.js'

interface SliceClock {
  readonly now: () => number
  readonly soon: (task: () => void) => void
}

/** The length of one time slice. Even with a V8 garbage collection pause, it stays below 5 ms. */
const SLICE_MS = 1
/**
 * How many revisions are freed between two clock readings. After a restart, freeing one revision
 * may read two pages from disk.
 */
const EVENTS_PER_CLOCK_READ = 16

export interface CompactionTimes {
  slice(ms: number): void
  /** Time from the start of the first slice of a compaction to the end of the last. */
  compacted(ms: number): void
}

/** Logs each compaction with etcd's messages. Overlapping ones share one "finished" line. */
export function loggedCompactions(
  times: CompactionTimes,
  log: Log,
): CompactionTimes & { begins(revision: number): void } {
  let unfinished: number | null = null
  return {
    begins: (revision) => {
      unfinished = revision
      log.info({ revision }, 'compact tree index')
    },
    slice: (ms) => times.slice(ms),
    compacted: (ms) => {
      times.compacted(ms)
      if (unfinished === null) return
      const fields = { 'compact-revision': unfinished, took: goDuration(ms) }
      log.info(fields, 'finished scheduled compaction')
      unfinished = null
    },
  }
}

/**
 * Frees the revisions that compactions removed. It works in short slices, so that requests are
 * served in between and an idle node frees them as well.
 */
export class RevisionCollector {
  readonly #collect: (eventsMax: number) => boolean
  readonly #now: () => number
  readonly #soon: (task: () => void) => void
  readonly #times: CompactionTimes | null
  #due = false
  #began: number | null = null

  /** `collect` frees up to `eventsMax` revisions and returns whether there are more. */
  constructor(
    collect: (eventsMax: number) => boolean,
    host: SliceClock,
    times: CompactionTimes | null = null,
  ) {
    this.#collect = collect
    this.#now = host.now
    this.#soon = host.soon
    this.#times = times
  }

  /** Starts freeing compacted revisions in the background, unless that is already running. */
  start(): void {
    if (this.#due) return
    this.#due = true
    this.#soon(() => {
      this.#due = false
      const from = this.#now()
      this.#began ??= from
      let more = true
      let now = from
      while (more && now < from + SLICE_MS) {
        more = this.#collect(EVENTS_PER_CLOCK_READ)
        now = this.#now()
      }
      this.#times?.slice(now - from)
      if (more) this.start()
      else {
        this.#times?.compacted(now - this.#began)
        this.#began = null
      }
    })
  }
}
