/** Maps gRPC statuses to HTTP/1.1 as etcd's gateway does (3.6). */
import type { ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import { Code, RpcError } from '../status.js'

const HTTP_STATUS: Readonly<Record<Code, number>> = {
  [Code.OK]: 200,
  [Code.CANCELLED]: 499,
  [Code.UNKNOWN]: 500,
  [Code.INVALID_ARGUMENT]: 400,
  [Code.DEADLINE_EXCEEDED]: 504,
  [Code.NOT_FOUND]: 404,
  [Code.ALREADY_EXISTS]: 409,
  [Code.PERMISSION_DENIED]: 403,
  [Code.RESOURCE_EXHAUSTED]: 429,
  [Code.FAILED_PRECONDITION]: 400,
  [Code.ABORTED]: 409,
  [Code.OUT_OF_RANGE]: 400,
  [Code.UNIMPLEMENTED]: 501,
  [Code.INTERNAL]: 500,
  [Code.UNAVAILABLE]: 503,
  [Code.DATA_LOSS]: 500,
  [Code.UNAUTHENTICATED]: 401,
}

export function httpStatus(code: Code): number {
  return HTTP_STATUS[code]
}

const MESSAGE_CHARS_MAX = 2_048

export interface HttpError {
  readonly status: number
  readonly code: Code
  readonly message: string
}

export function deadlineExceeded(): RpcError {
  return new RpcError(Code.DEADLINE_EXCEEDED, 'context deadline exceeded')
}

export function toHttpError({ code, message }: RpcError): HttpError {
  return { status: httpStatus(code), code, message }
}

/** Sends an error as JSON. The field `error` repeats `message`, because older clients read it. */
export function sendError(response: ServerResponse, error: HttpError): void {
  // Truncate the message, which may quote the whole request.
  const message = error.message.slice(0, MESSAGE_CHARS_MAX)
  const { status, code } = error
  sendJson(response, status, JSON.stringify({ error: message, message, code }))
}

export type JsonBody = string | readonly Buffer[]

export function sendJson(response: ServerResponse, status: number, body: JsonBody): void {
  response.statusCode = status
  response.setHeader('Content-Type', 'application/json')
  response.setHeader('Content-Length', byteLengthOf(body))
  if (typeof body === 'string') response.end(body)
  else Readable.from(chunksOf(body)).pipe(response)
}

export function byteLengthOf(body: JsonBody): number {
  if (typeof body === 'string') return Buffer.byteLength(body)
  return body.reduce((sum, { length }) => sum + length, 0)
}

/** The size of each write of a large body. Each `drain` event then shows that the client reads. */
const CHUNK_BYTES = 64 * 1024

function* chunksOf(parts: readonly Buffer[]): Iterable<Buffer> {
  for (const part of parts)
    for (let at = 0; at < part.length; at += CHUNK_BYTES) yield part.subarray(at, at + CHUNK_BYTES)
}
