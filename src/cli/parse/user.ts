/** Users, ranges and permissions as etcdctl's flags and arguments write them. */

import { prefixEnd, toBytes } from '../../client/kv.js'
import { Permission_Type } from '../../gen/etcd/api/authpb/auth.js'
import { usageError } from '../errors.js'

export interface UserFlags {
  /** NAME, or NAME:PASSWORD. */
  readonly user?: string
  readonly password?: string
}

/** Returns the user to log in as, or null. A null `password` needs a prompt. Throws CliError. */
export function userOf({
  user,
  password,
}: UserFlags): { readonly name: string; readonly password: string | null } | null {
  if (user === undefined) {
    if (password !== undefined) throw usageError('--user is missing: --password requires it')
    return null
  }
  const given = password === undefined ? splitUser(user) : { name: user, password }
  if (given.name === '') throw usageError('--user: expected NAME or NAME:PASSWORD')
  return given
}

/** Splits NAME:PASSWORD at the first colon, so a password may contain colons. */
export function splitUser(text: string): {
  readonly name: string
  readonly password: string | null
} {
  const at = text.indexOf(':')
  if (at < 0) return { name: text, password: null }
  return { name: text.slice(0, at), password: text.slice(at + 1) }
}

export interface RangeFlags {
  readonly prefix?: boolean
  readonly fromKey?: boolean
}

const FIRST_KEY = Uint8Array.of(0)
const NO_END = Uint8Array.of(0)

/** Returns a permission's key range from its arguments and flags. Throws CliError. */
export function permissionRange(
  key: string,
  end: string | undefined,
  { prefix = false, fromKey = false }: RangeFlags,
): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  if (prefix && fromKey) throw usageError('--prefix and --from-key: expected one of them')
  if (end !== undefined && (prefix || fromKey))
    throw usageError(`ENDKEY: expected none with ${prefix ? '--prefix' : '--from-key'}`)
  const bytes = toBytes(key)
  if (!prefix && !fromKey) return { key: bytes, rangeEnd: toBytes(end ?? '') }
  // An empty key means all keys. Start at the smallest key, since a key cannot be empty.
  if (bytes.length === 0) return { key: FIRST_KEY, rangeEnd: NO_END }
  return { key: bytes, rangeEnd: prefix ? prefixEnd(bytes) : NO_END }
}

/** Parses `read`, `write` or `readwrite`. Throws CliError. */
export function permissionType(text: string): Permission_Type {
  const name = text.toUpperCase()
  const found = Object.entries(Permission_Type).find(([one]) => one === name)
  if (found === undefined)
    throw usageError(`expected read, write or readwrite, got ${JSON.stringify(text)}`)
  return found[1]
}
