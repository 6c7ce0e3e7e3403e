/** Decodes the requests about users and roles, and validates what does not depend on state. */
import { latin1Decode } from '../../base/latin1.js'
import { utf8Encode } from '../../base/utf8.js'
import {
  AuthenticateRequest,
  AuthRoleAddRequest,
  AuthRoleDeleteRequest,
  AuthRoleGetRequest,
  AuthRoleGrantPermissionRequest,
  AuthRoleRevokePermissionRequest,
  AuthUserAddRequest,
  AuthUserChangePasswordRequest,
  AuthUserDeleteRequest,
  AuthUserGetRequest,
  AuthUserGrantRoleRequest,
  AuthUserRevokeRoleRequest,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag } from '../../gen/quorate/kv/v1/kv.js'
import type { KvError } from '../kv/errors.js'
import { AUTH_ERRORS } from './errors.js'
import { permissionTypeOf } from './records.js'

export type AuthRequest =
  | { readonly type: 'Enable' }
  | { readonly type: 'Disable' }
  | { readonly type: 'Status' }
  | { readonly type: 'UserList' }
  | { readonly type: 'RoleList' }
  | { readonly type: 'Authenticate'; readonly request: AuthenticateRequest }
  | { readonly type: 'UserAdd'; readonly request: AuthUserAddRequest }
  | { readonly type: 'UserGet'; readonly request: AuthUserGetRequest }
  | { readonly type: 'UserDelete'; readonly request: AuthUserDeleteRequest }
  | { readonly type: 'UserChangePassword'; readonly request: AuthUserChangePasswordRequest }
  | { readonly type: 'UserGrantRole'; readonly request: AuthUserGrantRoleRequest }
  | { readonly type: 'UserRevokeRole'; readonly request: AuthUserRevokeRoleRequest }
  | { readonly type: 'RoleAdd'; readonly request: AuthRoleAddRequest }
  | { readonly type: 'RoleGet'; readonly request: AuthRoleGetRequest }
  | { readonly type: 'RoleDelete'; readonly request: AuthRoleDeleteRequest }
  | { readonly type: 'RoleGrantPermission'; readonly request: AuthRoleGrantPermissionRequest }
  | { readonly type: 'RoleRevokePermission'; readonly request: AuthRoleRevokePermissionRequest }

/** Returns null if the tag is not an auth command. Throws if a field is incomplete. */
export function decodeAuth(tag: number, message: Uint8Array): AuthRequest | null {
  switch (tag) {
    case CommandTag.AUTH_ENABLE:
      return { type: 'Enable' }
    case CommandTag.AUTH_DISABLE:
      return { type: 'Disable' }
    case CommandTag.AUTH_STATUS:
      return { type: 'Status' }
    case CommandTag.AUTHENTICATE:
      return { type: 'Authenticate', request: AuthenticateRequest.decode(message) }
    case CommandTag.USER_ADD:
      return { type: 'UserAdd', request: AuthUserAddRequest.decode(message) }
    case CommandTag.USER_GET:
      return { type: 'UserGet', request: AuthUserGetRequest.decode(message) }
    case CommandTag.USER_LIST:
      return { type: 'UserList' }
    case CommandTag.USER_DELETE:
      return { type: 'UserDelete', request: AuthUserDeleteRequest.decode(message) }
    case CommandTag.USER_CHANGE_PASSWORD:
      return { type: 'UserChangePassword', request: AuthUserChangePasswordRequest.decode(message) }
    case CommandTag.USER_GRANT_ROLE:
      return { type: 'UserGrantRole', request: AuthUserGrantRoleRequest.decode(message) }
    case CommandTag.USER_REVOKE_ROLE:
      return { type: 'UserRevokeRole', request: AuthUserRevokeRoleRequest.decode(message) }
    case CommandTag.ROLE_ADD:
      return { type: 'RoleAdd', request: AuthRoleAddRequest.decode(message) }
    case CommandTag.ROLE_GET:
      return { type: 'RoleGet', request: AuthRoleGetRequest.decode(message) }
    case CommandTag.ROLE_LIST:
      return { type: 'RoleList' }
    case CommandTag.ROLE_DELETE:
      return { type: 'RoleDelete', request: AuthRoleDeleteRequest.decode(message) }
    case CommandTag.ROLE_GRANT_PERMISSION:
      return {
        type: 'RoleGrantPermission',
        request: AuthRoleGrantPermissionRequest.decode(message),
      }
    case CommandTag.ROLE_REVOKE_PERMISSION:
      return {
        type: 'RoleRevokePermission',
        request: AuthRoleRevokePermissionRequest.decode(message),
      }
    default:
      return null
  }
}

/** Whether the request changes nothing. */
export function isAuthQuery({ type }: AuthRequest): boolean {
  return (
    type === 'Status' ||
    type === 'UserGet' ||
    type === 'UserList' ||
    type === 'RoleGet' ||
    type === 'RoleList'
  )
}

/** Maximum UTF-8 length of a user or role name. Longer names do not fit into etcd's db file. */
export const NAME_BYTES_MAX = 1_024

const BCRYPT = /^\$2[abxy]?\$\d\d\$[./A-Za-z0-9]{53}$/
const SHA256_HEX = /^[0-9a-f]{64}$/

/** Passwords and tokens in clear text are rejected, so that none gets into the log. */
export function checkAuth(auth: AuthRequest): KvError | null {
  switch (auth.type) {
    case 'Authenticate':
      return SHA256_HEX.test(auth.request.password) ? null : AUTH_ERRORS.passwordNotHashed
    case 'UserAdd':
      if (auth.request.name === '') return AUTH_ERRORS.userEmpty
      return checkName(auth.request.name) ?? checkPassword(auth.request)
    case 'UserChangePassword':
      return checkPassword(auth.request)
    case 'RoleAdd':
      return auth.request.name === '' ? AUTH_ERRORS.roleEmpty : checkName(auth.request.name)
    case 'RoleGrantPermission':
      return checkPermission(auth.request)
    default:
      return null
  }
}

function checkName(name: string): KvError | null {
  return utf8Encode(name).length > NAME_BYTES_MAX ? AUTH_ERRORS.nameTooLong : null
}

/** Requires a bcrypt hash or no password. A user without a hash cannot log in with a password. */
function checkPassword(given: { password: string; hashedPassword: string }): KvError | null {
  const isHash = given.hashedPassword === '' || BCRYPT.test(given.hashedPassword)
  return given.password === '' && isHash ? null : AUTH_ERRORS.passwordNotHashed
}

function checkPermission({ perm }: AuthRoleGrantPermissionRequest): KvError | null {
  if (perm === undefined) return AUTH_ERRORS.permissionNotGiven
  const end = latin1Decode(perm.rangeEnd)
  const isRange = end === '' || end === '\0' || latin1Decode(perm.key) < end
  return isRange && permissionTypeOf(perm.permType) !== null ? null : AUTH_ERRORS.invalidManagement
}
