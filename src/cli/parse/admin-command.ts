/**
 * Parses the user and role commands of a signed PBFT change, written as on the command line. A
 * change file stores them as text, so each signer encodes exactly what it is shown.
 */
import { EMPTY } from '../../base/bytes.js'
import { encodeFeatures, isFeature } from '../../consensus/features.js'
import {
  AuthRoleAddRequest,
  AuthRoleDeleteRequest,
  AuthRoleGrantPermissionRequest,
  AuthRoleRevokePermissionRequest,
  AuthUserAddRequest,
  AuthUserDeleteRequest,
  AuthUserGrantRoleRequest,
  AuthUserRevokeRoleRequest,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { DISARM_ALL } from '../../machine/kv/alarm-commands.js'
import { CommandTag, decodeCommand, encodeCommand } from '../../machine/kv/commands.js'
import { checkCommand } from '../../machine/kv/validate.js'
import { CliError, usageError } from '../errors.js'
import { permissionRange, permissionType, type RangeFlags } from './user.js'

export type Words = readonly string[]

interface Syntax {
  /** The names of the arguments. A command with ENDKEY also takes `--prefix` and `--from-key`. */
  readonly names: Words
  encode(args: Words, flags: RangeFlags): Uint8Array
}

const ENDKEY = '[ENDKEY]'
const RANGE_FLAGS = ['--prefix', '--from-key']
const NO_PASSWORD = { password: '', hashedPassword: '', options: { noPassword: true } }

function syntax(
  tag: CommandTag,
  names: Words,
  write?: (args: Words, flags: RangeFlags) => { finish(): Uint8Array },
): Syntax {
  return { names, encode: (...given) => encodeCommand(tag, write?.(...given).finish() ?? EMPTY) }
}

const COMMANDS: Readonly<Record<string, Syntax>> = {
  'user add': syntax(CommandTag.USER_ADD, ['USER'], ([name = '']) =>
    AuthUserAddRequest.encode({ name, ...NO_PASSWORD }),
  ),
  'user delete': syntax(CommandTag.USER_DELETE, ['USER'], ([name = '']) =>
    AuthUserDeleteRequest.encode({ name }),
  ),
  'user grant-role': syntax(
    CommandTag.USER_GRANT_ROLE,
    ['USER', 'ROLE'],
    ([user = '', role = '']) => AuthUserGrantRoleRequest.encode({ user, role }),
  ),
  'user revoke-role': syntax(
    CommandTag.USER_REVOKE_ROLE,
    ['USER', 'ROLE'],
    ([name = '', role = '']) => AuthUserRevokeRoleRequest.encode({ name, role }),
  ),
  'role add': syntax(CommandTag.ROLE_ADD, ['ROLE'], ([name = '']) =>
    AuthRoleAddRequest.encode({ name }),
  ),
  'role delete': syntax(CommandTag.ROLE_DELETE, ['ROLE'], ([role = '']) =>
    AuthRoleDeleteRequest.encode({ role }),
  ),
  'role grant-permission': syntax(
    CommandTag.ROLE_GRANT_PERMISSION,
    ['ROLE', 'TYPE', 'KEY', ENDKEY],
    ([name = '', type = '', key = '', end], flags) => {
      const perm = { permType: permissionType(type), ...permissionRange(key, end, flags) }
      return AuthRoleGrantPermissionRequest.encode({ name, perm })
    },
  ),
  'role revoke-permission': syntax(
    CommandTag.ROLE_REVOKE_PERMISSION,
    ['ROLE', 'KEY', ENDKEY],
    ([role = '', key = '', end], flags) =>
      AuthRoleRevokePermissionRequest.encode({ role, ...permissionRange(key, end, flags) }),
  ),
  'auth enable': syntax(CommandTag.AUTH_ENABLE, []),
  'auth disable': syntax(CommandTag.AUTH_DISABLE, []),
  'alarm disarm': { names: [], encode: () => DISARM_ALL },
}

/** Splits a line into words, which may be in single quotes or JSON strings. Throws CliError. */
export function splitWords(line: string): string[] {
  return (line.match(/(?:"(?:[^"\\]|\\.)*"|'[^']*')(?!\S)|\S+/g) ?? []).map((word) => {
    if (!/["']/.test(word)) return word
    if (/^'[^']*'$/.test(word)) return word.slice(1, -1)
    try {
      if (word.startsWith('"')) return String(JSON.parse(word))
    } catch {}
    throw usageError(`${joinWords([line])}: expected quotes around a whole word`)
  })
}

/** Joins words, quoted and escaped to printable ASCII, so no word can hide or imitate another. */
export function joinWords(words: Words): string {
  const escaped = (char: string) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`
  const quoted = (word: string) => JSON.stringify(word).replace(/[^ -~]/g, escaped)
  return words.map((word) => (/^[\w/.:@-]+$/.test(word) ? word : quoted(word))).join(' ')
}

/** True for the command `upgrade finish`, whose further words are the features to enable. */
export function isUpgrade([noun, verb]: Words): boolean {
  return noun === 'upgrade' && verb === 'finish'
}

/** Encodes a signed change's commands, or the features of `upgrade finish`. Throws CliError. */
export function encodeAdminCommands(lines: readonly Words[]): {
  readonly commands: Uint8Array[]
  readonly features: Uint8Array
} {
  const features = lines.find(isUpgrade)?.slice(2)
  if (features === undefined) return { commands: lines.map(encodeLine), features: EMPTY }
  if (lines.length > 1) throw usageError('upgrade finish must be the only command of its change')
  const unknown = features.filter((name) => !isFeature(name))
  if (unknown.length > 0)
    throw usageError(`upgrade finish: this release lacks the features ${joinWords(unknown)}`)
  return { commands: [], features: encodeFeatures(features) }
}

function encodeLine(words: Words): Uint8Array {
  try {
    const command = encodeUnchecked(words)
    const error = checkCommand(decodeCommand(command))
    if (error !== null) throw usageError(error.message)
    return command
  } catch (error) {
    throw error instanceof CliError ? usageError(`'${joinWords(words)}': ${error.message}`) : error
  }
}

function encodeUnchecked([noun, verb, ...rest]: Words): Uint8Array {
  const found = COMMANDS[`${noun} ${verb}`]
  if (found === undefined)
    throw usageError(
      `expected a whole command in quotes: ${Object.keys(COMMANDS).join(', ')} or upgrade finish`,
    )
  const { names, encode } = found
  const hasRange = names.includes(ENDKEY)
  const args = rest.filter((word) => !(hasRange && RANGE_FLAGS.includes(word)))
  const flag = args.find((word) => word.startsWith('--'))
  if (flag !== undefined) throw usageError(`unknown option ${joinWords([flag])}`)
  if (args.length > names.length || args.length < names.length - Number(hasRange))
    throw usageError(`expected ${[noun, verb, ...names].join(' ')}`)
  return encode(args, { prefix: rest.includes('--prefix'), fromKey: rest.includes('--from-key') })
}
