/**
 * Decodes a plain Put without the generated decoder. It is the most common command, and decoding
 * was half of its cost. Anything else (a lease, an unknown field) is left to the generated decoder.
 * A test compares the two.
 */
import { Reader } from '../../base/varint.js'
import { COMMAND_BYTES_MAX, CommandTag } from './commands.js'

export class PutFields {
  keyFrom = 0
  keyTo = 0
  valueFrom = 0
  valueTo = 0
  prevKv = false
  ignoreValue = false
  ignoreLease = false

  /** Returns false unless the command is a valid Put without previous value, lease or flags. */
  readPlain(command: Uint8Array): boolean {
    if (command[0] !== CommandTag.PUT || command.length > COMMAND_BYTES_MAX) return false
    return this.read(command, 1) && this.isPlain
  }

  get isPlain(): boolean {
    return this.keyTo > this.keyFrom && !this.prevKv && !this.ignoreValue && !this.ignoreLease
  }

  /** Parses the PutRequest at `from`. Returns false if it needs the generated decoder. */
  read(bytes: Uint8Array, from: number, end: number = bytes.length): boolean {
    this.keyFrom = this.keyTo = this.valueFrom = this.valueTo = 0
    this.prevKv = this.ignoreValue = this.ignoreLease = false
    const reader = new Reader(bytes, from, end)
    while (reader.left > 0) {
      const tag = reader.byte()
      const number = reader.varint()
      if (!reader.ok) return false
      if (tag === 0x0a || tag === 0x12) {
        if (number > reader.left) return false
        const to = reader.at + number
        if (tag === 0x0a) {
          this.keyFrom = reader.at
          this.keyTo = to
        } else {
          this.valueFrom = reader.at
          this.valueTo = to
        }
        reader.at = to
        continue
      }
      if (number > 1) return false
      if (tag === 0x20) this.prevKv = number === 1
      else if (tag === 0x28) this.ignoreValue = number === 1
      else if (tag === 0x30) this.ignoreLease = number === 1
      else if (tag !== 0x18 || number !== 0) return false
    }
    return true
  }
}
