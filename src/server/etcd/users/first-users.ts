/**
 * Creates the user `root` and enables authentication before any client is served. It does so only
 * if authentication was never enabled, and so respects an operator who has disabled it. All members
 * try this, so another member may already have done any step.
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
   * 3. This release starts with the same settings, and enables authentication.
   */
  readonly isNewSetting?: boolean
}

export class FirstUsers {
  readonly #parts: FirstUsersParts
  #isDone = false
  /** Set once `create` starts, since its own changes would make the store look configured. */
  #hasBegun = false
  #hash: Promise<string> | null = null

  constructor(parts: FirstUsersParts) {
    this.#parts = parts
  }

  /** Whether clients can be served: authentication is enabled, or is left to an operator. */
  get isDone(): boolean {
    const { auth, isNewSetting = false } = this.#parts
    const isDue = () =>
      this.#hasBegun || auth.revision <= REVISION || (isNewSetting && wereNeverOn(auth.capture()))
    this.#isDone ||= auth.enabled || !isDue()
    return this.#isDone
  }

  /**
   * Hashes the password in advance. Called during bootstrap, because loading the library and
   * hashing take longer than all other steps.
   */
  prepare(): Promise<string> {
    const { passwords, password } = this.#parts
    this.#hash ??= passwords.hash(password)
    return this.#hash
  }

  /** Runs the steps. Returns false if it must be retried, e.g. because there is no leader yet. */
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
    // Creating something that exists returns an error and changes nothing.
    for (const command of commands)
      if ((await backend.submit(command, timeoutMs)).type !== 'Result') return false
    return this.isDone
  }
}

/**
 * Infers from the auth revision, which each change raises by one, that authentication was never
 * enabled. Otherwise at least one change, disabling it, left no trace in the state, and more if
 * `root` or its role is missing.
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
