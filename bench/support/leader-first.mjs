import { connect } from '../../dist/rpc/channel.js'
import { etcdMaintenance } from '../../dist/rpc/etcd-services.js'

/** Returns the endpoints with the leader's first, or unchanged if no member leads. */
export async function leaderFirst(endpoints) {
  for (const endpoint of endpoints) {
    const channel = connect(endpoint)
    const { leader, header } = await channel.unary(
      etcdMaintenance.status,
      {},
      { timeoutMs: 10_000 },
    )
    channel.close()
    if (leader === header.memberId) return [...new Set([endpoint, ...endpoints])]
  }
  return endpoints
}
