/**
 * Caches the last decoded Txn. A member decodes and checks a command before proposing it, and again
 * when applying it. The result depends only on the bytes, so a lone write is decoded once.
 */
import { equalBytes } from '../../base/bytes.js'
import { type Command, CommandTag, decodeCommand } from './commands.js'
import { checkCommand } from './validate.js'

/** A longer Txn is mostly values, which take longer to compare than to decode. */
const KEPT_BYTES_MAX = 8 * 1024

/** Returns `Refused` for a command that is invalid in any state. */
export function decodeChecked(bytes: Uint8Array): Command {
  const command = decodeCommand(bytes)
  const error = checkCommand(command)
  return error === null ? command : { type: 'Refused', error }
}

export class CheckedCommands {
  #last: { readonly bytes: Uint8Array; readonly command: Command } | null = null

  /** As `decodeChecked`. Neither the bytes nor the result may be changed afterwards. */
  toPropose(bytes: Uint8Array): Command {
    const command = decodeChecked(bytes)
    if (bytes[0] === CommandTag.TXN && bytes.length <= KEPT_BYTES_MAX)
      this.#last = { bytes, command }
    return command
  }

  /** As `decodeChecked`. */
  toApply(bytes: Uint8Array): Command {
    const last = this.#last
    return last !== null && equalBytes(last.bytes, bytes) ? last.command : decodeChecked(bytes)
  }
}
