/**
 * Emulates RangeStream with Range requests at one revision. PBFT clients need this, because they
 * accept a page only if several replicas return it.
 */
import { concat } from '../base/bytes.js'
import type { RangeRequest, RangeResponse } from '../gen/etcd/api/etcdserverpb/rpc.js'
import type { KeyValue } from '../gen/etcd/api/mvccpb/kv.js'

/** A part ends once it reaches this size, which keeps it below gRPC's 4 MiB message limit. */
export const PART_BYTES: number = 1024 * 1024
/** The maximum keys per Range request. This many values of the maximum size fit in one response. */
export const PAGE_KEYS_MAX = 128

/**
 * Yields the range in parts. Only the last has `header`, `more` and `count`, and only an empty
 * range yields an empty part. The request must be sorted by ascending key.
 */
export async function* rangePages(
  request: RangeRequest,
  range: (request: RangeRequest) => Promise<RangeResponse>,
): AsyncGenerator<RangeResponse, void> {
  let left = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY
  let page = await range({ ...request, limit: 1 })
  const { header, count } = page
  const revision = request.revision > 0 ? request.revision : (header?.revision ?? 0)
  for (;;) {
    const { kvs, more } = page
    left -= kvs.length
    const last = kvs.at(-1)
    const isLast = !more || left <= 0 || last === undefined
    const parts = partsOf(kvs)
    const lastPart = isLast ? (parts.pop() ?? []) : []
    for (const part of parts) yield { header: undefined, kvs: part, more: false, count: 0 }
    if (isLast) return yield { header, kvs: lastPart, more, count }
    const fitting = Math.ceil(
      (kvs.length * PART_BYTES) / kvs.reduce((sum, kv) => sum + sizeOf(kv), 0),
    )
    const limit = Math.min(left, fitting, 4 * kvs.length, PAGE_KEYS_MAX)
    page = await range({ ...request, key: concat([last.key, Uint8Array.of(0)]), revision, limit })
  }
}

function partsOf(kvs: readonly KeyValue[]): KeyValue[][] {
  const parts: KeyValue[][] = []
  let [from, bytes] = [0, 0]
  for (const [i, kv] of kvs.entries()) {
    bytes += sizeOf(kv)
    if (bytes < PART_BYTES && i < kvs.length - 1) continue
    parts.push(kvs.slice(from, i + 1))
    from = i + 1
    bytes = 0
  }
  return parts
}

function sizeOf({ key, value }: KeyValue): number {
  return key.length + value.length
}
