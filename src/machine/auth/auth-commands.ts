/** Executes requests about users and roles, after the caller's permission has been checked. */
import { toHex } from '../../base/bytes.js'
import { latin1Decode, latin1Encode } from '../../base/latin1.js'
import type { Features } from '../../consensus/features.js'
import { Permission_Type } from '../../gen/etcd/api/authpb/auth.js'
import {
  AuthenticateResponse,
  AuthRoleGetResponse,
  AuthRoleListResponse,
  AuthStatusResponse,
  AuthUserGetResponse,
  AuthUserListResponse,
  AuthEnableResponse as OnlyHeader,
  type ResponseHeader,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { KvError } from '../kv/errors.js'
import { encodeError, encodeMessage } from '../kv/replies.js'
import type { Store } from '../kv/store.js'
import type { AuthStore } from './auth-store.js'
import type { Caller } from './caller.js'
import { AUTH_ERRORS } from './errors.js'
import type { Role } from './records.js'
import type { AuthRequest } from './requests.js'
import { BUILT_IN_ROLES, ROOT } from './rights.js'

/** Notifies a member of logins and logouts, for the tokens that it keeps in memory. */
export interface TokenListener {
  /** A user logged in. Only the member that sent the command knows the token itself. */
  loggedIn(login: {
    readonly user: string
    /** SHA-256 of the token's secret part, in hex. */
    readonly digest: string
    /** The login's log index. A token consists of its secret part and this index. */
    readonly index: number
  }): void
  /** The tokens of a user, or of all users for null, are not valid any more. */
  loggedOut(user: string | null): void
}

export interface AuthContext {
  readonly caller: Caller | null
  /** Index of the entry; 0 for a query. */
  readonly index: number
  readonly tokens: TokenListener | null
  readonly userChanged: ((name: string) => void) | undefined
  /** Public key of the client that signed the command, or null if clients do not sign. */
  readonly principal: Uint8Array | null
  readonly features: Features | undefined
}

export function runAuth(store: Store, auth: AuthRequest, context: AuthContext): Uint8Array {
  const { auth: users } = store
  const header = headerOf(store)
  if (context.principal !== null && !isForKeys(auth)) return encodeError(AUTH_ERRORS.keysOnly)
  // This user must keep the role `root`, so that somebody can always disable authentication.
  const keeper = context.principal === null ? ROOT : toHex(context.principal)
  switch (auth.type) {
    case 'Status': {
      const { enabled, revision: authRevision } = users
      return encodeMessage(AuthStatusResponse, { header, enabled, authRevision })
    }
    case 'UserList': {
      const names = users.capture().users.map(({ name }) => name)
      return encodeMessage(AuthUserListResponse, { header, users: names })
    }
    case 'RoleList': {
      const names = users.capture().roles.map(({ name }) => name)
      return encodeMessage(AuthRoleListResponse, { header, roles: names })
    }
    case 'UserGet': {
      const user = users.user(auth.request.name)
      if (user === null) return encodeError(AUTH_ERRORS.userNotFound)
      return encodeMessage(AuthUserGetResponse, { header, roles: [...user.roles] })
    }
    case 'RoleGet': {
      const role = users.role(auth.request.role)
      if (role === null) return encodeError(AUTH_ERRORS.roleNotFound)
      return encodeMessage(AuthRoleGetResponse, { header, perm: permissionsOf(role) })
    }
    case 'Authenticate': {
      const error = checkLogin(users, auth.request.name, context.caller)
      if (error !== null) return encodeError(error)
      const { name: user, password: digest } = auth.request
      context.tokens?.loggedIn({ user, digest, index: context.index })
      // Return only the token's suffix. The member that generated the secret part prepends it.
      return encodeMessage(AuthenticateResponse, { header, token: `.${context.index}` })
    }
    case 'Disable':
      if (users.disable()) context.tokens?.loggedOut(null)
      return encodeMessage(OnlyHeader, { header })
    default: {
      const error = change(users, auth, keeper, builtInRoles(context))
      if (error !== null) return encodeError(error)
      if (auth.type === 'UserDelete' || auth.type === 'UserChangePassword')
        context.tokens?.loggedOut(auth.request.name)
      if (auth.type === 'UserDelete' || auth.type === 'UserAdd')
        context.userChanged?.(auth.request.name)
      // All responses to changes have only a header.
      return encodeMessage(OnlyHeader, { header })
    }
  }
}

/** Executes one command of a change that a quorum has signed. Returns why it failed, or null. */
export function applyQuorumAuthChange(users: AuthStore, auth: AuthRequest): KvError | null {
  return isForKeys(auth) ? change(users, auth, ROOT, BUILT_IN_ROLES) : AUTH_ERRORS.keysOnly
}

function builtInRoles({ principal, features }: AuthContext): readonly string[] {
  return principal !== null && features?.has('governance') === true ? BUILT_IN_ROLES : []
}

/** True if the request is valid with PBFT, where users are public keys without passwords. */
function isForKeys(auth: AuthRequest): boolean {
  if (auth.type === 'UserAdd')
    return auth.request.options?.noPassword === true && KEY_HEX.test(auth.request.name)
  return auth.type !== 'Authenticate' && auth.type !== 'UserChangePassword'
}

const KEY_HEX = /^[0-9a-f]{64}$/

function change(
  users: AuthStore,
  auth: AuthRequest,
  keeper: string,
  builtIn: readonly string[],
): KvError | null {
  switch (auth.type) {
    case 'Enable':
      return users.enable(keeper)
    case 'UserAdd': {
      const { name, options, hashedPassword } = auth.request
      const noPassword = options?.noPassword ?? false
      return users.addUser({ name, noPassword, passwordHash: noPassword ? '' : hashedPassword })
    }
    case 'UserDelete':
      return users.deleteUser(auth.request.name, keeper)
    case 'UserChangePassword':
      return users.changePassword(auth.request.name, auth.request.hashedPassword)
    case 'UserGrantRole':
      return users.grantRole(auth.request.user, auth.request.role, builtIn)
    case 'UserRevokeRole':
      return users.revokeRole(auth.request.name, auth.request.role, keeper)
    case 'RoleAdd':
      return users.addRole(auth.request.name, builtIn)
    case 'RoleDelete':
      return users.deleteRole(auth.request.role)
    case 'RoleGrantPermission': {
      const { name, perm } = auth.request
      if (perm === undefined) return AUTH_ERRORS.permissionNotGiven
      const { permType: type, key, rangeEnd } = perm
      return users.grantPermission(name, {
        type,
        key: latin1Decode(key),
        end: latin1Decode(rangeEnd),
      })
    }
    case 'RoleRevokePermission': {
      const { role, key, rangeEnd } = auth.request
      return users.revokePermission(role, { key: latin1Decode(key), end: latin1Decode(rangeEnd) })
    }
    default:
      return AUTH_ERRORS.invalidManagement
  }
}

/**
 * Rejects a login if users or roles have changed since the password was checked. Otherwise:
 * 1. A member compares a password with the hash, which takes 60 ms.
 * 2. Meanwhile the password is changed, and all tokens of the user are revoked.
 * 3. The login is applied. The old password gives a new token.
 */
function checkLogin(users: AuthStore, name: string, caller: Caller | null): KvError | null {
  if (!users.enabled) return AUTH_ERRORS.notEnabled
  if (caller === null || caller.revision !== users.revision) return AUTH_ERRORS.oldRevision
  const user = users.user(name)
  return user === null || user.noPassword ? AUTH_ERRORS.loginFailed : null
}

/** The role `root` has all permissions, whatever was granted to it. */
function permissionsOf({ name, permissions }: Role): AuthRoleGetResponse['perm'] {
  const all = [{ type: Permission_Type.READWRITE, key: '', end: '\0' }]
  return (name === ROOT ? all : permissions).map(({ type, key, end }) => ({
    permType: type,
    key: latin1Encode(key),
    rangeEnd: latin1Encode(end),
  }))
}

function headerOf(store: Store): ResponseHeader {
  return { clusterId: '0', memberId: '0', revision: store.visibleRevision, raftTerm: 0 }
}
