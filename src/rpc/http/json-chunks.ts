/**
 * Converts a long message to JSON in chunks. Several megabytes take seconds and hundreds of
 * megabytes of heap at once, and a leader that blocks for that long loses its leadership. Adjacent
 * short fields are converted together, as a message of their own. A long field is split in turn.
 */
import { type DescField, type DescMessage, ScalarType } from '@bufbuild/protobuf'
import { BinaryReader, WireType } from '@bufbuild/protobuf/wire'
import { assert } from '../../base/assert.js'
import { base64Of, jsonFieldsOf } from './json-fields.js'

/** How many bytes are converted to JSON at a time: about 10 ms of work for small items. */
export const JSON_CHUNK_BYTES: number = 64 * 1024
const BASE64_CHUNK_BYTES = (3 * JSON_CHUNK_BYTES) / 4
assert(BASE64_CHUNK_BYTES % 3 === 0, 'only the last part of a base64 text may have padding')

/** Adjacent encoded fields, or the content of one long field. */
interface Piece {
  readonly field: DescField | null
  readonly bytes: Uint8Array
}

/**
 * Yields a message's JSON text in parts, and converts each only when it is pulled. The items of a
 * repeated field must be adjacent, as every encoder writes them.
 */
export function* jsonChunks(schema: DescMessage, message: Uint8Array): Generator<string> {
  let chunk = ''
  for (const text of messageText(schema, message)) {
    chunk += text
    if (chunk.length < JSON_CHUNK_BYTES) continue
    yield chunk
    chunk = ''
  }
  if (chunk !== '') yield chunk
}

function* messageText(schema: DescMessage, message: Uint8Array): Iterable<string> {
  let lastName: string | null = null
  /** Closes the last field, if it is an array. */
  let closing = ''
  const beforeValue = ({ name, fieldKind }: DescField): string => {
    const isList = fieldKind === 'list'
    if (isList && name === lastName) return ','
    const text = `${lastName === null ? '' : `${closing},`}"${name}":${isList ? '[' : ''}`
    lastName = name
    closing = isList ? ']' : ''
    return text
  }
  yield '{'
  for (const { field, bytes } of pieces(schema, message)) {
    if (field === null) {
      for (const one of jsonFieldsOf(schema, bytes)) yield beforeValue(one.field) + one.text
      continue
    }
    yield beforeValue(field)
    yield* field.message === undefined ? bytesText(bytes) : messageText(field.message, bytes)
  }
  yield `${closing}}`
}

function* bytesText(bytes: Uint8Array): Iterable<string> {
  yield '"'
  for (let at = 0; at < bytes.length; at += BASE64_CHUNK_BYTES)
    yield base64Of(bytes.subarray(at, at + BASE64_CHUNK_BYTES))
  yield '"'
}

/**
 * Splits an encoded message at field boundaries, into pieces that just reach the chunk size. A
 * string stays whole, because strings are names and the size of a request limits them.
 */
function* pieces(schema: DescMessage, message: Uint8Array): Iterable<Piece> {
  const reader = new BinaryReader(message)
  let from = 0
  while (reader.pos < reader.len) {
    const fieldAt = reader.pos
    const [number, wireType] = reader.tag()
    const bytes = wireType === WireType.LengthDelimited ? reader.bytes() : reader.skip(wireType)
    if (reader.pos - from < JSON_CHUNK_BYTES) continue
    const field = bytes.length > JSON_CHUNK_BYTES ? splittableField(schema, number) : null
    const end = field === null ? reader.pos : fieldAt
    if (from < end) yield { field: null, bytes: message.subarray(from, end) }
    if (field !== null) yield { field, bytes }
    from = reader.pos
  }
  if (from < message.length) yield { field: null, bytes: message.subarray(from) }
}

/** Returns the field if it holds a message or bytes. etcd's API has no maps. */
function splittableField({ fields }: DescMessage, number: number): DescField | null {
  const field = fields.find((one) => one.number === number)
  return field?.message !== undefined || field?.scalar === ScalarType.BYTES ? field : null
}
