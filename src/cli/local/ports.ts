/** Reserves ports for a local cluster, so that no other cluster takes a stopped node's ports. */
import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { countFree, DEV_PORTS, listen, type PortRange } from '../dev/ports.js'
import { POLL_MS, WAIT_MS_MAX } from './process.js'

const BLOCKS = 64
/** The size of a port block: one port that holds the reservation, and two for each of 15 nodes. */
const BLOCK_PORTS = 31

export const RESERVED: PortRange = {
  from: DEV_PORTS.end,
  end: DEV_PORTS.end + BLOCKS * BLOCK_PORTS,
}

export interface PortBlock extends PortRange {
  release(): void
}

export async function reservePorts(): Promise<PortBlock> {
  const first = randomInt(BLOCKS)
  for (let i = 0; i < BLOCKS; i++) {
    const block = await reserve(RESERVED.from + ((first + i) % BLOCKS) * BLOCK_PORTS)
    if (block !== null) return block
  }
  throw new Error(`no block of ports from ${RESERVED.from} to ${RESERVED.end - 1} is free`)
}

/** Reserves the block that begins at `start`, and waits while another cluster has it. */
export async function reservePortsAt(start: number): Promise<PortBlock> {
  for (const end = performance.now() + WAIT_MS_MAX; performance.now() < end; await sleep(POLL_MS)) {
    const block = await reserve(start)
    if (block !== null) return block
  }
  throw new Error(`a port from ${start} to ${start + BLOCK_PORTS - 1} is taken`)
}

/** Reserves a block of ports by listening on its first port, until `release` or process exit. */
async function reserve(start: number): Promise<PortBlock | null> {
  const server = await listen(start).catch(() => null)
  if (server === null) return null
  server.unref()
  const [from, end] = [start + 1, start + BLOCK_PORTS]
  if ((await countFree(from, end - from)) === end - from)
    return { from, end, release: () => server.close() }
  server.close()
  return null
}
