/**
 * KV.RangeStream. Each part is read once the client has consumed the previous one. The stream pins
 * nothing in the store, so a slow client costs no memory. As in etcd, it fails if its revision is
 * compacted.
 */
import { setImmediate as nextLoop } from 'node:timers/promises'
import { concat } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import { Writer } from '../../base/varint.js'
import { PART_BYTES, rangePages } from '../../client/range-pages.js'
import { RangeRequest, RangeResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag } from '../../machine/kv/commands.js'
import type { KvMachine } from '../../machine/kv/kv-machine.js'
import { isFiltered, keyRange } from '../../machine/kv/range.js'
import type { PartRequest } from '../../machine/kv/range-part.js'
import { checkCommand } from '../../machine/kv/validate.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { CallContext, ServerStream } from '../../rpc/types.js'
import { type CommandParts, runCommand } from './commands.js'
import { codeOf, notServing } from './errors.js'

export interface RangeParts extends CommandParts {
  /** Reads the next chunk of a range from the local store. Absent in a gateway, which has none. */
  readonly readPart: KvMachine['readPart'] | undefined
}

/** The longest time spent on reading one part, before yielding to the event loop. */
const SLICE_MS = 4
const RANGE_RESPONSE_TAG = 0x0a
const SORT_DESCEND = 2
const BY_KEY = 0

/** Encoded fields of a RangeResponse. */
type Fields = readonly Uint8Array[]

export function serveRange(
  parts: RangeParts,
  stream: ServerStream<RangeRequest, Uint8Array>,
  context: CallContext,
): void {
  let hasBegun = false
  let isOpen = true
  let wake: () => void = () => {}
  const send = async (request: RangeRequest): Promise<void> => {
    for await (const fields of responsesTo(parts, request, context)) {
      if (isOpen && !stream.write(messageWith(fields)))
        await new Promise<void>((resolve) => {
          wake = resolve
        })
      if (!isOpen) return
    }
    stream.end()
  }
  stream.onMessage((request) => {
    if (hasBegun) return
    hasBegun = true
    send(request).catch((error: unknown) =>
      stream.fail(
        error instanceof RpcError ? error : new RpcError(Code.INTERNAL, messageOf(error)),
      ),
    )
  })
  stream.onEnd(() => {
    if (!hasBegun)
      stream.fail(new RpcError(Code.INVALID_ARGUMENT, 'quorate: the request is missing'))
  })
  stream.onDrain(() => wake())
  stream.onClose(() => {
    isOpen = false
    wake()
  })
}

async function* responsesTo(
  parts: RangeParts,
  request: RangeRequest,
  context: CallContext,
): AsyncGenerator<Fields, void> {
  check(request)
  const { readPart, identity, backend } = parts
  const run = (one: RangeRequest) =>
    runCommand(parts, CommandTag.RANGE, RangeRequest.encode(one).finish(), context)
  const ask = async (one: RangeRequest) => RangeResponse.decode(await run(one))
  if (request.countOnly || request.rangeEnd.length === 0) return yield [await run(request)]
  if (readPart === undefined) {
    for await (const page of rangePages(request, ask)) yield [RangeResponse.encode(page).finish()]
    return
  }
  // Start with an ordinary count-only read, which checks permissions and fixes the revision.
  const { header, count } = await ask({ ...request, countOnly: true })
  const revision = request.revision > 0 ? request.revision : (header?.revision ?? 0)
  const range = keyRange(request.key, request.rangeEnd)
  const more = request.limit > 0 && request.limit < count
  const keysMax = more ? request.limit : count
  const rest = { low: range.key, high: range.end, revision, keysOnly: request.keysOnly, keysMax }
  let fields: Fields = []
  while (rest.keysMax > 0) {
    if (fields.length > 0) yield fields
    await nextLoop()
    await context.yieldTurn()
    if (!backend.serving()) throw notServing()
    identity?.requireRead(context, range)
    fields = readSlice(readPart, rest)
  }
  // Send the header and count with the last key: Kubernetes' API server stops at a full page.
  yield [...fields, RangeResponse.encode({ header, kvs: [], more, count }).finish()]
}

/** Reads the next keys, and advances `rest` past them. Throws RpcError. */
function readSlice(
  readPart: KvMachine['readPart'],
  rest: Omit<PartRequest, 'low' | 'keysMax' | 'bytesMax'> & { low: string; keysMax: number },
): Fields {
  const fields: Uint8Array[] = []
  const until = performance.now() + SLICE_MS
  let bytesMax = PART_BYTES
  do {
    const part = readPart({ ...rest, bytesMax })
    if ('code' in part) throw new RpcError(codeOf(part.code), part.message)
    if (part.count > 0) fields.push(part.kvs)
    bytesMax -= part.kvs.length
    rest.keysMax = part.next === null ? 0 : rest.keysMax - part.count
    rest.low = part.next ?? ''
  } while (rest.keysMax > 0 && bytesMax > 0 && performance.now() < until)
  return fields
}

/** Validates a RangeStream request. Throws RpcError with etcd's text. */
function check(request: RangeRequest): void {
  const problem = checkCommand({ type: 'Range', request })
  if (problem !== null) throw new RpcError(codeOf(problem.code), problem.message)
  if (request.sortOrder === SORT_DESCEND || request.sortTarget !== BY_KEY)
    throw new RpcError(Code.UNIMPLEMENTED, 'RangeStream does not support custom sort orders')
  if (isFiltered(request))
    throw new RpcError(Code.UNIMPLEMENTED, 'RangeStream does not support revision filters')
}

function messageWith(fields: Fields): Uint8Array {
  const bytes = fields.reduce((sum, { length }) => sum + length, 0)
  return concat([new Writer(16).byte(RANGE_RESPONSE_TAG).varint(bytes).finish(), ...fields])
}
