/** Users and roles in etcd's db file: authpb.User and authpb.Role, keyed by name. */
import { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire'
import { latin1Decode, latin1Encode } from '../../base/latin1.js'
import { utf8Decode, utf8Encode } from '../../base/utf8.js'
import { Permission, UserAddOptions } from '../../gen/etcd/api/authpb/auth.js'
import {
  type AuthState,
  compareNames,
  permissionTypeOf,
  type Role,
  type User,
} from '../auth/records.js'
import { BackupError, type BoltReader } from './bolt-reader.js'
import { BUCKETS, readNumber } from './etcd-file.js'

export const AUTH_KEYS = { enabled: 'authEnabled', revision: 'authRevision' } as const

/** Returns the bucket key of a user or role: the name's UTF-8 bytes as a latin1 string. */
export function nameKey(name: string): string {
  return latin1Decode(utf8Encode(name))
}

export function userValue({ name, passwordHash, noPassword, roles }: User): Uint8Array {
  const out = new BinaryWriter().uint32(0x0a).bytes(utf8Encode(name))
  if (passwordHash !== '') out.uint32(0x12).bytes(latin1Encode(passwordHash))
  for (const role of roles) out.uint32(0x1a).string(role)
  // etcd requires every user to have options.
  return out.uint32(0x22).bytes(UserAddOptions.encode({ noPassword }).finish()).finish()
}

export function roleValue({ name, permissions }: Role): Uint8Array {
  const out = new BinaryWriter().uint32(0x0a).bytes(utf8Encode(name))
  for (const { type, key, end } of permissions) {
    const permission = { permType: type, key: latin1Encode(key), rangeEnd: latin1Encode(end) }
    out.uint32(0x12).bytes(Permission.encode(permission).finish())
  }
  return out.finish()
}

/** Reads the users, roles and auth settings of an etcd db file. Throws BackupError. */
export function readUsers(file: BoltReader): AuthState {
  let enabled = false
  let revision = 1
  for (const { key, value } of file.entries(BUCKETS.auth)) {
    const name = latin1Decode(key)
    if (name === AUTH_KEYS.enabled) enabled = value[0] === 1
    else if (name === AUTH_KEYS.revision) revision = readNumber(value, 0) ?? 0
  }
  if (revision < 1) throw new BackupError('the revision of its users is malformed')
  const users = [...file.entries(BUCKETS.authUsers)].map(({ value }) => readUser(value))
  const roles = [...file.entries(BUCKETS.authRoles)].map(({ value }) => readRole(value))
  // Revision 1 would mark the store as one that never had users or roles.
  if (users.length + roles.length > 0) revision = Math.max(2, revision)
  return { enabled, revision, users, roles }
}

function readUser(value: Uint8Array): User {
  const { name, fields } = fieldsOf(value, 'user')
  const text = (field: number) => fields.get(field)?.map(utf8Decode) ?? []
  const [options] = fields.get(4) ?? []
  const { noPassword } = UserAddOptions.decode(options ?? new Uint8Array(0))
  return { name, passwordHash: text(2)[0] ?? '', noPassword, roles: text(3).sort(compareNames) }
}

function readRole(value: Uint8Array): Role {
  const { name, fields } = fieldsOf(value, 'role')
  const permissions = (fields.get(2) ?? []).map((bytes) => {
    const { permType, key, rangeEnd } = Permission.decode(bytes)
    const type = permissionTypeOf(permType)
    if (type === null) throw new BackupError(`the role ${name} has an unknown permission`)
    return { type, key: latin1Decode(key), end: latin1Decode(rangeEnd) }
  })
  return { name, permissions }
}

/** Returns the length-delimited fields by number. All known fields are of that type. */
function fieldsOf(
  value: Uint8Array,
  what: string,
): { readonly name: string; readonly fields: ReadonlyMap<number, Uint8Array[]> } {
  const fields = new Map<number, Uint8Array[]>()
  try {
    const reader = new BinaryReader(value)
    while (reader.pos < reader.len) {
      const [field, type] = reader.tag()
      if (type !== 2) reader.skip(type, field)
      else fields.set(field, [...(fields.get(field) ?? []), reader.bytes()])
    }
  } catch {
    throw new BackupError(`it has a malformed ${what}`)
  }
  const [name] = fields.get(1) ?? []
  if (name === undefined) throw new BackupError(`it has a ${what} without a name`)
  return { name: utf8Decode(name), fields }
}
