/**
 * The replicated users, roles and authentication switch, with etcd's rules. Methods that change
 * something return an error, or null on success.
 *
 * Invariants:
 * 1. The revision grows with each change except `enable`, so equal revisions mean equal
 *    permissions.
 * 2. While authentication is enabled, some user has the role `root`. That user (`keeper`) is the
 *    user `root` or, where users are keys, the user that made the last change. Only a PBFT cluster
 *    file, or a change that Q replicas have signed, can leave the store without a root.
 */
import { Hasher } from '../hash.js'
import type { KvError } from '../kv/errors.js'
import { AUTH_ERRORS } from './errors.js'
import {
  type AuthState,
  compareNames,
  type Permission,
  type Role,
  type User,
  writeAuth,
} from './records.js'
import { type Rights, ROOT, rightsOf } from './rights.js'

/** Maximum size of all users and roles together. */
export const AUTH_BYTES_MAX = 16 * 1024 * 1024
/** Size overhead charged for each user, role and permission, in addition to its strings. */
const RECORD_BYTES = 64
/** Limit on the key intervals in the permission cache. Above it, the cache is cleared. */
const RIGHTS_INTERVALS_MAX = 200_000
const AUTH_SEED = 0x55

export class AuthStore {
  #enabled = false
  #revision = 1
  readonly #users = new Map<string, User>()
  readonly #roles = new Map<string, Role>()
  #bytes = 0
  /** Caches each user's effective permissions until the next change. */
  readonly #rights = new Map<string, Rights>()
  #rightsIntervals = 0
  #sum: { readonly a: number; readonly b: number } | null = null

  get enabled(): boolean {
    return this.#enabled
  }

  get revision(): number {
    return this.#revision
  }

  /** True if no user or role has ever existed. Snapshots and hashes then omit this store. */
  get untouched(): boolean {
    return this.#revision === 1
  }

  user(name: string): User | null {
    return this.#users.get(name) ?? null
  }

  role(name: string): Role | null {
    return this.#roles.get(name) ?? null
  }

  /** Returns null if there is no such user. */
  rightsOf(name: string): Rights | null {
    const known = this.#rights.get(name)
    if (known !== undefined) return known
    const user = this.#users.get(name)
    if (user === undefined) return null
    const rights = rightsOf(user.roles, (role) => this.#roles.get(role))
    if (this.#rightsIntervals > RIGHTS_INTERVALS_MAX) this.#forgetRights()
    this.#rightsIntervals += 1 + rights.read.length + rights.write.length
    this.#rights.set(name, rights)
    return rights
  }

  /**
   * Whether the user has `root` or this built-in role. An ordinary role of the same name, which an
   * earlier release may have created, does not count. Deleting that role revokes it from all users.
   */
  actsAs(name: string, builtIn: string): boolean {
    const roles = this.#users.get(name)?.roles ?? []
    return roles.includes(ROOT) || (roles.includes(builtIn) && !this.#roles.has(builtIn))
  }

  /** Returns the whole auth state, with users and roles sorted by name. */
  capture(): AuthState {
    return {
      enabled: this.#enabled,
      revision: this.#revision,
      users: sorted(this.#users),
      roles: sorted(this.#roles),
    }
  }

  /** Returns the whole auth state unsorted, which is much faster than `capture`. */
  records(): AuthState {
    const [users, roles] = [[...this.#users.values()], [...this.#roles.values()]]
    return { enabled: this.#enabled, revision: this.#revision, users, roles }
  }

  restore(state: AuthState): void {
    this.#users.clear()
    this.#roles.clear()
    this.#bytes = 0
    for (const user of state.users) this.#setUser(user)
    for (const role of state.roles) this.#setRole(role)
    this.#enabled = state.enabled
    this.#revision = state.revision
    this.#forget()
  }

  /** A hash of all users and roles, as two 32-bit halves. */
  get sum(): { readonly a: number; readonly b: number } {
    if (this.#sum !== null) return this.#sum
    const hasher = new Hasher().begin(AUTH_SEED)
    for (const record of writeAuth(this.capture())) hasher.bytes(record)
    const { a, b } = hasher.finish()
    this.#sum = { a, b }
    return this.#sum
  }

  enable(keeper = ROOT): KvError | null {
    if (this.#enabled) return null
    const root = this.#users.get(keeper)
    if (root === undefined) return AUTH_ERRORS.noRootUser
    if (!root.roles.includes(ROOT)) return AUTH_ERRORS.noRootRole
    this.#enabled = true
    this.#forget()
    return null
  }

  /** Enables authentication, with this hex key as a root user. The size limit does not apply. */
  installRoot(name: string): void {
    const roles = [...new Set([ROOT, ...(this.#users.get(name)?.roles ?? [])])].sort(compareNames)
    this.#setUser({ name, noPassword: true, passwordHash: '', roles })
    this.#enabled = true
    this.#changed()
  }

  /** Enables authentication, and revokes the role `root`. Returns the users that had it. */
  enableWithoutRoot(): string[] {
    const roots = sorted(this.#users).filter(({ roles }) => roles.includes(ROOT))
    for (const user of roots) this.#setUser(without(user, ROOT))
    this.#enabled = true
    this.#changed()
    return roots.map(({ name }) => name)
  }

  /** Disables authentication. Returns false if it was already disabled. */
  disable(): boolean {
    if (!this.#enabled) return false
    this.#enabled = false
    this.#changed()
    return true
  }

  addUser(user: Omit<User, 'roles'>): KvError | null {
    if (this.#users.has(user.name)) return AUTH_ERRORS.userExists
    return this.#changeUser({ ...user, roles: [] })
  }

  deleteUser(name: string, keeper = ROOT): KvError | null {
    if (this.#enabled && name === keeper) return AUTH_ERRORS.invalidManagement
    const user = this.#users.get(name)
    if (user === undefined) return AUTH_ERRORS.userNotFound
    this.#bytes -= userBytes(user)
    this.#users.delete(name)
    return this.#changed()
  }

  /** A user that was created without a password does not get one. */
  changePassword(name: string, passwordHash: string): KvError | null {
    const user = this.#users.get(name)
    if (user === undefined) return AUTH_ERRORS.userNotFound
    return this.#changeUser({ ...user, passwordHash: user.noPassword ? '' : passwordHash })
  }

  /** `root` and the roles in `builtIn` can be granted without existing. */
  grantRole(name: string, role: string, builtIn: readonly string[] = []): KvError | null {
    const user = this.#users.get(name)
    if (user === undefined) return AUTH_ERRORS.userNotFound
    if (role !== ROOT && !builtIn.includes(role) && !this.#roles.has(role))
      return AUTH_ERRORS.roleNotFound
    if (user.roles.includes(role)) return null
    return this.#changeUser({ ...user, roles: [...user.roles, role].sort(compareNames) })
  }

  revokeRole(name: string, role: string, keeper = ROOT): KvError | null {
    if (this.#enabled && name === keeper && role === ROOT) return AUTH_ERRORS.invalidManagement
    const user = this.#users.get(name)
    if (user === undefined) return AUTH_ERRORS.userNotFound
    if (!user.roles.includes(role)) return AUTH_ERRORS.roleNotGranted
    return this.#changeUser(without(user, role))
  }

  addRole(name: string, builtIn: readonly string[] = []): KvError | null {
    if (this.#roles.has(name) || builtIn.includes(name)) return AUTH_ERRORS.roleExists
    return this.#changeRole({ name, permissions: [] })
  }

  /** Also revokes the role from all users, so that they do not inherit a new role of that name. */
  deleteRole(name: string): KvError | null {
    if (this.#enabled && name === ROOT) return AUTH_ERRORS.invalidManagement
    const role = this.#roles.get(name)
    if (role === undefined) return AUTH_ERRORS.roleNotFound
    this.#bytes -= roleBytes(role)
    this.#roles.delete(name)
    for (const user of this.#users.values())
      if (user.roles.includes(name)) this.#setUser(without(user, name))
    return this.#changed()
  }

  /** If the role already has a permission for the same range, the new permission replaces it. */
  grantPermission(name: string, permission: Permission): KvError | null {
    const role = this.#roles.get(name)
    if (role === undefined) return AUTH_ERRORS.roleNotFound
    const others = role.permissions.filter((one) => !isSameRange(one, permission))
    const permissions = [...others, permission].sort(comparePermissions)
    return this.#changeRole({ name, permissions })
  }

  revokePermission(name: string, range: Pick<Permission, 'key' | 'end'>): KvError | null {
    const role = this.#roles.get(name)
    if (role === undefined) return AUTH_ERRORS.roleNotFound
    const permissions = role.permissions.filter((one) => !isSameRange(one, range))
    if (permissions.length === role.permissions.length) return AUTH_ERRORS.permissionNotGranted
    return this.#changeRole({ name, permissions })
  }

  #changeUser(user: User): KvError | null {
    const before = this.#users.get(user.name)
    const growth = userBytes(user) - (before === undefined ? 0 : userBytes(before))
    if (growth > 0 && this.#bytes + growth > AUTH_BYTES_MAX) return AUTH_ERRORS.tooLarge
    this.#setUser(user)
    return this.#changed()
  }

  #changeRole(role: Role): KvError | null {
    const before = this.#roles.get(role.name)
    const growth = roleBytes(role) - (before === undefined ? 0 : roleBytes(before))
    if (growth > 0 && this.#bytes + growth > AUTH_BYTES_MAX) return AUTH_ERRORS.tooLarge
    this.#setRole(role)
    return this.#changed()
  }

  #setUser(user: User): void {
    const before = this.#users.get(user.name)
    this.#bytes += userBytes(user) - (before === undefined ? 0 : userBytes(before))
    this.#users.set(user.name, user)
  }

  #setRole(role: Role): void {
    const before = this.#roles.get(role.name)
    this.#bytes += roleBytes(role) - (before === undefined ? 0 : roleBytes(before))
    this.#roles.set(role.name, role)
  }

  #changed(): null {
    this.#revision++
    this.#forget()
    return null
  }

  #forget(): void {
    this.#sum = null
    this.#forgetRights()
  }

  #forgetRights(): void {
    this.#rights.clear()
    this.#rightsIntervals = 0
  }
}

function sorted<T extends { readonly name: string }>(byName: ReadonlyMap<string, T>): T[] {
  return [...byName.values()].sort((a, b) => compareNames(a.name, b.name))
}

function without(user: User, role: string): User {
  return { ...user, roles: user.roles.filter((one) => one !== role) }
}

function isSameRange(a: Pick<Permission, 'key' | 'end'>, b: typeof a): boolean {
  return a.key === b.key && a.end === b.end
}

function comparePermissions(a: Permission, b: Permission): number {
  if (a.key !== b.key) return a.key < b.key ? -1 : 1
  return a.end < b.end ? -1 : 1
}

function userBytes({ name, passwordHash, roles }: User): number {
  const texts = name.length + passwordHash.length
  return roles.reduce((sum, role) => sum + RECORD_BYTES + role.length, RECORD_BYTES + texts)
}

function roleBytes({ name, permissions }: Role): number {
  return permissions.reduce(
    (sum, { key, end }) => sum + RECORD_BYTES + key.length + end.length,
    RECORD_BYTES + name.length,
  )
}
