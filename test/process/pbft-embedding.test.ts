/** A custom machine over PBFT: four embedded nodes, three of which have a client key for their program. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Counter } from '../../examples/counter/counter.js'
import { CLUSTER_FILE, writeCluster } from '../../src/cli/dev/folder.js'
import { keyFileOf, nodeClientOf, withKeys } from '../../src/cli/dev/keys.js'
import { type ApplyContext, createNode, type QuorateNode } from '../../src/index.js'
import { connect } from '../../src/rpc/channel.js'
import { quorate } from '../../src/rpc/services.js'
import { freePorts } from '../support/ports.js'
import { embedded, Notes, POLL } from './support/embedded-nodes.js'
import { submitOnce } from './support/submit.js'

const NAMES = ['n1', 'n2', 'n3', 'n4'] as const

it('every embedded replica with a client key executes commands and queries, and one without a key rejects them', async () => {
  const root = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
  const ports = await freePorts(2 * NAMES.length)
  const seats = NAMES.map((name, i) => ({
    name,
    clientPort: ports[2 * i] ?? 0,
    peerPort: ports[2 * i + 1] ?? 0,
  }))
  writeCluster(root, withKeys(root, { version: 1, protocol: 'pbft', token: 'test', nodes: seats }))
  const peers = Object.fromEntries(seats.map((seat) => [seat.name, `127.0.0.1:${seat.peerPort}`]))
  const endpointOf = (name: string) =>
    `127.0.0.1:${seats.find((seat) => seat.name === name)?.clientPort}`
  const nodes: QuorateNode[] = []
  try {
    for (const name of NAMES)
      nodes.push(
        await createNode({
          name,
          dataDir: join(root, name),
          listenPeer: peers[name] ?? '',
          peers,
          protocol: 'pbft',
          pbft: {
            clusterFile: join(root, CLUSTER_FILE),
            keyFile: keyFileOf(root, name),
            // n4 takes part in the protocol, but sends no requests.
            ...(name === 'n4' ? {} : { clientKeyFile: keyFileOf(root, nodeClientOf(name)) }),
            ...(name === 'n1' && { signRawCommands: true }),
          },
          listenClient: endpointOf(name),
          machine: new Counter(),
        }),
      )
    const [n1, n2, n3, n4] = nodes
    if (!n1 || !n2 || !n3 || !n4) throw new Error('four nodes')
    for (const [i, node] of [n1, n2, n3].entries())
      expect(await submitOnce(node, Uint8Array.of(1))).toBe(String(i + 1))
    // Queries are ordered like commands: each sees the last command, at every node.
    for (const node of [n3, n2, n1])
      expect(new TextDecoder().decode(await node.query(new Uint8Array(0)))).toBe('3')
    for (const asked of [n4.submit(Uint8Array.of(1)), n4.query(new Uint8Array(0))])
      await expect(asked).rejects.toThrow('clientKeyFile')
    expect(new TextDecoder().decode(await n1.query(new Uint8Array(0)))).toBe('3')
    // A caller at the client port gets a signature only where the program allows it.
    const submitAt = (name: string) => {
      const channel = connect(endpointOf(name))
      const request = { command: undefined, raw: Uint8Array.of(1) }
      return channel.unary(quorate.submitCommand, request).finally(() => channel.close())
    }
    for (const name of ['n2', 'n4']) await expect(submitAt(name)).rejects.toThrow('signRawCommands')
    expect(new TextDecoder().decode((await submitAt('n1')).raw)).toBe('4')
  } finally {
    for (const node of nodes) await node.close()
    await rm(root, { recursive: true, force: true })
  }
})

it('a request that reaches the primary before its first timer gets the time of its clock', async () => {
  const { start } = await embedded(4, 'pbft')
  const times: number[] = []
  const machine = Object.assign(new Notes(), {
    advance: ({ time }: ApplyContext) => void times.push(time),
  })
  const timing = { tickMs: 4_000, heartbeatMs: 4_000, electionTimeoutMs: 20_000 }
  const n1 = await start('n1', { machine, timing })
  await Promise.all(NAMES.slice(1).map((name) => start(name)))
  await expect.poll(() => n1.status().formed, POLL).toBe(true)
  await submitOnce(n1, Uint8Array.of(1))
  expect(times[0]).toBeGreaterThan(0)
})
