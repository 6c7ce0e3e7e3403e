/**
 * Caches the last decoded Txn. A member decodes and checks a command before proposing it, and again
 * when applying it. The result depends only on the bytes, so a Txn that is applied before the next
 * is proposed is decoded only once.
 */
import { equalBytes } from '../../base/bytes.js'
import { type Command, CommandTag, decodeCommand } from './commands.js'
import { checkCommand } from './validate.js'

/** Longer Txns are not cached: comparing their values takes longer than decoding them. */
const KEPT_BYTES_MAX = 8 * 1024

/** Returns `Refused` for a command that is invalid in any state. */
export function decodeChecked(bytes: Uint8Array): Command {
  const command = decodeCommand(bytes)
  const error = checkCommand(command)
  return error === null ? command : { type: 'Refused', error }
}

export class CheckedCommands {
  #last: { readonly bytes: Uint8Array; readonly command: Command } | null = null

  /** Decodes, checks and caches a command. Do not modify the bytes or the result afterwards. */
  toPropose(bytes: Uint8Array): Command {
    const command = decodeChecked(bytes)
    if (bytes[0] === CommandTag.TXN && bytes.length <= KEPT_BYTES_MAX)
      this.#last = { bytes, command }
    return command
  }

  /** Decodes and checks a command, unless `toPropose` has cached the result. */
  toApply(bytes: Uint8Array): Command {
    const last = this.#last
    return last !== null && equalBytes(last.bytes, bytes) ? last.command : decodeChecked(bytes)
  }
}
