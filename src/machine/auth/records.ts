/**
 * Users and roles as they are stored, and their records in a snapshot. They are immutable, so a
 * snapshot only keeps references.
 */
import { compareBytes } from '../../base/bytes.js'
import { latin1Decode, latin1Encode } from '../../base/latin1.js'
import { utf8Decode, utf8Encode } from '../../base/utf8.js'
import { type Reader, Writer } from '../../base/varint.js'
import { Permission_Type } from '../../gen/etcd/api/authpb/auth.js'
import { demand } from '../state-machine.js'

export interface User {
  readonly name: string
  /** A bcrypt hash as text. Empty if the user cannot log in with a password. */
  readonly passwordHash: string
  readonly noPassword: boolean
  /** Names of the roles, sorted. */
  readonly roles: readonly string[]
}

export interface Permission {
  readonly type: Permission_Type
  /** The first key of the range, as a latin1 string. */
  readonly key: string
  /** The range's end in latin1. As in etcd, '' means `key` alone, and '\0' means no limit. */
  readonly end: string
}

export interface Role {
  readonly name: string
  /** Sorted by key, then by end. */
  readonly permissions: readonly Permission[]
}

export interface AuthState {
  readonly enabled: boolean
  /** Starts at 1, and increases with each change except enabling authentication. */
  readonly revision: number
  readonly users: readonly User[]
  readonly roles: readonly Role[]
}

const HEAD = 0
const USER = 1
const GRANT = 2
const ROLE = 3
const PERMISSION = 4

/** Yields small records, so that the parts of a snapshot can end between any two. */
export function* writeAuth(state: AuthState): Generator<Uint8Array, undefined> {
  const { enabled, revision, users, roles } = state
  yield new Writer(16).byte(HEAD).byte(Number(enabled)).varint(revision).finish()
  for (const { name, passwordHash, noPassword, roles: granted } of users) {
    const out = new Writer().byte(USER).text(name).text(passwordHash)
    yield out.byte(Number(noPassword)).finish()
    for (const role of granted) yield new Writer().byte(GRANT).text(role).finish()
  }
  for (const { name, permissions } of roles) {
    yield new Writer().byte(ROLE).text(name).finish()
    for (const { type, key, end } of permissions) {
      const out = new Writer().byte(PERMISSION).byte(type)
      yield out.chunk(latin1Encode(key)).chunk(latin1Encode(end)).finish()
    }
  }
}

export class AuthReader {
  #head: Pick<AuthState, 'enabled' | 'revision'> | null = null
  readonly #users: (User & { readonly roles: string[] })[] = []
  readonly #roles: (Role & { readonly permissions: Permission[] })[] = []

  /** Reads the next record. Throws SnapshotError. */
  read(reader: Reader): void {
    const kind = reader.byte()
    demand((kind === HEAD) === (this.#head === null), 'users without their head')
    switch (kind) {
      case HEAD:
        this.#head = { enabled: reader.byte() === 1, revision: reader.varint() }
        break
      case USER: {
        const name = utf8Decode(reader.chunk())
        const passwordHash = utf8Decode(reader.chunk())
        this.#users.push({ name, passwordHash, noPassword: reader.byte() === 1, roles: [] })
        break
      }
      case GRANT: {
        const user = this.#users.at(-1)
        demand(user !== undefined, 'a role of no user')
        user.roles.push(utf8Decode(reader.chunk()))
        break
      }
      case ROLE:
        this.#roles.push({ name: utf8Decode(reader.chunk()), permissions: [] })
        break
      case PERMISSION: {
        const role = this.#roles.at(-1)
        const type = permissionTypeOf(reader.byte())
        demand(role !== undefined && type !== null, 'malformed permission')
        const key = latin1Decode(reader.chunk())
        role.permissions.push({ type, key, end: latin1Decode(reader.chunk()) })
        break
      }
      default:
        demand(false, `a record of unknown kind ${kind} among the users`)
    }
    demand(reader.ok, 'malformed record among the users')
  }

  /** Returns null if there were no records. */
  finish(): AuthState | null {
    return this.#head === null ? null : { ...this.#head, users: this.#users, roles: this.#roles }
  }
}

/** Returns null for an unknown type. Enums of proto3 are open, so any number may arrive. */
export function permissionTypeOf(number: number): Permission_Type | null {
  return Object.values(Permission_Type).find((type) => type === number) ?? null
}

/** The order of names in etcd's lists: that of their bytes in UTF-8. */
export function compareNames(a: string, b: string): number {
  return compareBytes(utf8Encode(a), utf8Encode(b))
}
