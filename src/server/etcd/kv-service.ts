/** etcdserverpb.KV. */
import { CompactionRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag } from '../../machine/kv/commands.js'
import { etcdKv } from '../../rpc/etcd-services.js'
import { type Route, streaming, unary } from '../../rpc/types.js'
import { runCommand, runWrite } from './commands.js'
import { failAfterWrite } from './errors.js'
import { type RangeParts, serveRange } from './range-stream.js'

export function kvRoutes(parts: RangeParts): Route[] {
  const { RANGE, PUT, DELETE_RANGE, TXN, COMPACT } = CommandTag
  return [
    unary(etcdKv.range, (request, context) => runCommand(parts, RANGE, request, context)),
    unary(etcdKv.put, (request, context) => runWrite(parts, PUT, request, context)),
    unary(etcdKv.deleteRange, (request, context) =>
      runCommand(parts, DELETE_RANGE, request, context),
    ),
    unary(etcdKv.txn, (request, context) => runWrite(parts, TXN, request, context)),
    streaming(etcdKv.rangeStream, (stream, context) => serveRange(parts, stream, context)),
    unary(etcdKv.compact, async (request, context) => {
      const response = await runCommand(parts, COMPACT, request, context)
      if (CompactionRequest.decode(request).physical)
        await parts.defragmenter?.finishCompaction().catch(failAfterWrite)
      return response
    }),
  ]
}
