/** Tracks and hashes a store's metadata (leases, users and roles), which its history omits. */
import type { AuthState, Role, User } from '../../machine/auth/records.js'
import { Hasher } from '../../machine/hash.js'

interface Granted {
  readonly id: string
  readonly ttl: number
}

/** A change of the authentication state. `users` and `roles` list only new and modified records. */
interface UsersChange extends AuthState {
  readonly type: 'Users'
  readonly deletedUsers: readonly string[]
  readonly deletedRoles: readonly string[]
}

/** A change of leases, users or roles. The archive stores it as JSON. */
export type MetadataChange =
  | ({ readonly type: 'Grant' } & Granted)
  | { readonly type: 'End'; readonly id: string }
  | UsersChange
  /** Removes all leases, users and roles. The changes that follow add the current ones back. */
  | { readonly type: 'Clear' }

const SEED = 0x61

export class StoreMetadata {
  /** The granted TTL of each lease in seconds, by lease id. */
  readonly leases: Map<string, number> = new Map()
  readonly #users = new Map<string, User>()
  readonly #roles = new Map<string, Role>()
  readonly #hasher = new Hasher()
  #enabled = false
  #revision = 1
  #sum = 0

  constructor(leases: Iterable<Granted>, auth: AuthState) {
    for (const { id, ttl } of leases) this.apply({ type: 'Grant', id, ttl })
    this.apply({ type: 'Users', ...auth, deletedUsers: [], deletedRoles: [] })
  }

  /** A 32-bit hash of the leases, users and roles, independent of the order of their changes. */
  get hash(): number {
    return (this.#sum + 2 * this.#revision + Number(this.#enabled)) >>> 0
  }

  get auth(): AuthState {
    const [users, roles] = [[...this.#users.values()], [...this.#roles.values()]]
    return { enabled: this.#enabled, revision: this.#revision, users, roles }
  }

  apply(change: MetadataChange): void {
    switch (change.type) {
      case 'Grant':
        return this.#set(this.leases, change.id, change.ttl)
      case 'End':
        return this.#set(this.leases, change.id, undefined)
      case 'Users':
        this.#enabled = change.enabled
        this.#revision = change.revision
        for (const name of change.deletedUsers) this.#set(this.#users, name, undefined)
        for (const name of change.deletedRoles) this.#set(this.#roles, name, undefined)
        for (const user of change.users) this.#set(this.#users, user.name, user)
        for (const role of change.roles) this.#set(this.#roles, role.name, role)
        return
      case 'Clear':
        for (const map of [this.leases, this.#users, this.#roles]) map.clear()
        this.#sum = 0
    }
  }

  /** True if the store's authentication state differs from the state tracked here. */
  differs({ enabled, revision }: Pick<AuthState, 'enabled' | 'revision'>): boolean {
    return enabled !== this.#enabled || revision !== this.#revision
  }

  /**
   * Returns the change that turns the tracked users and roles into the given ones. Compares records
   * by identity, as stored records are immutable.
   */
  changeTo({ enabled, revision, users, roles }: AuthState): UsersChange {
    const deleted = (before: Map<string, unknown>, now: readonly { name: string }[]) => {
      const names = new Set(now.map(({ name }) => name))
      return [...before.keys()].filter((name) => !names.has(name))
    }
    return {
      ...{ type: 'Users', enabled, revision },
      users: users.filter((one) => this.#users.get(one.name) !== one),
      roles: roles.filter((one) => this.#roles.get(one.name) !== one),
      deletedUsers: deleted(this.#users, users),
      deletedRoles: deleted(this.#roles, roles),
    }
  }

  /** Returns changes that rebuild the current leases, users and roles from any other state. */
  whole(): MetadataChange[] {
    return [
      { type: 'Clear' },
      ...[...this.leases].map(([id, ttl]) => ({ type: 'Grant' as const, id, ttl })),
      { type: 'Users', ...this.auth, deletedUsers: [], deletedRoles: [] },
    ]
  }

  #set<T extends number | User | Role>(map: Map<string, T>, name: string, now: T | undefined) {
    this.#sum = (this.#sum - this.#hashOf(name, map.get(name)) + this.#hashOf(name, now)) | 0
    if (now === undefined) map.delete(name)
    else map.set(name, now)
  }

  #hashOf(name: string, one: number | User | Role | undefined): number {
    if (one === undefined) return 0
    const hasher = this.#hasher.begin(SEED)
    if (typeof one === 'number') return hasher.latin1(name).number(one).finish().a
    const fields =
      'roles' in one
        ? [one.passwordHash, one.noPassword, ...one.roles]
        : one.permissions.map(({ type, key, end }) => [type, key, end])
    return hasher.bytes(Buffer.from(JSON.stringify([name, fields]))).finish().a
  }
}
