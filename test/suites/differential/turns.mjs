// Chooses the member for each request: each in turn, except for requests that a member may answer with old data.
// These go to a member that is known to have every write.

/** If they succeed, their member has executed everything before them. */
const SYNCED = new Set([
  '/v3/kv/put',
  '/v3/kv/deleterange',
  '/v3/kv/txn',
  '/v3/kv/range',
  '/v3/kv/compaction',
  '/v3/lease/grant',
  '/v3/lease/revoke',
])
/** Answered by the member alone, at least in etcd. */
const LOCAL = new Set(['/v3/watch', '/v3/lease/leases'])

export class Turns {
  #turn = 0
  #synced = 0

  next(request) {
    this.#turn++
    return mayBeOld(request) ? this.#synced : this.#turn
  }

  answered(request, { status }) {
    if (status === 200 && SYNCED.has(request.path) && !mayBeOld(request)) this.#synced = this.#turn
  }
}

/** Includes transactions without operations, as in etcd. */
function mayBeOld({ path, body }) {
  if (LOCAL.has(path) || body.includes('serializable')) return true
  return path === '/v3/kv/txn' && !/request_?(put|range|delete_?range|txn)/i.test(body)
}
