/** Builds the header blocks of a gRPC response: the initial headers and the status trailers. */

import type { Field, Fields } from './http2/fields.js'
import type { Block, Stream } from './http2/stream.js'
import { headerText, statusText } from './metadata.js'
import type { Code } from './status.js'

export const HEADERS: Block = {
  common: [
    { name: ':status', value: '200' },
    { name: 'content-type', value: 'application/grpc+proto' },
  ],
}
export const OK: Block = { common: [{ name: 'grpc-status', value: '0' }] }
const NONE: Fields = []

export interface Status {
  readonly code: Code
  readonly text: string
  readonly trailers: Readonly<Record<string, string>>
}

function fieldsOf({ code, text, trailers }: Status): Field[] {
  const fields = Object.entries(trailers).map(([name, value]) => ({
    name: name.toLowerCase(),
    value: headerText(name, value),
  }))
  fields.push({ name: 'grpc-status', value: String(code) })
  if (text !== '') fields.push({ name: 'grpc-message', value: statusText(text) })
  return fields
}

export function trailersOf(status: Status): Block {
  return { common: NONE, own: fieldsOf(status) }
}

/** Sends a trailers-only response: the headers and the status in one block. */
export function sendStatusAlone(stream: Stream, status: Status): void {
  stream.send({ ...HEADERS, own: fieldsOf(status) })
  stream.end()
}
