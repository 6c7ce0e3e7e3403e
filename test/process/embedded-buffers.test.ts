import { mkdtemp, readdir, readlink, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Counter } from '../../examples/counter/counter.js'
import { createNode, type QuorateNode } from '../../src/index.js'
import { resultOf } from '../../src/node/embedded/commands.js'
import { freePorts } from '../support/ports.js'

/**
 * 1. A command is not confirmed in time. The program gets an error and reuses the buffer. 2. The command is
 * still in the log, and is committed after all. 3. Without a copy, the leader would apply the new content of
 * the buffer, and the others what was submitted.
 */
it('a command keeps the bytes it had when it was submitted, although the program reuses the buffer', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
  const [a, b] = await freePorts(2)
  const peers = { n1: `127.0.0.1:${a}`, n2: `127.0.0.1:${b}` }
  const start = (name: 'n1' | 'n2') =>
    createNode({
      name,
      dataDir: join(dir, name),
      listenPeer: peers[name],
      peers,
      machine: new Counter(),
      timing: { electionTimeoutMs: 300, heartbeatMs: 50 },
    })
  const nodes: QuorateNode[] = []
  try {
    nodes.push(await start('n1'), await start('n2'))
    const leader = () => nodes.find((node) => node.status().role === 'leader')
    await expect.poll(leader).toBeDefined()
    const leads = leader() as QuorateNode
    const buffer = Uint8Array.of(1)
    await leads.submit(buffer)
    const other = nodes.indexOf(leads) === 0 ? 1 : 0
    await nodes[other]?.close()
    await expect(leads.submit(buffer, { timeoutMs: 50 })).rejects.toThrow('the deadline passed')
    buffer[0] = 100
    nodes[other] = await start(other === 0 ? 'n1' : 'n2')
    const sums = () => nodes.map((node) => node.status().stateHash)
    await expect.poll(sums).toEqual(['2', '2'])
  } finally {
    for (const node of nodes) await node.close()
    await rm(dir, { recursive: true, force: true })
  }
})

/**
 * The node keeps the answer for repeated requests. Over PBFT, a replica that stores another one than the
 * others has a different state at its next checkpoint.
 */
it('a program that changes the result of a command does not change the answer that the node stores', () => {
  const stored = Uint8Array.of(7)
  resultOf({ type: 'Result', result: stored }).fill(0)
  expect(stored).toEqual(Uint8Array.of(7))
})

it('a command may have an infinite timeout', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
  const [port] = await freePorts(1)
  const peers = { solo: `127.0.0.1:${port}` }
  const options = { name: 'solo', dataDir: dir, listenPeer: peers.solo, peers }
  const node = await createNode({ ...options, machine: new Counter() })
  try {
    await expect.poll(() => node.status().role).toBe('leader')
    const sum = await node.submit(Uint8Array.of(1), { timeoutMs: Number.POSITIVE_INFINITY })
    expect(new TextDecoder().decode(sum)).toBe('1')
  } finally {
    await node.close()
    await rm(dir, { recursive: true, force: true })
  }
})

/** 1. A start fails after the log was opened. 2. The cause is fixed, and the same program tries again. */
it.skipIf(process.platform !== 'linux')(
  'a node that fails to start leaves no file open',
  async () => {
    const dir = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
    const [port] = await freePorts(1)
    const peers = { solo: `127.0.0.1:${port}` }
    try {
      await writeFile(join(dir, 'snap'), '')
      await expect(
        createNode({ name: 'solo', dataDir: dir, listenPeer: peers.solo, peers }),
      ).rejects.toThrow('EEXIST')
      const open = async () => {
        const fds = await readdir('/proc/self/fd')
        const paths = fds.map((fd) => readlink(`/proc/self/fd/${fd}`).catch(() => ''))
        return (await Promise.all(paths)).filter((path) => path.startsWith(dir))
      }
      await expect.poll(open).toEqual([])
    } finally {
      await rm(dir, { recursive: true, force: true })
    }
  },
)
