/** The public types of indexes. See docs/tables/indexes.md. */
import type { CallOptions, Key, Range, Start } from './api.js'

/** The top-level fields of a row that can be indexed. */
export type IndexField<Row> = unknown extends Row
  ? string
  : Row extends Date | readonly unknown[]
    ? never
    : Row extends object
      ? { [F in keyof Row]-?: Row[F] extends Indexable ? F : never }[keyof Row] & string
      : never

/** The values by which an index can order rows. A row with null or undefined is left out. */
type Indexable = string | number | boolean | Date | null | undefined

/** The declaration of one index. */
export interface IndexOptions<Row> {
  /** The indexed fields, in sort order. Rows with a missing or null field are not indexed. */
  readonly on: readonly [IndexField<Row>, ...IndexField<Row>[]]
  /** A write fails as `Duplicate` if it gives two rows the same values. Default: false. */
  readonly unique?: boolean | undefined
}

/** Indexes by name. A name has up to 64 letters, digits, `_` and `-`. */
export type Indexes<Row> = Readonly<Record<string, IndexOptions<Row>>>

/** Makes a misspelt index option a type error. TypeScript would accept it in an inferred type. */
export type OnlyKnown<I> = {
  readonly [N in keyof I]: Record<Exclude<keyof I[N], keyof IndexOptions<unknown>>, never>
}

/** The type of a row's field, as an index holds it. */
type ValueOf<Row, F> = unknown extends Row
  ? NonNullable<Indexable>
  : Row extends unknown
    ? F extends keyof Row
      ? NonNullable<Row[F]>
      : never
    : never
/** The types of an index's fields, as a tuple. */
type ValuesOf<Row, On> = { readonly [At in keyof On]: ValueOf<Row, On[At]> }

/** The value of the first field, or a tuple with the values of the first fields. */
export type IndexBound<Values> = Values extends readonly [infer First, ...unknown[]]
  ? First | Start<Values>
  : never

/** The options of every query on an index. */
export interface IndexQueryOptions {
  /**
   * Accepts an index that misses rows until `db.rewrite` has stored them as the schema reads them.
   * The query then finds rows by their stored values. Default: false, so it fails as `Invalid`.
   */
  readonly allowIncomplete?: boolean | undefined
}

/** Selects the rows that an index returns. The bounds apply to the indexed values. */
export interface IndexListOptions<Values> extends Range<IndexBound<Values>>, IndexQueryOptions {
  /** The `next` of the previous page. */
  readonly after?: string | null | undefined
  /** The maximum number of rows. Default: no limit. */
  readonly limit?: number | undefined
  /** Lists in descending order. Default: false. */
  readonly reverse?: boolean | undefined
}

/** An index, as in `users.by.team`. Queries wait until it is filled, up to the call's timeout. */
export interface Index<Row, K, Values> {
  /** Returns `[key, row]` pairs, ordered by the indexed values and then by key. */
  list(options?: IndexListOptions<Values>): Promise<[K, Row][]>
  /** Like `list`, but also returns a URL-safe cursor, `next`, if more rows follow. */
  page(
    options: IndexListOptions<Values> & { readonly limit: number },
  ): Promise<{ rows: [K, Row][]; next: string | undefined }>
  /** Returns the number of rows, without fetching them. */
  count(range?: Range<IndexBound<Values>> & IndexQueryOptions): Promise<number>
}

/** The values of all fields of an index, as a tuple. A single field needs no tuple. */
type AllOf<Values> = Values extends readonly [infer Only] ? Only | Values : Values

/** An index with `unique: true`, in which each value identifies at most one row. */
export interface UniqueIndex<Row, K, Values> extends Index<Row, K, Values> {
  /** Returns the row with this value, or with this tuple of values. */
  get(value: AllOf<Values>, options: IndexQueryOptions): Promise<Row | undefined>
  /** Without options, `get` can also be a callback, as in `emails.map(users.by.email.get)`. */
  get(value: AllOf<Values>): Promise<Row | undefined>
  /** Returns the key of the row with this value, or with this tuple of values. */
  keyOf(value: AllOf<Values>, options: IndexQueryOptions): Promise<K | undefined>
  /** Without options, `keyOf` can also be a callback. */
  keyOf(value: AllOf<Values>): Promise<K | undefined>
}

/** Adds `by` to a table that has indexes. */
export type By<Part, Row, K> = Part extends { readonly indexes: infer I }
  ? {
      /** The indexes of the table. */
      readonly by: {
        readonly [N in keyof I]: I[N] extends { readonly on: infer On }
          ? I[N] extends { readonly unique: true }
            ? UniqueIndex<Row, K, ValuesOf<Row, On>>
            : Index<Row, K, ValuesOf<Row, On>>
          : never
      }
    }
  : unknown

/** An index as recorded in the store. */
export interface StoredIndex {
  /** The name of the table that has the index. */
  readonly table: string
  /** The name of the index, as in `by.NAME`. */
  readonly name: string
  /** The indexed fields, in sort order. */
  readonly on: readonly string[]
  /** Whether it rejects two rows with the same values. */
  readonly unique: boolean
  /** The index's state. `mending` is like `filling`, but also removes incorrect entries. */
  readonly state: 'filling' | 'mending' | 'ready' | 'dropping'
  /**
   * `unchecked` until an instance with a schema has scanned the rows of a new index. `incomplete` if
   * it has found rows that need `db.rewrite`. Otherwise absent.
   */
  readonly coverage?: 'unchecked' | 'incomplete'
}

/** The options of `db.verifyIndex`. `timeoutMs` applies to each batch. */
export interface VerifyOptions extends CallOptions {
  /** Rebuilds the index if entries are missing or stale. Its queries wait in the meantime. */
  readonly repair?: boolean | undefined
}

/** The findings of `verifyIndex`, before any repair. Each list has at most 100 entries. */
export interface IndexReport {
  /** The number of rows in the table. */
  rows: number
  /** Rows that are missing from the index. */
  missing: Key[]
  /** Rows that are indexed under outdated values, or that no longer exist. */
  stale: Key[]
  /** Rows with a value that cannot be indexed. */
  unindexable: Key[]
  /** Pairs of rows that have the same values under a unique index. */
  duplicates: [Key, Key][]
  /**
   * Rows whose indexed fields read differently under this layout's schema than they are stored.
   * They need `db.rewrite`. Absent if there are none.
   */
  outdated?: Key[]
}
