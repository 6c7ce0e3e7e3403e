/**
 * The entries of one index for the rows that a transaction has written, so that its queries see
 * those writes. Each query processes only the rows written since the previous one.
 */
import type { TransactionRun, Writes } from '../commit/run.js'
import { SortedPaths } from '../commit/sorted-paths.js'
import type { IndexDefinition } from '../format/catalog.js'
import { indexEntryIfValid } from '../format/entries.js'
import type { Span } from '../format/paths.js'
import type { parseStoredValue } from '../format/values.js'

type Members = ReturnType<typeof parseStoredValue>

/** A row that the transaction writes, with its old and new value parsed. */
export interface Written {
  readonly path: string
  readonly text: string | undefined
  readonly before: Members
  readonly after: Members
}

/** Returns the rows among `paths` that the transaction has written, as they are at the call. */
type WrittenAmong = (paths: readonly string[]) => Promise<Written[]>

export class OwnEntries {
  readonly #index: IndexDefinition
  readonly #writtenAmong: WrittenAmong
  /** The paths whose write has changed since the last query. */
  readonly #changed = new Set<string>()
  /** The row's value for each entry, or undefined if the transaction removes the entry. */
  readonly #entries: Writes = new Map()
  readonly #sorted = new SortedPaths()
  /** The keys in `#entries` of each row. */
  readonly #entriesOf = new Map<string, string[]>()
  #lastQuery: Promise<unknown> = Promise.resolve()

  constructor(run: TransactionRun, index: IndexDefinition, writtenAmong: WrittenAmong) {
    this.#index = index
    this.#writtenAmong = writtenAmong
    run.followWrites((path) => this.#changed.add(path))
  }

  /**
   * Returns the entries of a span, up to the `limit` first rows. Each comes with its row's value,
   * because a concurrent `update` may change the row before the query reads it.
   */
  within(span: Span, limit: number, reverse: boolean): Promise<Writes> {
    // Concurrent queries take turns, or one could miss the writes that another is still processing.
    const query = this.#lastQuery.then(async () => {
      if (this.#changed.size > 0) await this.#catchUp()
      const found: Writes = new Map()
      let rows = 0
      for (const entry of this.#sorted.within(span, reverse)) {
        if (!this.#entries.has(entry)) continue
        const text = this.#entries.get(entry)
        found.set(entry, text)
        if (text !== undefined && ++rows >= limit) break
      }
      return found
    })
    this.#lastQuery = query
    return query
  }

  async #catchUp(): Promise<void> {
    const paths = [...this.#changed]
    this.#changed.clear()
    const rows = await this.#writtenAmong(paths)
    for (const path of paths)
      for (const entry of this.#entriesOf.get(path) ?? []) this.#entries.delete(entry)
    for (const { path, text, before, after } of rows) {
      const [old, entry] = [before, after].map((row) => indexEntryIfValid(this.#index, path, row))
      if (old !== undefined) this.#entries.set(old, undefined)
      if (entry !== undefined) this.#entries.set(entry, text)
      const entries = [old, entry].filter((one) => one !== undefined)
      this.#entriesOf.set(path, entries)
      for (const one of entries) this.#sorted.add(one)
    }
  }
}
