/**
 * Creates the user `root` and turns users on, before any client is served. That happens only where
 * they were never on: otherwise an operator has turned them off, and decides. All
 * members try it, so each step may have been done by another one.
 */
import type { Features } from '../../../consensus/features.js'
import {
  AuthEnableRequest,
  AuthRoleAddRequest,
  AuthUserAddRequest,
  AuthUserGrantRoleRequest,
} from '../../../gen/etcd/api/etcdserverpb/rpc.js'
import type { AuthState } from '../../../machine/auth/records.js'
import { ROOT } from '../../../machine/auth/rights.js'
import { CommandTag, encodeCommand } from '../../../machine/kv/commands.js'
import type { KvMachine } from '../../../machine/kv/kv-machine.js'
import type { EtcdBackend } from '../backend.js'
import type { Passwords } from './passwords.js'

const USERS: Features = new Set(['users'])
/** Revision after the steps below, in a store that had no users or roles. */
const REVISION = 4

export interface FirstUsersParts {
  readonly backend: EtcdBackend
  readonly auth: KvMachine['auth']
  readonly passwords: Passwords
  /** The password of `root`. */
  readonly password: string
  /**
   * Whether the password is known to have been configured after this release first ran. Otherwise
   * an upgrade could lock all clients out:
   * 1. 0.4.0 ignores the password, because users or roles were changed before.
   * 2. The clients work without a login.
   * 3. This release starts with the same settings, and turns users on.
   */
  readonly isNewSetting?: boolean
}

export class FirstUsers {
  readonly #parts: FirstUsersParts
  #isDone = false
  /** The steps below change what the store proves. */
  #hasBegun = false
  #hash: Promise<string> | null = null

  constructor(parts: FirstUsersParts) {
    this.#parts = parts
  }

  /** Whether clients can be served, as users are on or it is left to an operator to turn them on. */
  get isDone(): boolean {
    const { auth, isNewSetting = false } = this.#parts
    const isDue = () =>
      this.#hasBegun || auth.revision <= REVISION || (isNewSetting && wereNeverOn(auth.capture()))
    this.#isDone ||= auth.enabled || !isDue()
    return this.#isDone
  }

  /**
   * Hashes the password. Called while a new cluster forms, as this takes longer than all the rest:
   * the library is loaded for it.
   */
  prepare(): Promise<string> {
    const { passwords, password } = this.#parts
    this.#hash ??= passwords.hash(password)
    return this.#hash
  }

  /** Returns whether it is done. To be repeated otherwise, as there may be no leader yet. */
  async create(): Promise<boolean> {
    const { backend } = this.#parts
    const timeoutMs = backend.commandTimeoutMs
    if ((await backend.read(timeoutMs)).type !== 'Ready') return false
    if (this.isDone) return true
    this.#hasBegun = true
    const hashedPassword = await this.prepare()
    if ((await backend.enable(USERS, timeoutMs)).type !== 'Result') return false
    const options = { noPassword: false }
    const user = { name: ROOT, password: '', options, hashedPassword }
    const commands = [
      encodeCommand(CommandTag.USER_ADD, AuthUserAddRequest.encode(user).finish()),
      encodeCommand(CommandTag.ROLE_ADD, AuthRoleAddRequest.encode({ name: ROOT }).finish()),
      encodeCommand(
        CommandTag.USER_GRANT_ROLE,
        AuthUserGrantRoleRequest.encode({ user: ROOT, role: ROOT }).finish(),
      ),
      encodeCommand(CommandTag.AUTH_ENABLE, AuthEnableRequest.encode({}).finish()),
    ]
    // What exists already is an error that changes nothing.
    for (const command of commands)
      if ((await backend.submit(command, timeoutMs)).type !== 'Result') return false
    return this.isDone
  }
}

/**
 * Each change raises the revision by one. Users that were on have cost at least one change that the
 * store does not show: turning them off. If `root` or its role is missing, they have cost more.
 */
export function wereNeverOn({ revision, users, roles }: AuthState): boolean {
  const ofUsers = users.reduce((sum, user) => sum + 1 + user.roles.length, 0)
  const ofRoles = roles.reduce((sum, role) => sum + 1 + role.permissions.length, 0)
  const unexplained = revision - 1 - ofUsers - ofRoles
  const root = users.find(({ name }) => name === ROOT)
  // Adding root, granting its role, and deleting it; or granting the role and revoking it.
  const undone = root === undefined ? 3 : root.roles.includes(ROOT) ? 0 : 2
  return unexplained <= undone
}
