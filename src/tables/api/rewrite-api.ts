/** The types of `db.rewrite`. See docs/tables/migrations.md. */
import type { CallOptions, Key } from './api.js'

/** The options of `db.rewrite`. `timeoutMs` applies to each batch. Unknown options are rejected. */
export interface RewriteOptions<K = Key, Old = Record<string, unknown>> extends CallOptions {
  /** Only reports what would happen. As the first call after `openTables`, it adds no indexes. */
  readonly dryRun?: boolean | undefined
  /**
   * Receives a stored row and returns its replacement, or undefined to keep it. It must be
   * synchronous and idempotent, because it runs more than once per row, also on its own result.
   */
  readonly change?: ((old: Old, key: K) => unknown) | undefined
  /** Called after each batch with the counts so far. */
  readonly onProgress?: ((counts: RewriteCounts) => void) | undefined
}

/** The row counts of a rewrite. A dry run counts what would happen. */
export interface RewriteCounts {
  /** The number of rows examined. */
  rows: number
  /** The number of rows written. A dry run also counts duplicates that would change. */
  changed: number
  /** Rows skipped because `change` threw, or the schema, an index or a limit rejected them. */
  rejected: number
  /**
   * Rows left unchanged because their new values would violate a unique index. A dry run also
   * counts existing duplicates, once per index, and adds them only at its end.
   */
  duplicates: number
}

/** The result of `db.rewrite`. */
export interface RewriteReport<K = Key> extends RewriteCounts {
  /** Examples: the first 100 rows of each kind. */
  first: {
    changed: K[]
    rejected: { key: K; message: string }[]
    duplicates: { key: K; otherKey: K; index: string }[]
    /** Up to 100 removed fields, such as `address.fax`, each with the number of rows that lose it. */
    removed: { field: string; rows: number }[]
  }
}
