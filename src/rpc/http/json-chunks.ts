/**
 * Converts a long message to JSON in chunks. Several megabytes of small items take seconds, and a
 * leader that blocks for that long loses its leadership. Each chunk has some of the fields and is
 * converted as a message of its own.
 */
import { setImmediate as turn } from 'node:timers/promises'
import type { JsonObject } from '@bufbuild/protobuf'
import { BinaryReader } from '@bufbuild/protobuf/wire'

/** How many bytes are converted to JSON at a time: about 10 ms of work for small items. */
export const JSON_CHUNK_BYTES: number = 64 * 1024

/**
 * Converts a message to JSON, with one call of `toJson` per chunk. The items of a repeated field
 * must be adjacent, as every encoder writes them. The text is returned in parts, because joining
 * them would need twice the memory.
 */
export async function writeJsonInChunks(
  message: Uint8Array,
  toJson: (piece: Uint8Array) => JsonObject,
): Promise<Buffer[]> {
  const parts: Buffer[] = []
  let text = '{'
  let hasFields = false
  /** The name of the JSON array that is still open at the end of the text, or null. */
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

/** Splits an encoded message at field boundaries, into chunks that just reach the chunk size. */
function* pieces(message: Uint8Array): Iterable<Uint8Array> {
  const reader = new BinaryReader(message)
  let from = 0
  while (reader.pos < reader.len) {
    const [, wireType] = reader.tag()
    reader.skip(wireType)
    if (reader.pos - from < JSON_CHUNK_BYTES) continue
    yield message.subarray(from, reader.pos)
    from = reader.pos
  }
  if (from < message.length) yield message.subarray(from)
}
