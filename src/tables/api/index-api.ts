/** The types of indexes that a program sees. See docs/tables/indexes.md. */
import type { CallOptions, Key, Range, Start } from './api.js'

/** The top-level fields that an index can have. */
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
  /** The index is ordered by these fields. A row in which one is missing or null is not in it. */
  readonly on: readonly [IndexField<Row>, ...IndexField<Row>[]]
  /** A write fails as `Duplicate` if it gives two rows the same values. Default: false. */
  readonly unique?: boolean | undefined
}

/** Indexes by name. A name has up to 64 letters, digits, `_` and `-`. */
export type Indexes<Row> = Readonly<Record<string, IndexOptions<Row>>>

/**
 * Makes a misspelt option of an index an error, which the compiler would accept in a type that it
 * infers.
 */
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

/** Which rows an index returns. The bounds apply to the values of its fields. */
export interface IndexListOptions<Values> extends Range<IndexBound<Values>> {
  /** The `next` of the previous page. */
  readonly after?: string | null | undefined
  /** Returns at most so many rows. Default: all. */
  readonly limit?: number | undefined
  /** Lists from the highest values down. Default: false. */
  readonly reverse?: boolean | undefined
}

/**
 * An index, as in `users.by.team`. A query waits within the time of its call until the index is
 * filled.
 */
export interface Index<Row, K, Values> {
  /** Returns keys and rows in the order of the values, and then of the keys. */
  list(options?: IndexListOptions<Values>): Promise<[K, Row][]>
  /** As `list`. If more rows follow, `next` says where they begin. It is safe in a URL. */
  page(
    options: IndexListOptions<Values> & { readonly limit: number },
  ): Promise<{ rows: [K, Row][]; next: string | undefined }>
  /** Returns the number of rows, without fetching them. */
  count(range?: Range<IndexBound<Values>>): Promise<number>
}

/** A tuple with a value for each field of an index. The value of a single field needs no tuple. */
type AllOf<Values> = Values extends readonly [infer Only] ? Only | Values : Values

/** An index with `unique: true`, in which values name at most one row. */
export interface UniqueIndex<Row, K, Values> extends Index<Row, K, Values> {
  /** Returns the row with this value, or with this tuple of values. */
  get(value: AllOf<Values>): Promise<Row | undefined>
  /** Returns the key of that row. */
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

/** An index as the store lists it. */
export interface StoredIndex {
  /** The name of the table that has the index. */
  readonly table: string
  /** The name of the index, as in `by.NAME`. */
  readonly name: string
  /** The fields by which it is ordered. */
  readonly on: readonly string[]
  /** Whether it rejects two rows with the same values. */
  readonly unique: boolean
  /** `mending` is `filling` that also removes wrong entries. */
  readonly state: 'filling' | 'mending' | 'ready' | 'dropping'
}

/** The options of `db.verifyIndex`. `timeoutMs` is for each batch. */
export interface VerifyOptions extends CallOptions {
  /** If entries are missing or stale, the index is filled again. Its queries wait meanwhile. */
  readonly repair?: boolean | undefined
}

/** What `verifyIndex` has found, before any repair. Each list ends after 100 findings. */
export interface IndexReport {
  /** The number of rows in the table. */
  rows: number
  /** Rows that the index lacks. */
  missing: Key[]
  /** Rows that the index has with other values, or that no longer exist. */
  stale: Key[]
  /** Rows with a value that cannot be indexed. */
  unindexable: Key[]
  /** Pairs of rows that have the same values under a unique index. */
  duplicates: [Key, Key][]
  /**
   * Rows whose indexed fields this layout's schema reads otherwise than they are stored. They need `db.rewrite`.
   * It is absent if there are none.
   */
  outdated?: Key[]
}
