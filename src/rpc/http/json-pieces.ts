/**
 * Converts a long message to JSON in chunks. Several megabytes of small items take seconds, and a
 * leader that blocks for that long loses its leadership. Each chunk has some of the fields and is
 * converted as a message of its own.
 */
import { setImmediate as turn } from 'node:timers/promises'
import type { JsonObject } from '@bufbuild/protobuf'
import { BinaryReader } from '@bufbuild/protobuf/wire'

/** About 10 ms of work for small items. */
export const PIECE_BYTES: number = 64 * 1024

/**
 * `toJson` converts a message of this type. The items of a list are adjacent, as every encoder
 * writes them.
 */
export async function writeInPieces(
  message: Uint8Array,
  toJson: (piece: Uint8Array) => JsonObject,
): Promise<string> {
  const texts = ['{']
  /** The list at the end of the text so far, which is not closed yet. */
  let list: string | null = null
  for (const piece of pieces(message)) {
    if (texts.length > 1) await turn()
    for (const [name, value] of Object.entries(toJson(piece))) {
      const text = JSON.stringify(value)
      if (name === list) {
        texts.push(',', text.slice(1, -1))
        continue
      }
      if (list !== null) texts.push(']')
      if (texts.length > 1) texts.push(',')
      list = Array.isArray(value) ? name : null
      texts.push(JSON.stringify(name), ':', list === null ? text : text.slice(0, -1))
    }
  }
  return `${texts.join('')}${list === null ? '' : ']'}}`
}

/** Yields groups of whole fields, as many as fit. */
function* pieces(message: Uint8Array): Iterable<Uint8Array> {
  const reader = new BinaryReader(message)
  let from = 0
  while (reader.pos < reader.len) {
    const [, wireType] = reader.tag()
    reader.skip(wireType)
    if (reader.pos - from < PIECE_BYTES) continue
    yield message.subarray(from, reader.pos)
    from = reader.pos
  }
  if (from < message.length) yield message.subarray(from)
}
