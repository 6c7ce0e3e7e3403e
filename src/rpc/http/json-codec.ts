/**
 * Converts between encoded messages and JSON as etcd's gateway prints it: int64 as strings, bytes
 * as base64, names as in the proto, defaults left out. Accepts numbers or strings, both spellings
 * of a name, enums by name or number, and both base64 alphabets. Unknown names are ignored.
 */
import {
  type DescField,
  type DescMessage,
  fromJson,
  type JsonObject,
  type JsonValue,
  ScalarType,
  toBinary,
} from '@bufbuild/protobuf'
import { messageOf } from '../../base/error-code.js'
import { Code, RpcError } from '../status.js'
import { jsonChunks } from './json-chunks.js'
import { jsonOf } from './json-fields.js'
import { JsonProblem, splitJson } from './json-text.js'

/** The maximum length of a 64-bit integer in decimal, including its sign. */
const INTEGER_CHARS_MAX = 20
/** The form of an integer in a JSON string: plain decimal, without a plus sign or leading zeros. */
const INTEGER = /^\s*-?(0|[1-9]\d*)\s*$/
/** Maximum length of a JSON array. No valid request has more items, and this many parse quickly. */
const ITEMS_MAX = 10_000
const INTEGERS_64: ReadonlySet<ScalarType> = new Set([
  ScalarType.INT64,
  ScalarType.UINT64,
  ScalarType.SINT64,
  ScalarType.FIXED64,
  ScalarType.SFIXED64,
])

export interface JsonCodec {
  /**
   * Parses up to `messagesMax` messages from a JSON body, and returns them in protobuf encoding.
   * Throws JsonProblem, which names the invalid field.
   */
  read(body: string, messagesMax: number): Uint8Array[]
  /** Converts an encoded response to one line of JSON. Throws RpcError if it is too large. */
  write(message: Uint8Array): string
  /** Like `write`, but converts each part of the text only when it is pulled. */
  writeInChunks(message: Uint8Array): Generator<string>
}

/** Maximum encoded size of a response. A unary call holds all of its text, which can be far longer. */
const JSON_ANSWER_BYTES_MAX = 32 * 1024 * 1024

function requireFits({ length }: Uint8Array): void {
  if (length <= JSON_ANSWER_BYTES_MAX) return
  throw new RpcError(
    Code.RESOURCE_EXHAUSTED,
    `the request was executed, but its response of ${length} bytes is too large for JSON, where the limit is ${JSON_ANSWER_BYTES_MAX}: set a limit, or use gRPC`,
  )
}

export function jsonCodec(request: DescMessage, response: DescMessage): JsonCodec {
  return {
    read: (body, messagesMax) =>
      splitJson(body, messagesMax).map((text) => readMessage(request, text)),
    write: (message) => {
      requireFits(message)
      return jsonOf(response, message)
    },
    writeInChunks: (message) => {
      requireFits(message)
      return jsonChunks(response, message)
    },
  }
}

function readMessage(schema: DescMessage, text: string): Uint8Array {
  let json: JsonValue
  try {
    // An empty body is an empty message, as in etcd.
    json = JSON.parse(text) ?? {}
  } catch (error) {
    throw new JsonProblem(`the body is not JSON: ${messageOf(error)}`)
  }
  try {
    return toBinary(schema, fromJson(schema, known(schema, json)))
  } catch (error) {
    throw new JsonProblem(messageOf(error))
  }
}

/**
 * Removes unknown field names. The protobuf library could ignore them, but would then also ignore
 * unknown enum values, which must be errors.
 */
function known(schema: DescMessage, json: JsonValue): JsonValue {
  if (!isObject(json)) return json
  const kept: [string, JsonValue][] = []
  for (const [name, value] of Object.entries(json)) {
    const field = schema.fields.find((one) => one.name === name || one.jsonName === name)
    if (field !== undefined) kept.push([name, knownIn(field, value)])
  }
  return Object.fromEntries(kept)
}

function knownIn(field: DescField, value: JsonValue): JsonValue {
  const { message: schema, enum: choices } = field
  if (choices !== undefined && typeof value === 'string')
    if (!choices.values.some(({ name }) => name === value))
      throw new JsonProblem(
        `cannot decode ${field} from JSON: there is no ${JSON.stringify(value)}`,
      )
  if (typeof value === 'string' && isInteger64(field)) {
    if (value.length > INTEGER_CHARS_MAX)
      throw new JsonProblem(
        `cannot decode ${field} from JSON: too many digits for a 64-bit integer`,
      )
    if (!INTEGER.test(value))
      throw new JsonProblem(
        `cannot decode ${field} from JSON: ${JSON.stringify(value)} is not an integer`,
      )
  }
  if (Array.isArray(value) && value.length > ITEMS_MAX)
    throw new JsonProblem(`cannot decode ${field} from JSON: more than ${ITEMS_MAX} items`)
  if (
    typeof value === 'string' &&
    field.fieldKind === 'scalar' &&
    field.scalar === ScalarType.BYTES
  )
    return decodedIfCanonical(value)
  if (schema === undefined) return value
  return Array.isArray(value) ? value.map((one) => known(schema, one)) : known(schema, value)
}

/**
 * Decodes base64 natively, which is many times faster than the protobuf library. `fromJson` accepts
 * the bytes in place of their text. Node's decoder skips invalid characters, so any text that the
 * bytes do not encode back to is left for the library to decode or reject.
 */
function decodedIfCanonical(text: string): JsonValue {
  const bytes = Buffer.from(text, 'base64')
  const isCanonical = bytes.toString('base64') === text || bytes.toString('base64url') === text
  return isCanonical ? (bytes as unknown as JsonValue) : text
}

/** Whether the field is a 64-bit integer, whose length is checked as parsing is superlinear. */
function isInteger64({ scalar }: DescField): boolean {
  return scalar !== undefined && INTEGERS_64.has(scalar)
}

function isObject(json: JsonValue): json is JsonObject {
  return typeof json === 'object' && json !== null && !Array.isArray(json)
}
