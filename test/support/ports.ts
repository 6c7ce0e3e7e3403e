/**
 * Ports for the nodes of a test, from a range that only this process uses, and outside of the ports of `quorate
 * dev` and of local clusters: no other process takes the port of a node that is down.
 */
import { createServer } from 'node:net'
import { type PortRange, pickPorts } from '../../src/cli/dev/ports.js'
import { RESERVED } from '../../src/cli/local/ports.js'

const RANGES = 16
/** The system assigns ports from here on to outgoing connections. */
const END = 32_768
const WIDTH = Math.floor((END - RESERVED.end) / RANGES)

let range: Promise<PortRange> | null = null
const given = new Set<number>()

/** Returns consecutive ports that were free a moment ago and were not returned before. */
export async function freePorts(count: number): Promise<number[]> {
  range ??= claimRange()
  const own = await range
  for (;;) {
    const ports = await pickPorts(count, own)
    if (ports.some((port) => given.has(port))) continue
    for (const port of ports) given.add(port)
    return ports
  }
}

/** A server on the first port reserves the range until this process ends. Vitest's worker numbers are not unique. */
async function claimRange(): Promise<PortRange> {
  for (let i = 0; i < RANGES; i++) {
    const from = RESERVED.end + i * WIDTH
    if (await hold(from)) return { from: from + 1, end: from + WIDTH }
  }
  throw new Error(`all ${RANGES} ranges of ports for tests are taken`)
}

function hold(port: number): Promise<boolean> {
  const server = createServer().unref()
  return new Promise((resolve) => {
    server.once('error', () => resolve(false))
    server.listen({ host: '127.0.0.1', port, exclusive: true }, () => resolve(true))
  })
}
