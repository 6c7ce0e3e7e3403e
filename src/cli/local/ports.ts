/** Reserves ports for a local cluster, so that no other cluster takes those of a node that is down. */
import { randomInt } from 'node:crypto'
import { countFree, listen, PICKED, type PortRange } from '../dev/ports.js'

const BLOCKS = 64
/** The reservation, and two ports for each of 15 nodes. */
const BLOCK_PORTS = 31

export const RESERVED: PortRange = { from: PICKED.end, end: PICKED.end + BLOCKS * BLOCK_PORTS }

export interface PortBlock extends PortRange {
  release(): void
}

/** A server on a block's first port reserves the rest, until `release` or the end of this process. */
export async function reservePorts(): Promise<PortBlock> {
  const first = randomInt(BLOCKS)
  for (let i = 0; i < BLOCKS; i++) {
    const start = RESERVED.from + ((first + i) % BLOCKS) * BLOCK_PORTS
    const server = await listen(start).catch(() => null)
    if (server === null) continue
    server.unref()
    const [from, end] = [start + 1, start + BLOCK_PORTS]
    if ((await countFree(from, end - from)) === end - from)
      return { from, end, release: () => server.close() }
    server.close()
  }
  throw new Error(`no block of ports from ${RESERVED.from} to ${RESERVED.end - 1} is free`)
}
