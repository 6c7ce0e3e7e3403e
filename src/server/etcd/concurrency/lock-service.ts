/** v3lockpb.Lock. The fencing token of a lock is the create revision of the returned key. */
import { EMPTY } from '../../../base/bytes.js'
import { DeleteRangeRequest, DeleteRangeResponse } from '../../../gen/etcd/api/etcdserverpb/rpc.js'
import type { LockRequest, LockResponse } from '../../../gen/etcd/api/v3lockpb/v3lock.js'
import { CommandTag } from '../../../machine/kv/commands.js'
import { etcdLock } from '../../../rpc/etcd-services.js'
import { type CallContext, type Route, unary } from '../../../rpc/types.js'
import { runCommand } from '../commands.js'
import { acquire, type LockParts, withEtcdLockCode } from './lock-order.js'

export function lockRoutes(parts: LockParts): Route[] {
  return [
    unary(etcdLock.lock, (request, context) =>
      lock(parts, request, context).catch((error: unknown) => {
        throw withEtcdLockCode(error)
      }),
    ),
    unary(etcdLock.unlock, ({ key }, context) =>
      unlock(parts, key, context).catch((error: unknown) => {
        throw withEtcdLockCode(error)
      }),
    ),
  ]
}

async function lock(
  parts: LockParts,
  { name, lease }: LockRequest,
  context: CallContext,
): Promise<LockResponse> {
  const { place, revision } = await acquire(parts, context, { name, lease, value: null })
  return { header: parts.headers.of(revision), key: place.key }
}

async function unlock(parts: LockParts, key: Uint8Array, context: CallContext) {
  const request = DeleteRangeRequest.encode({ key, rangeEnd: EMPTY, prevKv: false }).finish()
  const response = await runCommand(parts, CommandTag.DELETE_RANGE, request, context)
  return { header: DeleteRangeResponse.decode(response).header }
}
