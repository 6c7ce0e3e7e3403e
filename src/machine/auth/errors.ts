/** The errors of users and roles, with etcd's texts: its clients compare them. */
import type { KvError } from '../kv/errors.js'

const UNKNOWN = 2
const INVALID_ARGUMENT = 3
const PERMISSION_DENIED = 7
const RESOURCE_EXHAUSTED = 8
const FAILED_PRECONDITION = 9
const UNAUTHENTICATED = 16

const failed = (text: string): KvError => ({
  code: FAILED_PRECONDITION,
  message: `etcdserver: ${text}`,
})
const invalid = (text: string): KvError => ({
  code: INVALID_ARGUMENT,
  message: `etcdserver: ${text}`,
})

export const AUTH_ERRORS = {
  noRootUser: failed('root user does not exist'),
  noRootRole: failed('root user does not have root role'),
  notEnabled: failed('authentication is not enabled'),
  userExists: failed('user name already exists'),
  userNotFound: failed('user name not found'),
  roleExists: failed('role name already exists'),
  roleNotFound: failed('role name not found'),
  roleNotGranted: failed('role is not granted to the user'),
  permissionNotGranted: failed('permission is not granted to the role'),
  /** Also the error for a request without a user, which makes etcd's Go client log in. */
  userEmpty: invalid('user name is empty'),
  roleEmpty: invalid('role name is empty'),
  permissionNotGiven: invalid('permission not given'),
  invalidManagement: invalid('invalid auth management'),
  /** An unknown user and a wrong password both get this error. */
  loginFailed: invalid('authentication failed, invalid user ID or password'),
  /** This error makes clientv3 log in again. */
  oldRevision: invalid('revision of auth store is old'),
  invalidToken: { code: UNAUTHENTICATED, message: 'etcdserver: invalid auth token' },
  denied: { code: PERMISSION_DENIED, message: 'etcdserver: permission denied' },
  noPasswordUser: {
    code: UNKNOWN,
    message: 'auth: authentication failed, password was given for no password user',
  },
  passwordNotHashed: {
    code: INVALID_ARGUMENT,
    message: 'quorate: a password or token has to be hashed before it is sent',
  },
  keysOnly: {
    code: INVALID_ARGUMENT,
    message: 'quorate: over PBFT a user is the public key of a client, and has no password',
  },
  nameTooLong: {
    code: INVALID_ARGUMENT,
    message: 'quorate: the name of a user or role may have 1,024 bytes',
  },
  tooLarge: {
    code: RESOURCE_EXHAUSTED,
    message: 'quorate: users and roles may have 16 MiB in all: delete some first',
  },
} as const satisfies Record<string, KvError>
