import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { Counter } from '../../examples/counter/counter.js'
import { EMPTY } from '../../src/base/bytes.js'
import {
  createNode,
  type NodeOptions,
  type QuorateNode,
  type StateMachine,
} from '../../src/index.js'
import { freePorts } from '../support/ports.js'

let dir = ''
let node: QuorateNode | null = null

async function started(options: Partial<NodeOptions>): Promise<QuorateNode> {
  const [port] = await freePorts(1)
  const peers = { solo: `127.0.0.1:${port}` }
  const machine = new Counter()
  const all = { name: 'solo', dataDir: dir, listenPeer: peers.solo, peers, machine, ...options }
  const begun = await createNode(all)
  node = begun
  await expect.poll(() => begun.status().role).toBe('leader')
  return begun
}

beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
})

afterEach(async () => {
  await node?.close()
  await rm(dir, { recursive: true, force: true })
})

/**
 * `{ commandTimeoutMs: settings.timeout }` gives such an option; TypeScript allows it without
 * `exactOptionalPropertyTypes`.
 */
it('an option that is undefined has its default', async () => {
  const limits = { commandTimeoutMs: undefined } as unknown as NonNullable<NodeOptions['limits']>
  const begun = await started({ limits })
  expect(new TextDecoder().decode(await begun.submit(Uint8Array.of(1)))).toBe('1')
})

it('a node with a relative data directory keeps working after the program changes its working directory', async () => {
  const home = process.cwd()
  const begun = await started({
    dataDir: relative(home, dir),
    limits: { snapshotEntries: 10, keepEntries: 2 },
  })
  let failure: Error | null = null
  begun.on('failed', (error) => {
    failure = error
  })
  process.chdir('/')
  try {
    for (let i = 0; i < 30; i++) await begun.submit(Uint8Array.of(1)).catch(() => {})
    const hasSnapshot = async () =>
      (await readdir(join(dir, 'snap'))).some((file) => file.endsWith('.snap'))
    await expect.poll(async () => failure ?? (await hasSnapshot())).toBe(true)
  } finally {
    process.chdir(home)
  }
})

it('a heartbeat interval may be shorter than the default tick', async () => {
  const begun = await started({ timing: { heartbeatMs: 10, electionTimeoutMs: 100 } })
  expect(begun.status().leader).toBe('solo')
})

it('PBFT options without the protocol, and an unknown protocol, are rejected instead of starting Raft', async () => {
  const pbft = { clusterFile: 'cluster.yaml', keyFile: 'n1.key' }
  await expect(started({ pbft })).rejects.toThrow("did you mean protocol: 'pbft'?")
  const protocol = 'PBFT' as 'pbft'
  await expect(started({ protocol, pbft })).rejects.toThrow('expected raft or pbft, got "PBFT"')
})

/** 1. A leader appends a command that fits into no message. 2. No later entry can be committed. */
it('a request limit above the largest message between peers is rejected', async () => {
  const limits = { requestBytesMax: 8 * 1024 * 1024 }
  await expect(started({ limits })).rejects.toThrow('limits.requestBytesMax: expected 1 to 6291456')
})

/** Otherwise the first command would fail with a timeout, whatever the cluster does. */
it('a timeout that is not a number is rejected', async () => {
  const begun = await started({})
  await begun.submit(Uint8Array.of(1))
  for (const timeoutMs of [Number.NaN, '1000' as unknown as number]) {
    const asked = [begun.submit(Uint8Array.of(1), { timeoutMs }), begun.query(EMPTY, { timeoutMs })]
    for (const one of asked) await expect(one).rejects.toThrow('timeoutMs must be a number')
  }
})

it('a machine without its methods is rejected, not at the first command', async () => {
  const machine = { apply: () => EMPTY } as unknown as StateMachine
  await expect(started({ machine })).rejects.toThrow('no method query, snapshot, restore, hash')
})

it('a machine that already holds state is rejected when a node starts again, as the log would be applied twice', async () => {
  const [port] = await freePorts(1)
  const peers = { solo: `127.0.0.1:${port}` }
  const machine = new Counter()
  const again = { listenPeer: peers.solo, peers, machine }
  const begun = await started(again)
  await begun.submit(Uint8Array.of(1))
  await begun.close()
  await expect(
    started(again).then(async (node) => {
      await node.submit(Uint8Array.of(0))
      return node.status().stateHash
    }),
  ).rejects.toThrow('each start of a node needs a new one')
})
