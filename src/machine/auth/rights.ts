/** What a user may read and write: the permissions of all its roles together. */

import { ABOVE_ALL_KEYS, type Interval, intervalWith, union } from '../kv/intervals.js'
import type { KeyRange } from '../kv/store.js'
import type { Permission, Role } from './records.js'

export const ROOT = 'root'
/** PBFT: may save confirmed backups, and list the users and roles, which a backup contains. */
export const BACKUP_ROLE = 'quorate:backup'
/** PBFT: may read incident recordings and traces. */
export const INCIDENTS_ROLE = 'quorate:incidents'

/** The roles that, like `root`, can be granted without being created first. */
export const BUILT_IN_ROLES: readonly string[] = [BACKUP_ROLE, INCIDENTS_ROLE]

export type Access = 'read' | 'write'

export interface Rights {
  /** True if the user has the role `root`, and may do everything. */
  readonly isRoot: boolean
  /** Merged intervals, so that permissions for [a, b) and [b, c) allow [a, c). */
  readonly read: readonly Interval[]
  readonly write: readonly Interval[]
}

/** Merges the permissions of the named roles. `find` returns undefined for an unknown role. */
export function rightsOf(
  roles: readonly string[],
  find: (name: string) => Role | undefined,
): Rights {
  if (roles.includes(ROOT)) return { isRoot: true, read: [], write: [] }
  const permissions = roles.flatMap((name) => find(name)?.permissions ?? [])
  return {
    isRoot: false,
    read: union(permissions.filter(({ type }) => type !== 1).map(intervalOf)),
    write: union(permissions.filter(({ type }) => type !== 0).map(intervalOf)),
  }
}

/** Whether all keys of the range are allowed, including those that do not exist. */
export function allows(rights: Rights, access: Access, { key, end }: KeyRange): boolean {
  if (rights.isRoot) return true
  const interval = intervalWith(rights[access], key)
  if (interval === null) return false
  // An empty end means the key alone, not all keys after it.
  return end === '' || (end ?? ABOVE_ALL_KEYS) <= interval.high
}

/** Whether `after` allows reading every key that `before` does. */
export function keepsReads(before: Rights, after: Rights): boolean {
  if (before === after || after.isRoot) return true
  if (before.isRoot) return false
  return before.read.every(({ low, high }) => allows(after, 'read', { key: low, end: high }))
}

function intervalOf({ key, end }: Permission): Interval {
  if (end === '') return { low: key, high: `${key}\0` }
  return { low: key, high: end === '\0' ? ABOVE_ALL_KEYS : end }
}
