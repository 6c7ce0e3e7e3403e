/**
 * Reads a call that is sent as JSON with POST. Returns its messages and remaining time, or the HTTP
 * error to respond with.
 */
import type { IncomingMessage } from 'node:http'
import type { ByteBudget } from '../byte-budget.js'
import type { FairScheduler } from '../fair-scheduler.js'
import { Code, type RpcError } from '../status.js'
import { readBody } from './body.js'
import { readTimeoutMs } from './context.js'
import { JsonProblem } from './json-text.js'
import { deadlineExceeded, type HttpError, toHttpError } from './status.js'

export interface JsonCall {
  readonly messages: readonly Uint8Array[]
  readonly timeoutMs: number
}

export interface JsonCallRejection extends HttpError {
  readonly headers?: Readonly<Record<string, string>>
}

/** Reads and parses a JSON call. Rejects if the client disconnects before its request ends. */
export async function readJsonCall(
  request: IncomingMessage,
  of: {
    readonly bodyBytesMax: number
    readonly bodies: ByteBudget
    readonly scheduler: FairScheduler
    readonly parse: (body: string) => readonly Uint8Array[]
    /** Converts an exception of `parse`, other than JsonProblem, into the error for the client. */
    readonly known: (error: unknown) => RpcError
  },
): Promise<JsonCall | JsonCallRejection> {
  if (request.method !== 'POST') {
    const message = `expected POST with JSON, got ${request.method}`
    return { status: 405, code: Code.UNIMPLEMENTED, message, headers: { Allow: 'POST' } }
  }
  let wholeAt = 0
  const turn = () => {
    wholeAt = performance.now()
    return new Promise<void>((resolve) => of.scheduler.run(request.socket, resolve))
  }
  const body = await readBody(request, of.bodyBytesMax, of.bodies, turn)
  if (body === 'overloaded') {
    const message = 'etcdserver: too many requests'
    return { status: 429, code: Code.RESOURCE_EXHAUSTED, message }
  }
  if (body === 'too large') {
    const message = `etcdserver: request is too large: the body has more than ${of.bodyBytesMax} bytes`
    return { status: 413, code: Code.RESOURCE_EXHAUSTED, message }
  }
  const askedMs = readTimeoutMs(request.headers['grpc-timeout'])
  try {
    const messages = of.parse(body.toString('utf8'))
    if (askedMs === null) return invalid(`invalid grpc-timeout: ${request.headers['grpc-timeout']}`)
    // The timeout counts from when the whole body had arrived.
    const timeoutMs = askedMs - (performance.now() - wholeAt)
    return timeoutMs > 0 ? { messages, timeoutMs } : toHttpError(deadlineExceeded())
  } catch (error) {
    return invalid(error instanceof JsonProblem ? error.message : of.known(error).message)
  }
}

function invalid(message: string): JsonCallRejection {
  return { status: 400, code: Code.INVALID_ARGUMENT, message }
}
