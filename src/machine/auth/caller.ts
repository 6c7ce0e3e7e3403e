/**
 * The sender of a command. With authentication enabled, a server prefixes each command with its
 * caller, and every node checks the permissions again when it applies the command. A client cannot
 * choose its caller: a server rejects commands that already have one.
 *
 * With PBFT, a member is not trusted to name callers. The key that signed a command is its user.
 */
import { toHex } from '../../base/bytes.js'
import { writerAround } from '../../base/margins.js'
import { utf8Decode } from '../../base/utf8.js'
import { Reader } from '../../base/varint.js'
import { CommandTag } from '../../gen/quorate/kv/v1/kv.js'

export interface User {
  readonly type: 'User'
  readonly name: string
  /** The auth revision when the server identified the user or, with `mustBeCurrent`, at login. */
  readonly revision: number
  /**
   * Set for a JSON Web Token, which every change of users or roles invalidates. The flag is written
   * to the log only once the feature `senders` is enabled.
   */
  readonly mustBeCurrent?: true
}

export type Caller =
  | User
  /** A member's internal operation, such as automatic compaction. It has all permissions. */
  | { readonly type: 'Cluster'; readonly revision: number }

/** Returns the user for a client's public key. Its name is the key in hex. */
export function callerOfKey(principal: Uint8Array, revision: number): User {
  return { type: 'User', name: toHex(principal), revision }
}

export interface Call {
  /** Null if the command's caller prefix is missing or malformed. */
  readonly caller: Caller | null
  readonly command: Uint8Array
}

const CLUSTER = 0
const USER = 1
const CURRENT_USER = 2

export function encodeCall(caller: Caller, command: Uint8Array): Uint8Array {
  const out = writerAround(32 + command.length, command).byte(CommandTag.AS)
  if (caller.type === 'Cluster') out.byte(CLUSTER).varint(caller.revision)
  else {
    const kind = caller.mustBeCurrent === true ? CURRENT_USER : USER
    out.byte(kind).varint(caller.revision).text(caller.name)
  }
  return out.raw(command).finish()
}

/** Splits off the caller. The returned command is a view of `bytes`. */
export function decodeCall(bytes: Uint8Array): Call {
  if (bytes[0] !== CommandTag.AS) return { caller: null, command: bytes }
  const reader = new Reader(bytes, 1)
  const kind = reader.byte()
  const revision = reader.varint()
  const name = kind === CLUSTER ? '' : utf8Decode(reader.chunk())
  // A malformed call yields an empty command, which is then rejected as unknown.
  if (!reader.ok || kind > CURRENT_USER)
    return { caller: null, command: bytes.subarray(bytes.length) }
  return { caller: callerOf(kind, name, revision), command: bytes.subarray(reader.at) }
}

function callerOf(kind: number, name: string, revision: number): Caller {
  if (kind === CLUSTER) return { type: 'Cluster', revision }
  const user = { type: 'User', name, revision } as const
  return kind === USER ? user : { ...user, mustBeCurrent: true }
}
