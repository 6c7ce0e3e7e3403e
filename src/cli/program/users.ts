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
  const auth = program.command('auth').description('turn users on and off')
  const sub = (name: string, description: string) =>
    storeOptions(auth.command(name).description(description))
  sub('enable', 'from now on every request needs a user').action(async (options) =>
    (await users()).enable(options),
  )
  sub('disable', 'let everybody do everything').action(async (options) =>
    (await users()).disable(options),
  )
  sub('status', 'print whether users are on')
    .addOption(writeOutOption())
    .action(async (options) => (await users()).status(options))
}

/** A separate flag, as Commander would treat it as the negation of the caller's `--password`. */
function noPassword(): Option {
  const option = new Option('--no-password', 'it is known by the name in its certificate alone')
  option.negate = false
  return option
}

function addUser(program: Command): void {
  const user = program.command('user').description('users, and the roles that they have')
  const sub = (name: string, description: string) =>
    storeOptions(user.command(name).description(description)).addOption(writeOutOption())
  const interactive = ['--interactive [yes]', 'false: read the password from stdin'] as const
  sub('add', 'add a user')
    .argument('<user>', 'its name, or NAME:PASSWORD; over PBFT its public key')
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
  sub('grant-role', 'give a role to a user')
    .argument('<user>')
    .argument('<role>')
    .action(async (name, role, options) => (await users()).grantRole(name, role, options))
  sub('revoke-role', 'take a role from a user')
    .argument('<user>')
    .argument('<role>')
    .action(async (name, role, options) => (await users()).revokeRole(name, role, options))
}

function addRole(program: Command): void {
  const role = program.command('role').description('roles, and the keys that they may use')
  const sub = (name: string, description: string) =>
    storeOptions(role.command(name).description(description)).addOption(writeOutOption())
  const ranged = (name: string, description: string) =>
    sub(name, description)
      .option('--prefix', 'every key that starts with KEY')
      .option('--from-key', 'every key from KEY on')
  sub('add', 'add a role')
    .argument('<role>')
    .action(async (name, options) => (await roles()).add(name, options))
  sub('delete', 'delete a role, and take it from its users')
    .argument('<role>')
    .action(async (name, options) => (await roles()).remove(name, options))
  sub('get', 'print the keys that a role may use')
    .argument('<role>')
    .action(async (name, options) => (await roles()).get(name, options))
  sub('list', 'print all roles').action(async (options) => (await roles()).list(options))
  ranged('grant-permission', 'let a role use a key, or the keys up to ENDKEY')
    .argument('<role>')
    .argument('<type>', 'read, write or readwrite')
    .argument('<key>')
    .argument('[endkey]')
    .action(async (name, type, key, end, options) =>
      (await roles()).grantPermission([name, type, key, end], options),
    )
  ranged('revoke-permission', 'take a permission from a role, for the same range')
    .argument('<role>')
    .argument('<key>')
    .argument('[endkey]')
    .action(async (name, key, end, options) =>
      (await roles()).revokePermission([name, key, end], options),
    )
}
