/**
 * etcd's JSON gateway: calls the gRPC handlers with JSON sent by POST. The body is converted into
 * the encoded message and passed to the method's codec, so handlers need not distinguish JSON from
 * gRPC.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { setImmediate as turn } from 'node:timers/promises'
import { ByteBudget } from '../byte-budget.js'
import { type CallTally, CLIENT_VERSION } from '../call-tally.js'
import { etcdKv } from '../etcd-services.js'
import { FairScheduler } from '../fair-scheduler.js'
import { JSON_LIMITS, type JsonLimits, jsonWorkLimits } from '../limits.js'
import { isEndless } from '../methods.js'
import { STOPPING_EVENT } from '../port.js'
import {
  ANSWER_NOT_BUFFERED,
  answerNotBuffered,
  Code,
  callerDisconnected,
  RpcError,
  serverStopped,
} from '../status.js'
import type { Codec, Route } from '../types.js'
import { WorkQueue } from '../work-queue.js'
import { etcdBindings } from './bindings.js'
import { HttpContext, onHalfClosed } from './context.js'
import { readJsonCall } from './json-call.js'
import { JSON_CHUNK_BYTES } from './json-chunks.js'
import type { JsonCodec } from './json-codec.js'
import {
  byteLengthOf,
  deadlineExceeded,
  type JsonBody,
  sendError,
  sendJson,
  toHttpError,
} from './status.js'
import { HttpStream } from './stream.js'

export interface GatewayOptions extends Partial<JsonLimits> {
  readonly routes: readonly Route[]
  /** Maximum size of an encoded request message. Its JSON may be a third longer. */
  readonly receiveBytesMax: number
  readonly streamHighWaterBytes: number
  readonly streamQueuedBytesMax: number
  readonly onError: (error: unknown, path: string) => void
  /** Called with the size of each body and response that is held (byte-budget.ts). */
  readonly onReserved?: (bytes: number) => void
  /** Counts JSON calls in the same metrics as gRPC calls. */
  readonly tally?: CallTally
  /** The queue in which long responses are converted to JSON. Default: a new queue. */
  readonly jsonQueue?: WorkQueue
}

interface Budgets {
  readonly bodies: ByteBudget
  readonly unread: ByteBudget
  readonly jsonQueue: WorkQueue
  readonly scheduler: FairScheduler
}

interface Page {
  readonly route: Route
  readonly json: JsonCodec
}

/** The allowance in a request body for field names, quotes and numbers, besides the base64 text. */
const JSON_OVERHEAD_BYTES = 64 * 1024

/** The estimated ratio of a response's JSON size to its protobuf size, until the JSON is built. */
const JSON_GROWTH = 2

const STREAM_MESSAGES_MAX = 1_024

/** Returns the handler for a URL path, or null if the gateway does not serve the path. */
export type Gateway = (path: string) => RequestListener | null

export function createGateway(options: GatewayOptions): Gateway {
  const pages = new Map<string, Page>()
  const routes = new Map(options.routes.map((route) => [route.method.path, route]))
  for (const { method, paths, codec } of etcdBindings()) {
    const route = routes.get(method)
    if (route === undefined) continue
    for (const path of paths) pages.set(path, { route, json: codec })
  }
  const limits = { ...JSON_LIMITS, ...options }
  const { unreadJsonBytesMax, bodiesBytesMax, onReserved } = limits
  const { jsonQueue = new WorkQueue(jsonWorkLimits(limits)) } = options
  const unread = new ByteBudget(unreadJsonBytesMax, onReserved)
  const bodies = new ByteBudget(bodiesBytesMax, onReserved)
  const rooms = { bodies, unread, jsonQueue, scheduler: new FairScheduler() }
  return (path) => {
    const page = pages.get(path)
    if (page === undefined) return null
    return (request, response) => {
      serve(page, { ...options, ...rooms }, request, response).catch(() => response.destroy())
    }
  }
}

/** Serves one JSON call. Rejects if the client disconnects before the request is complete. */
async function serve(
  page: Page,
  options: GatewayOptions & Budgets,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { route, json } = page
  const { bodies, scheduler, tally } = options
  const messagesMax = route.kind === 'unary' ? 1 : STREAM_MESSAGES_MAX
  const asked = await readJsonCall(request, {
    ...{ bodies, scheduler },
    bodyBytesMax: Math.ceil((options.receiveBytesMax * 4) / 3) + JSON_OVERHEAD_BYTES,
    parse: (body) => json.read(body, messagesMax),
    known: (error) => known(error, route, options),
  })
  // Stop if the client has already disconnected, or a watch would start and never end.
  if (response.closed) return
  if ('status' in asked) {
    for (const [name, value] of Object.entries(asked.headers ?? {})) response.setHeader(name, value)
    return sendError(response, asked)
  }
  const { messages, timeoutMs } = asked
  const context = new HttpContext(request, response, { timeoutMs, scheduler })
  const startedAt = tally?.started(route.method.path, context.metadata(CLIENT_VERSION)) ?? 0
  if (route.kind === 'stream')
    return stream({ route, json }, options, { messages, context, request, response, startedAt })
  const [bytes = new Uint8Array(0)] = messages
  await answer({ route, json }, options, { bytes, context, response, startedAt })
}

function stream(
  { route, json }: Page & { readonly route: { readonly kind: 'stream' } },
  options: GatewayOptions & Budgets,
  call: {
    readonly messages: readonly Uint8Array[]
    readonly context: HttpContext
    readonly request: IncomingMessage
    readonly response: ServerResponse
    readonly startedAt: number
  },
): void {
  const { messages, context, request, response, startedAt } = call
  const { path } = route.method
  const { tally } = options
  const served = new HttpStream(response, {
    incoming: counting(route.method.request, path, tally),
    outgoing: counting(route.method.response, path, tally),
    json,
    highWaterBytes: options.streamHighWaterBytes,
    queuedBytesMax: options.streamQueuedBytesMax,
    budget: options.unread,
    schedule: (task) => options.scheduler.run(request.socket, task),
    ended: (code) => tally?.ended(path, code, startedAt),
    known: (error) => known(error, route, options),
  })
  // Like etcd, ends a stream when the client closes its side.
  onHalfClosed(request, response, () =>
    served.fail(new RpcError(Code.CANCELLED, 'context canceled')),
  )
  context.onDeadline(() => served.fail(deadlineExceeded()))
  if (isEndless(route.method)) response.once(STOPPING_EVENT, () => served.fail(serverStopped()))
  try {
    route.handler(served, context)
    served.feed(messages)
  } catch (error) {
    served.fail(known(error, route, options))
  }
}

interface UnaryCall {
  readonly bytes: Uint8Array
  readonly context: HttpContext
  readonly response: ServerResponse
  readonly startedAt: number
}

/** Responds exactly once: with the handler's result, or with an error at the deadline. */
async function answer(
  { route, json }: Page & { readonly route: { readonly kind: 'unary' } },
  options: GatewayOptions & Budgets,
  { bytes, context, response, startedAt }: UnaryCall,
): Promise<void> {
  const { path } = route.method
  const { tally } = options
  let answered = false
  let hasResult = false
  const fail = (error: RpcError): void => {
    if (answered) return
    answered = true
    tally?.ended(path, error.code, startedAt)
    sendError(response, toHttpError(error))
  }
  context.onDeadline(() => fail(deadlineExceeded()))
  if (isEndless(route.method)) response.once(STOPPING_EVENT, () => fail(serverStopped()))
  try {
    tally?.received(path, bytes.length)
    const encoded = route.method.response.encode(await route.handler(decode(route, bytes), context))
    hasResult = true
    if (answered) return
    const text = await textOf(encoded, json, options, { context, response })
    if (answered) return
    tally?.sent(path, encoded.length)
    answered = true
    tally?.ended(path, Code.OK, startedAt)
    sendJson(response, 200, text)
  } catch (thrown) {
    const error = known(thrown, route, options)
    if (context.remainingMs() <= 0) return fail(deadlineExceeded())
    fail(hasResult || error.message === ANSWER_NOT_BUFFERED ? afterExecution(error, path) : error)
  }
}

/**
 * Returns the error for a call that was executed, but whose response cannot be sent. HTTP clients
 * take 429 for a rejection and resend the request, which is safe for a Range but not for a write.
 */
function afterExecution(error: RpcError, path: string): RpcError {
  if (error.code !== Code.RESOURCE_EXHAUSTED || path === etcdKv.range.path) return error
  return new RpcError(Code.UNKNOWN, error.message)
}

/** Converts a response to JSON, and charges it to the budget until sent. Throws RpcError. */
async function textOf(
  message: Uint8Array,
  json: JsonCodec,
  { unread, jsonQueue }: Budgets,
  { context, response }: Pick<UnaryCall, 'context' | 'response'>,
): Promise<JsonBody> {
  if (response.closed) throw callerDisconnected()
  if (message.length <= JSON_CHUNK_BYTES) {
    const text = json.write(message)
    if (!unread.reserveResponse(text.length)) throw answerNotBuffered()
    response.once('close', () => unread.release(text.length))
    return text
  }
  const heldBytes = context.hasReservation ? 0 : message.length
  const need = { slot: true, responseBytes: JSON_GROWTH * message.length, heldBytes }
  return jsonQueue.run(context, { ...need, isExecuted: true }, async (job) => {
    // Keep the text in parts outside the heap. Joining them would need twice the memory.
    const parts: Buffer[] = []
    for (const chunk of json.writeInChunks(message)) {
      parts.push(Buffer.from(chunk))
      await turn()
      jsonQueue.requireWanted(job)
    }
    jsonQueue.resize(job, byteLengthOf(parts))
    return parts
  })
}

function counting<T>(codec: Codec<T>, path: string, tally: CallTally | undefined): Codec<T> {
  return tally === undefined ? codec : tally.counting(codec, path)
}

function decode(route: Route, bytes: Uint8Array): unknown {
  try {
    return route.method.request.decode(bytes)
  } catch {
    throw new RpcError(Code.INVALID_ARGUMENT, 'request cannot be decoded')
  }
}

function known(error: unknown, route: Route, options: GatewayOptions): RpcError {
  if (error instanceof RpcError) return error
  options.onError(error, route.method.path)
  return new RpcError(Code.INTERNAL, 'internal error')
}
