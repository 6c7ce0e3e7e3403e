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
 * writes them. The text is returned in parts, because joining them would need twice the memory.
 */
export async function writeInPieces(
  message: Uint8Array,
  toJson: (piece: Uint8Array) => JsonObject,
): Promise<Buffer[]> {
  const parts: Buffer[] = []
  let text = '{'
  let hasFields = false
  /** The list at the end of the text so far, which is not closed yet. */
  let list: string | null = null
  for (const piece of pieces(message)) {
    if (parts.length > 0) await turn()
    for (const [name, value] of Object.entries(toJson(piece))) {
      const json = JSON.stringify(value)
      if (name === list) {
        text += `,${json.slice(1, -1)}`
        continue
      }
      if (list !== null) text += ']'
      if (hasFields) text += ','
      hasFields = true
      list = Array.isArray(value) ? name : null
      text += `${JSON.stringify(name)}:${list === null ? json : json.slice(0, -1)}`
    }
    parts.push(Buffer.from(text))
    text = ''
  }
  return [...parts, Buffer.from(`${text}${list === null ? '' : ']'}}`)]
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
