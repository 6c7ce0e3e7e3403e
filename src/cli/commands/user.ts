/** `auth` and `user`: etcdctl's verbs and output. */

import { ClientError } from '../../client/errors.js'
import type { EtcdClient } from '../../client/etcd/client.js'
import { AUTH_ERRORS } from '../../machine/auth/errors.js'
import { usageError } from '../errors.js'
import { writeChange } from '../format/etcd/change.js'
import { headerFields } from '../format/etcd/json.js'
import { omitEmpty, type WriteOutFlag, writeOut } from '../format/etcd/write-out.js'
import { print } from '../output.js'
import { splitUser } from '../parse/user.js'
import { askPassword } from '../password.js'
import { type ClientFlags, needsAgreement, readStdinText, withEtcd } from '../session.js'
import { readSwitch } from '../switches.js'

type Flags = ClientFlags & WriteOutFlag

export interface PasswordFlags {
  /** If false, the password is read from the first line of stdin instead of a prompt. */
  readonly interactive?: boolean | string
  readonly noPassword?: boolean
}

export async function enable(flags: ClientFlags): Promise<void> {
  await withEtcd(flags, async (client) => {
    try {
      await client.authEnable()
    } catch (error) {
      const isMissing =
        error instanceof ClientError && error.message === AUTH_ERRORS.noRootRole.message
      if (!isMissing || (await needsAgreement(flags))) throw error
      await giveRootRole(client)
      await client.authEnable()
    }
  })
  print('Authentication Enabled')
}

/** Grants the role root to the user root. The role may already exist, as after `auth disable`. */
async function giveRootRole(client: EtcdClient): Promise<void> {
  const { roles } = await client.roleList()
  if (!roles.includes('root')) await client.roleAdd('root')
  await client.userGrantRole('root', 'root')
}

export async function disable(flags: ClientFlags): Promise<void> {
  await withEtcd(flags, (client) => client.authDisable())
  print('Authentication Disabled')
}

export async function status(flags: Flags): Promise<void> {
  const { header, enabled, authRevision } = await withEtcd(flags, (client) => client.authStatus())
  writeOut(flags, {
    simple: () => {
      print(`Authentication Status: ${enabled}`)
      print(`AuthRevision: ${authRevision}`)
    },
    json: () => ({ header: headerFields(header), ...omitEmpty({ enabled, authRevision }) }),
  })
}

/** Adds a user. `text` is NAME, or NAME:PASSWORD. */
export async function add(text: string, flags: Flags & PasswordFlags): Promise<void> {
  const hasNoPassword =
    flags.noPassword === true || (!text.includes(':') && (await needsAgreement(flags)))
  const given = hasNoPassword ? { name: text, password: null } : splitUser(text)
  if (given.name === '') throw usageError('user add: expected a name')
  const password = hasNoPassword ? null : (given.password ?? (await newPassword(given.name, flags)))
  const changed = await withEtcd(flags, (client) => client.userAdd(given.name, password))
  writeChange(flags, changed, `User ${given.name} created`)
}

export async function changePassword(name: string, flags: Flags & PasswordFlags): Promise<void> {
  const password = await newPassword(name, flags)
  const changed = await withEtcd(flags, (client) => client.userChangePassword(name, password))
  writeChange(flags, changed, 'Password updated')
}

async function newPassword(name: string, { interactive = true }: PasswordFlags): Promise<string> {
  const isAsked = readSwitch(interactive)
  if (isAsked === null) throw usageError('--interactive: expected true or false')
  if (!isAsked) {
    const [line = ''] = (await readStdinText()).split(/\r?\n/)
    if (line === '') throw usageError('stdin: expected a password in its first line')
    return line
  }
  const instead = 'write it to stdin, with --interactive=false'
  const password = await askPassword(`Password of ${name}: `, instead)
  if (password === '') throw usageError('empty password')
  const again = await askPassword(`Type password of ${name} again for confirmation: `, instead)
  if (password !== again) throw usageError('given passwords are different')
  return password
}

export async function remove(name: string, flags: Flags): Promise<void> {
  const changed = await withEtcd(flags, (client) => client.userDelete(name))
  writeChange(flags, changed, `User ${name} deleted`)
}

export async function get(name: string, flags: Flags): Promise<void> {
  const { header, roles } = await withEtcd(flags, (client) => client.userGet(name))
  writeOut(flags, {
    simple: () => {
      print(`User: ${name}`)
      print(['Roles:', ...roles].join(' '))
    },
    json: () => ({ header: headerFields(header), ...omitEmpty({ roles }) }),
  })
}

export async function list(flags: Flags): Promise<void> {
  const { header, users } = await withEtcd(flags, (client) => client.userList())
  writeOut(flags, {
    simple: () => {
      for (const name of users) print(name)
    },
    json: () => ({ header: headerFields(header), ...omitEmpty({ users }) }),
  })
}

export async function grantRole(user: string, role: string, flags: Flags): Promise<void> {
  const changed = await withEtcd(flags, (client) => client.userGrantRole(user, role))
  writeChange(flags, changed, `Role ${role} is granted to user ${user}`)
}

export async function revokeRole(user: string, role: string, flags: Flags): Promise<void> {
  const changed = await withEtcd(flags, (client) => client.userRevokeRole(user, role))
  writeChange(flags, changed, `Role ${role} is revoked from user ${user}`)
}
