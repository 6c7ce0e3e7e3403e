/**
 * Deletes obsolete segments. The oldest goes first, and each deletion is synced before
 * the next. Two of them in one sync could reach the disk in either order, and a power loss in
 * between would leave a gap.
 */
import { present } from '../base/assert.js'
import type { FileError, FileSystem } from './file-system.js'
import { segmentName } from './segments.js'

/** A segment that exists, or whose creation is queued. */
export interface Segment {
  readonly number: number
  /** The highest log index in the segment, including lost entries, or 0. */
  lastIndex: number
  /** Whether the segment begins with a State record (term, vote), as the oldest one must. */
  hasState: boolean
}

export interface RetentionOptions {
  readonly fs: FileSystem
  readonly dir: string
  readonly onFailure: (error: FileError) => void
  /** Called when the deletion of the oldest segment begins, and again when it is durable. */
  readonly onRemoval: (stage: 'begun' | 'done') => void
}

export class Retention {
  readonly #options: RetentionOptions
  #segments: Segment[]
  #through = 0
  /**
   * The newest segment whose State record is durable. It and all later ones are kept, because only
   * a State record carries over the vote from the deleted segments.
   */
  #stateDurableIn: number
  /** The segment whose first batch replaces all earlier segments, or 0 if there is none. */
  #replacing = 0
  #removing = false
  #stopped = false
  #onIdle: (() => void) | null = null

  constructor(options: RetentionOptions, segments: readonly Segment[], stateDurableIn: number) {
    this.#options = options
    this.#segments = segments.map(({ number, lastIndex, hasState }) => ({
      number,
      lastIndex,
      hasState,
    }))
    this.#stateDurableIn = stateDurableIn
  }

  get count(): number {
    return this.#segments.length
  }

  get isRemoving(): boolean {
    return this.#removing
  }

  /** The segment for new records. */
  get newest(): number {
    return present(this.#segments.at(-1)).number
  }

  begin(number: number): void {
    this.#segments.push({ number, lastIndex: 0, hasState: false })
  }

  /** Records that the newest segment's State record has been queued. */
  opens(): void {
    present(this.#segments.at(-1)).hasState = true
  }

  /** Records that the first batch of the newest segment replaces all earlier segments. */
  replaces(): void {
    this.#replacing = this.newest
  }

  appended(lastIndex: number): void {
    const newest = present(this.#segments.at(-1))
    newest.lastIndex = Math.max(newest.lastIndex, lastIndex)
  }

  stateDurable(segment: number): void {
    if (segment === this.#stateDurableIn) return
    // Without an intact State record, the segment lacks the vote from the earlier segments.
    if (!this.#segments.some(({ number, hasState }) => number === segment && hasState)) return
    this.#stateDurableIn = segment
    // The batch that replaces all earlier segments is now durable too, so they can be deleted.
    if (segment >= this.#replacing)
      for (const one of this.#segments) if (one.number < this.#replacing) one.lastIndex = 0
    this.#removeNext()
  }

  keepAll(): void {
    this.#through = -1
  }

  release(through: number): void {
    this.#through = Math.max(this.#through, through)
    this.#removeNext()
  }

  /** Starts no further deletions, and calls `idle` once the current one has finished. */
  stop(idle: () => void): void {
    this.#stopped = true
    if (this.#removing) this.#onIdle = idle
    else idle()
  }

  #removeNext(): void {
    const oldest = this.#segments[0]
    if (this.#removing || this.#stopped || oldest === undefined) return
    // Find the next segment with a State record, and delete only if all segments before it can go.
    const next = this.#segments.findIndex(({ hasState }, i) => i > 0 && hasState)
    const last = this.#segments[next]
    if (last === undefined || last.number > this.#stateDurableIn) return
    if (this.#segments.some(({ lastIndex }, i) => i < next && lastIndex > this.#through)) return
    this.#removing = true
    this.#segments.shift()
    this.#options.onRemoval('begun')
    const { fs, dir } = this.#options
    fs.unlink(`${dir}/${segmentName(oldest.number)}`, (error) => {
      if (error !== null && error.code !== 'ENOENT') return this.#removed(error)
      if (this.#stopped) return this.#removed(null)
      fs.syncDirectory(dir, (lost) => this.#removed(lost))
    })
  }

  #removed(error: FileError | null): void {
    this.#removing = false
    this.#onIdle?.()
    this.#onIdle = null
    if (this.#stopped) return
    if (error !== null) return this.#options.onFailure(error)
    this.#options.onRemoval('done')
    this.#removeNext()
  }
}
