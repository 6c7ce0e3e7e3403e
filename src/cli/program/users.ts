/** `auth`, `user` and `role`. */
import { type Command, Option } from 'commander'
import { storeOptions, writeOutOption } from './options.js'

export function addUsers(program: Command): void {
  addAuth(program)
  addUser(program)
  addRole(program)
}

const users = () => import('../commands/user.js')
const roles = () => import('../commands/role.js')

function addAuth(program: Command): void {
  const auth = program.command('auth').description('enable or disable authentication')
  const sub = (name: string, description: string) =>
    storeOptions(auth.command(name).description(description))
  sub('enable', 'enable authentication for all requests').action(async (options) =>
    (await users()).enable(options),
  )
  sub('disable', 'disable authentication, giving every client full access').action(
    async (options) => (await users()).disable(options),
  )
  sub('status', 'show whether authentication is enabled')
    .addOption(writeOutOption())
    .action(async (options) => (await users()).status(options))
}

/** `--no-password` as a flag of its own. Commander would treat it as negating `--password`. */
function noPassword(): Option {
  const option = new Option(
    '--no-password',
    'create a user that authenticates only by client certificate',
  )
  option.negate = false
  return option
}

function addUser(program: Command): void {
  const user = program.command('user').description('manage users and their roles')
  const sub = (name: string, description: string) =>
    storeOptions(user.command(name).description(description)).addOption(writeOutOption())
  const interactive = ['--interactive [yes]', 'false: read the password from stdin'] as const
  sub('add', 'add a user')
    .argument('<user>', "NAME or NAME:PASSWORD; with PBFT, the user's public key")
    .option(...interactive)
    .addOption(noPassword())
    .action(async (name, options) => (await users()).add(name, options))
  sub('passwd', 'change the password of a user')
    .argument('<user>')
    .option(...interactive)
    .action(async (name, options) => (await users()).changePassword(name, options))
  sub('delete', 'delete a user')
    .argument('<user>')
    .action(async (name, options) => (await users()).remove(name, options))
  sub('get', 'print the roles of a user')
    .argument('<user>')
    .action(async (name, options) => (await users()).get(name, options))
  sub('list', 'print all users').action(async (options) => (await users()).list(options))
  sub('grant-role', 'grant a role to a user')
    .argument('<user>')
    .argument('<role>')
    .action(async (name, role, options) => (await users()).grantRole(name, role, options))
  sub('revoke-role', 'revoke a role from a user')
    .argument('<user>')
    .argument('<role>')
    .action(async (name, role, options) => (await users()).revokeRole(name, role, options))
}

function addRole(program: Command): void {
  const role = program.command('role').description('manage roles and their permissions')
  const sub = (name: string, description: string) =>
    storeOptions(role.command(name).description(description)).addOption(writeOutOption())
  const ranged = (name: string, description: string) =>
    sub(name, description)
      .option('--prefix', 'every key that starts with KEY')
      .option('--from-key', 'KEY and all keys after it')
  sub('add', 'add a role')
    .argument('<role>')
    .action(async (name, options) => (await roles()).add(name, options))
  sub('delete', 'delete a role and revoke it from all users')
    .argument('<role>')
    .action(async (name, options) => (await roles()).remove(name, options))
  sub('get', 'print the permissions of a role')
    .argument('<role>')
    .action(async (name, options) => (await roles()).get(name, options))
  sub('list', 'print all roles').action(async (options) => (await roles()).list(options))
  ranged('grant-permission', 'grant a role access to a key, or to the range up to ENDKEY')
    .argument('<role>')
    .argument('<type>', 'read, write or readwrite')
    .argument('<key>')
    .argument('[endkey]')
    .action(async (name, type, key, end, options) =>
      (await roles()).grantPermission([name, type, key, end], options),
    )
  ranged('revoke-permission', 'revoke a permission from a role; the range must match the grant')
    .argument('<role>')
    .argument('<key>')
    .argument('[endkey]')
    .action(async (name, key, end, options) =>
      (await roles()).revokePermission([name, key, end], options),
    )
}
