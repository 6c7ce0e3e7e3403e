/**
 * Wraps the etcd methods that carry keys in codecs that add and remove the key prefix. Watches,
 * locks and elections therefore need not handle the prefix.
 */
import type { WatchRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Codec } from '../../rpc/types.js'
import type { KeyPrefix } from '../key-prefix.js'
import * as methods from './methods.js'

interface Method<Req, Res> {
  readonly request: Codec<Req>
  readonly response: Codec<Res>
}

/** Maps an etcd method to a variant that adds and removes the client's key prefix. */
export type MethodPrefixer = <M extends object>(method: M) => M

export function prefixedMethods(prefix: KeyPrefix | null): MethodPrefixer {
  if (prefix === null) return (method) => method
  const table = new Map([
    row(methods.PUT, { add: (r) => prefix.put(r), remove: (r) => prefix.fromPut(r) }),
    row(methods.RANGE, { add: (r) => prefix.span(r), remove: (r) => prefix.fromRange(r) }),
    row(methods.RANGE_STREAM, {
      add: (r) => prefix.span(r),
      remove: (r) => ({ rangeResponse: r.rangeResponse && prefix.fromRange(r.rangeResponse) }),
    }),
    row(methods.DELETE_RANGE, { add: (r) => prefix.span(r), remove: (r) => prefix.fromDelete(r) }),
    row(methods.TXN, { add: (r) => prefix.txn(r), remove: (r) => prefix.fromTxn(r) }),
    row(methods.LEASE_TIME_TO_LIVE, {
      add: (r) => r,
      remove: (r) => ({ ...r, keys: prefix.fromKeys(r.keys) }),
    }),
    row(methods.WATCH, {
      add: (r) => watchWithin(prefix, r),
      remove: (r) => ({
        ...r,
        events: r.events.map(({ type, kv, prevKv }) => ({
          type,
          kv: kv && prefix.fromKv(kv),
          prevKv: prevKv && prefix.fromKv(prevKv),
        })),
      }),
    }),
  ])
  return (method) => ({ ...method, ...table.get(method) })
}

function row<Req, Res>(
  method: Method<Req, Res>,
  { add, remove }: { add(request: Req): Req; remove(response: Res): Res },
): [object, object] {
  const { request, response } = method
  const codecs: Method<Req, Res> = {
    request: { ...request, encode: (message) => request.encode(add(message)) },
    response: { ...response, decode: (bytes) => remove(response.decode(bytes)) },
  }
  return [method, codecs]
}

function watchWithin(prefix: KeyPrefix, { requestUnion }: WatchRequest): WatchRequest {
  if (requestUnion?.$case !== 'createRequest') return { requestUnion }
  const { value } = requestUnion
  // In a watch request, the empty key means the lowest possible key.
  const key = value.key.length === 0 ? Uint8Array.of(0) : value.key
  return { requestUnion: { ...requestUnion, value: prefix.span({ ...value, key }) } }
}
