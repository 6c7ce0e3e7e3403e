/** One run of a function on a snapshot: what it read, what it wants to write, and how it ended. */
import { hasKind, TablesError } from './errors.js'
import { contains, placeOf, type Span, successorOf } from './paths.js'
import type { Snapshot } from './snapshot.js'
import type { Entry } from './store.js'

/** Ends a function that polls a row, which cannot change while it runs. */
const READS_MAX = 10_000
const RULE = 'inside a transaction, await only the tables, and touch nothing else'

/** Texts by path. Undefined deletes. */
export type Writes = Map<string, string | undefined>

export type Body<R = unknown> = (run: Run) => Promise<R>

export type Outcome<R = unknown> =
  | { readonly type: 'Returned'; readonly value: R }
  | { readonly type: 'Threw'; readonly error: unknown }
  /** The store was unavailable for a read. */
  | { readonly type: 'Interrupted'; readonly error: unknown }

interface Listing extends Span {
  readonly entries: readonly Entry[]
  /** Whether the commit depends on it. */
  readonly isCompared: boolean
}

export interface Page {
  readonly limit: number
  readonly reverse?: boolean
  readonly isCompared?: boolean
}

export class Run {
  readonly snapshot: Snapshot
  /** The revision of each path that was read from the snapshot, or 0 if it was absent. */
  readonly reads = new Map<string, number>()
  readonly listings: Listing[] = []
  readonly writes: Writes = new Map()
  /** Of the functions before it in the same commit. */
  readonly #earlier: Writes
  #end: ((outcome: Outcome<never>) => void) | null = null
  #watchdog: NodeJS.Immediate | undefined
  #openReads = 0
  #readsLeft = READS_MAX
  #lastPath: string | null = null

  constructor(snapshot: Snapshot, earlier: Writes = new Map()) {
    this.snapshot = snapshot
    this.#earlier = earlier
  }

  execute<R>(body: Body<R>): Promise<Outcome<R>> {
    return new Promise((resolve) => {
      const end = (outcome: Outcome<R>): void => {
        if (this.#end === null) return
        this.#end = null
        clearImmediate(this.#watchdog)
        if (outcome.type !== 'Returned') this.writes.clear()
        resolve(outcome)
      }
      this.#end = end
      body(this).then(
        (value) => end({ type: 'Returned', value }),
        (error) => end({ type: 'Threw', error }),
      )
      this.#expectProgress()
    })
  }

  get(path: string): Promise<string | undefined> {
    if (!this.writes.has(path)) return this.before(path)
    return this.#read(path, async () => this.writes.get(path))
  }

  /** As `get`, without the writes of this run. */
  before(path: string): Promise<string | undefined> {
    return this.#read(path, async () => {
      if (this.#earlier.has(path)) return this.#earlier.get(path)
      const [entry] = await this.snapshot.get(path)
      if (this.#end !== null) this.reads.set(path, entry?.revision ?? 0)
      return entry?.text
    })
  }

  list(span: Span, page: Page): Promise<[path: string, text: string][]> {
    const { limit, reverse = false, isCompared = true } = page
    return this.#read(span.from, async () => {
      if (limit === 0 || span.from >= span.to) return []
      const written = [...this.#earlier, ...this.writes].filter(([path]) => contains(span, path))
      const deletions = written.filter(([, text]) => text === undefined).length
      const entries = await this.snapshot.list(span, limit + deletions, reverse)
      const texts = new Map(entries.map(({ path, text }) => [path, text]))
      for (const [path, text] of written)
        if (text === undefined) texts.delete(path)
        else texts.set(path, text)
      const rows = [...texts].sort(([a], [b]) => (a < b === reverse ? 1 : -1)).slice(0, limit)
      // What lies beyond a full page has no effect on it.
      const [last] = rows[limit - 1] ?? []
      const cut = last === undefined ? {} : reverse ? { from: last } : { to: successorOf(last) }
      if (this.#end !== null) this.listings.push({ ...span, ...cut, entries, isCompared })
      return rows
    })
  }

  /** Undefined deletes. */
  set(path: string, text: string | undefined): void {
    this.#use(path)
    this.writes.set(path, text)
  }

  hasRead(path: string): boolean {
    return this.reads.has(path) || this.listings.some((span) => contains(span, path))
  }

  /** Otherwise what follows a forgotten `await` would be missing from the commit. */
  requireNoOpenRead(): void {
    if (this.#openReads > 0)
      throw this.#fail('Invalid', 'the function returned before a read: await it')
  }

  /** Runs a function, and drops its writes and its outcome. */
  async rehearse(work: () => Promise<unknown>): Promise<void> {
    const before = [...this.writes]
    await work().then(
      () => this.requireNoOpenRead(),
      () => {},
    )
    this.writes.clear()
    for (const [path, text] of before) this.set(path, text)
    this.#readsLeft = READS_MAX
  }

  /**
   * If the store fails, the run ends and the promise never settles. So a function cannot catch the
   * error, take the row for absent, and commit.
   */
  #read<T>(path: string, fetch: () => Promise<T>): Promise<T> {
    this.#use(path)
    if (this.#readsLeft-- === 0)
      this.#fail('TooLarge', `the function reads more than ${READS_MAX} times`)
    this.#openReads++
    return new Promise((resolve) => {
      fetch().then(
        (result) => {
          this.#openReads--
          this.#expectProgress()
          if (this.#end !== null) resolve(result)
        },
        (error) => {
          this.#end?.({ type: hasKind(error, 'Unavailable') ? 'Interrupted' : 'Threw', error })
        },
      )
    })
  }

  #use(path: string): void {
    if (this.#end === null)
      throw new TablesError('Invalid', `the transaction has ended: ${RULE}`, placeOf(path))
    this.#lastPath = path
  }

  /** A function that waits for anything but a read would hold up all others of its process. */
  #expectProgress(): void {
    if (this.#openReads > 0 || this.#end === null) return
    this.#watchdog ??= setImmediate(() => {
      this.#watchdog = undefined
      if (this.#openReads === 0) this.#fail('Invalid', `the function hangs: ${RULE}`)
    })
  }

  #fail(kind: 'Invalid' | 'TooLarge', message: string): TablesError {
    const place = this.#lastPath === null ? {} : placeOf(this.#lastPath)
    const error = new TablesError(kind, message, place)
    this.#end?.({ type: 'Threw', error })
    return error
  }
}
