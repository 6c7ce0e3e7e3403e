import { inspect } from 'node:util'
import type { ErrorKind, QuorateError } from '../../base/error-kind.js'
import type { Key } from './api.js'

/** The `kind` of a TablesError. Only after `Indeterminate` may the call have changed something. */
export type TablesErrorKind =
  /** A key, row or option is invalid, or a function has broken the rule. */
  | 'Invalid'
  /** A key, row or transaction is over a limit. */
  | 'TooLarge'
  /** The call did not succeed in time, or too many wait. It can be repeated. */
  | 'Unavailable'
  /** The write may have committed, or may still commit. With `once` it can be repeated. */
  | 'Indeterminate'
  /** The store is full, the user lacks a permission, or the tables have a newer format. */
  | 'Refused'
  /** The job was finished, cancelled, replaced or taken over. For `onError`: a claim ran out. */
  | 'ClaimLost'
  /** For `onError`: an attempt has failed, and another follows. */
  | 'JobFailed'
  /** For `onError`: the last attempt has failed. */
  | 'JobDead'
  /** The tables are closed. */
  | 'Closed'

/** The row or job that an error is about. */
export interface Place {
  /** The name of the table or queue. */
  readonly table?: string
  /** The key of the row, or the id of the job. */
  readonly key?: Key | undefined
}

const SHOWN_KEY_LENGTH_MAX = 100

/** The error of a call. `table` and `key` name the row or job, if it is about one. */
export class TablesError extends Error implements QuorateError {
  /** The name of the class, as a stack trace shows it. */
  override readonly name = 'TablesError'
  /** What has gone wrong, and so whether the call may be repeated. */
  readonly kind: TablesErrorKind
  /** Whether the call may have changed something, or may still do so. */
  readonly mayHaveEffect: boolean
  /** The name of the table or queue, if the error is about one. */
  readonly table: string | undefined
  /** The key of the row or the id of the job, if the error is about one. */
  readonly key: Key | undefined
  /** The name of the index, if it is about one. */
  readonly index: string | undefined
  /** Whether a stored row or job is invalid, and not what the caller has passed. It may need a migration. */
  readonly isStored: boolean

  /**
   * Creates one, for instance for a fake in a test. The message begins with the table and key of
   * `about`.
   */
  constructor(
    kind: TablesErrorKind,
    message: string,
    about: Place & { index?: string; cause?: unknown; isStored?: boolean } = {},
  ) {
    const { table, key, cause } = about
    const shown = key === undefined ? '' : ` ${JSON.stringify(key).slice(0, SHOWN_KEY_LENGTH_MAX)}`
    const place = table === undefined ? '' : `${table}${shown}: `
    super(place + message, cause === undefined ? {} : { cause })
    this.kind = kind
    this.mayHaveEffect = kind === 'Indeterminate'
    this.table = table
    this.key = key
    this.index = about.index
    this.isStored = about.isStored ?? false
  }
}

/**
 * `TablesError` with a `kind` of its own. Programs may cover each TablesErrorKind in a `switch`, so
 * that type gets no further member.
 */
const WithAnyKind: new (
  kind: TablesErrorKind,
  message: string,
  about: Place & { index: string },
) => Error & Pick<TablesError, 'mayHaveEffect' | 'table' | 'key' | 'index' | 'isStored'> =
  TablesError

/**
 * A write would give the row `key` the values that `otherKey` has under a unique index. If both rows
 * are older than the index, `onError` and `get` report them with it. It is a TablesError as well.
 *
 *     if (error instanceof DuplicateError && error.index === 'email') show('the address is taken')
 */
export class DuplicateError extends WithAnyKind implements QuorateError {
  /** Always `Duplicate`. The write has changed nothing. */
  readonly kind = 'Duplicate'
  /** The key of the other row that has these values. */
  readonly otherKey: Key

  /** Creates one, for instance for a fake in a test. */
  constructor(message: string, about: Place & { index: string; otherKey: Key }) {
    super('Invalid', message, about)
    this.otherKey = about.otherKey
  }
}

/**
 * Returns the error with the lines that await the current function in its stack. One that is not
 * the call's own is copied, since a whole group may get it.
 */
export function forCaller(error: TablesError, isOwn: boolean): TablesError {
  const copy = new TablesError(error.kind, error.message, { cause: error.cause })
  if (!isOwn) return Object.assign(copy, error)
  error.stack +=
    copy.stack
      ?.match(/\n\s+at (?!.*node:).*/g)
      ?.slice(1)
      .join('') ?? ''
  return error
}

export function hasKind(error: unknown, ...kinds: ErrorKind[]): boolean {
  return error instanceof TablesError && kinds.includes(error.kind)
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : inspect(error)
}

export function requirePositive(name: string, value: number, place: Place = {}): void {
  if (typeof value !== 'number' || !(value > 0))
    throw new TablesError('Invalid', `${name} must be above 0, got ${inspect(value)}`, place)
}

export function requireCount(name: string, value: number, least: number, place: Place): void {
  if (value === Number.POSITIVE_INFINITY || (Number.isSafeInteger(value) && value >= least)) return
  const message = `${name} must be an integer of at least ${least}, got ${inspect(value)}`
  throw new TablesError('Invalid', message, place)
}
