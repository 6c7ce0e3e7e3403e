/** Finds free ports on this machine, and checks given ones. */

import { randomInt } from 'node:crypto'
import { createServer, type Server } from 'node:net'
import { systemCode } from '../../base/error-code.js'
import { usageError } from '../errors.js'
import { type Cluster, HOST } from './folder.js'

/** The ports from `from` up to `end`, exclusive. */
export interface PortRange {
  readonly from: number
  readonly end: number
}

/**
 * The range from which free ports are picked. Systems use ports from 32768 (Linux) or 49152
 * (others) for outgoing connections, so any program could take such a port while its node restarts.
 * Browsers and `fetch` refuse port 10080.
 */
export const DEV_PORTS: PortRange = { from: 10_100, end: 15_000 }

/** Returns `count` consecutive free ports, searching from a random one. Throws CliError if none. */
export async function pickPorts(count: number, range = DEV_PORTS): Promise<number[]> {
  const starts = range.end - range.from - count + 1
  const first = starts > 0 ? randomInt(starts) : 0
  for (let tried = 0; tried < starts;) {
    const start = range.from + ((first + tried) % starts)
    const free = await countFree(start, count)
    if (free === count) return Array.from({ length: count }, (_, i) => start + i)
    tried += free + 1
  }
  const where = `from ${range.from} to ${range.end - 1}`
  throw usageError(
    `there are no ${count} consecutive free ports ${where}; choose them with --base-port`,
  )
}

/** Returns how many consecutive ports from `start` on are free, up to `count`. */
export async function countFree(start: number, count: number): Promise<number> {
  for (let i = 0; i < count; i++) {
    const server = await listen(start + i).catch(() => null)
    if (server === null) return i
    await close(server)
  }
  return count
}

/** Throws CliError for the first of the cluster's ports that is not available. */
export async function requireFree(cluster: Cluster): Promise<void> {
  for (const member of cluster.nodes)
    for (const [port, use] of [
      [member.clientPort, 'clients'],
      [member.peerPort, 'peers'],
    ] as const) {
      try {
        await close(await listen(port))
      } catch (error) {
        const code = systemCode(error) ?? 'taken'
        const what = code === 'EADDRINUSE' ? 'is taken' : `is unavailable (${code})`
        throw usageError(
          `port ${port} (${member.name}, ${use}) ${what}: is a cluster running already? otherwise choose other ports with --base-port (0: free ones)`,
        )
      }
    }
}

export function listen(port: number): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer()
    server.once('error', reject)
    server.listen({ host: HOST, port, exclusive: true }, () => resolve(server))
  })
}

function close(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()))
}
