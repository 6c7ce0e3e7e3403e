/** Detects the protocol of a cluster: Raft if f+1 endpoints report it, PBFT if one does. */
import type { CallTimeout } from '../client.js'

interface StatusClient {
  readonly endpoints: readonly string[]
  status(endpoint: string, options: CallTimeout): Promise<{ readonly protocol: string }>
}

/**
 * Returns the cluster's protocol, or null if too few endpoints respond. A faulty node can make a
 * client choose PBFT, which trusts no single node, but never Raft.
 */
export function protocolOf(
  client: StatusClient,
  timeoutMs: number,
): Promise<'raft' | 'pbft' | null> {
  const { endpoints } = client
  const faultyMax = Math.floor((endpoints.length - 1) / 3)
  return new Promise((resolve) => {
    let open = endpoints.length
    let raft = 0
    const ended = (protocol: string | null): void => {
      open--
      if (protocol === 'pbft') resolve('pbft')
      if (protocol === 'raft') raft++
      if (raft > faultyMax) resolve('raft')
      if (open === 0) resolve(null)
    }
    for (const endpoint of endpoints)
      client.status(endpoint, { timeoutMs }).then(
        (status) => ended(status.protocol),
        () => ended(null),
      )
  })
}

/** Returns whether the cluster runs PBFT. Returns false if no endpoint responds. */
export async function speaksPbft(client: StatusClient, timeoutMs: number): Promise<boolean> {
  return (await protocolOf(client, timeoutMs)) === 'pbft'
}
