/** The types of `db.rewrite`. See docs/tables/migrations.md. */
import type { CallOptions, Key } from './api.js'

/** The options of `db.rewrite`. `timeoutMs` is for each batch. An unknown option is refused. */
export interface RewriteOptions<K = Key, Old = Record<string, unknown>> extends CallOptions {
  /** Only reports what would happen. As the first call after `openTables`, it also adds no index. */
  readonly dryRun?: boolean | undefined
  /**
   * Gets a row as it is stored, and returns the row to take in its place, or undefined to take it as it is.
   * It is synchronous, runs more than once for a row, and must leave its own result alone.
   */
  readonly change?: ((old: Old, key: K) => unknown) | undefined
  /** Gets the counts so far after each batch. */
  readonly onProgress?: ((counts: RewriteCounts) => void) | undefined
}

/** How many rows a rewrite has met. A dry run counts what would happen to them. */
export interface RewriteCounts {
  /** All rows that it has looked at. */
  rows: number
  /** Rows that it has written. A dry run also counts duplicates that would change. */
  changed: number
  /** Rows that stay as they are, because `change` has thrown, or the schema, an index or a limit rejects them. */
  rejected: number
  /**
   * Rows that stay as they are, because another has their new values under a unique index. A dry run also counts
   * those that have them already, once for each index, and only at its end.
   */
  duplicates: number
}

/** What `db.rewrite` resolves with. */
export interface RewriteReport<K = Key> extends RewriteCounts {
  /** Up to 100 rows of each kind. */
  first: {
    changed: K[]
    rejected: { key: K; message: string }[]
    duplicates: { key: K; otherKey: K; index: string }[]
    /** Up to 100 removed fields, such as `address.fax`, each with the number of rows that lose it. */
    removed: { field: string; rows: number }[]
  }
}
