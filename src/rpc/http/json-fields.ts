/**
 * Prints an encoded message as JSON text, in protobuf's JSON mapping with the names of the proto.
 * The protobuf library prints the same, but it builds base64 one character at a time, and
 * JSON.stringify then scans all of it again. etcd's responses have no maps, floats or well-known
 * types.
 */
import {
  type DescField,
  type DescMessage,
  fromBinary,
  isFieldSet,
  type Message,
} from '@bufbuild/protobuf'

export interface JsonField {
  readonly field: DescField
  /** The JSON text of the value. For a list, that of its items, without brackets. */
  readonly text: string
}

type Decoded = Message & Readonly<Record<string, unknown>>

/** Returns the JSON text of an encoded message. */
export function jsonOf(schema: DescMessage, message: Uint8Array): string {
  return messageText(schema, fromBinary(schema, message))
}

/** Returns the fields of an encoded message that are set, in the order of their numbers. */
export function jsonFieldsOf(schema: DescMessage, message: Uint8Array): JsonField[] {
  return fieldsOf(schema, fromBinary(schema, message))
}

export function base64Of({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString('base64')
}

function messageText(schema: DescMessage, message: Decoded): string {
  let json = ''
  for (const { field, text } of fieldsOf(schema, message)) {
    const value = field.fieldKind === 'list' ? `[${text}]` : text
    json += `${json === '' ? '' : ','}"${field.name}":${value}`
  }
  return `{${json}}`
}

function fieldsOf(schema: DescMessage, message: Decoded): JsonField[] {
  return schema.fields
    .filter((field) => isFieldSet(message, field))
    .sort((a, b) => a.number - b.number)
    .map((field) => ({ field, text: valueText(field, valueIn(message, field)) }))
}

function valueIn(message: Decoded, { oneof, localName }: DescField): unknown {
  if (oneof === undefined) return message[localName]
  return (message[oneof.localName] as { readonly value: unknown }).value
}

function valueText(field: DescField, value: unknown): string {
  if (Array.isArray(value)) return value.map((item) => valueText(field, item)).join(',')
  if (field.message !== undefined) return messageText(field.message, value as Decoded)
  if (value instanceof Uint8Array) return `"${base64Of(value)}"`
  if (typeof value === 'bigint') return `"${value}"`
  return JSON.stringify(field.enum?.value[value as number]?.name ?? value)
}
