import { cp, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Counter, run } from '../../examples/counter/counter.js'
import { Client } from '../../src/client/index.js'
import { createNode, NodeError, type QuorateNode, SubmitError } from '../../src/index.js'
import { Authority, writePair } from '../support/certificates.js'
import { freePorts } from '../support/ports.js'
import { submitOnce } from './support/submit.js'

it('the counter example counts to five on all three nodes', async () => {
  expect(await run(await freePorts(3))).toEqual(['5', '5', '5'])
})

it('a command and a query wait for the first leader until their timeout', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
  const [port, other] = await freePorts(2)
  const peers = { solo: `127.0.0.1:${port}` }
  const options = { name: 'solo', dataDir: join(dir, 'a'), listenPeer: peers.solo, peers }
  const node = await createNode({ ...options, machine: new Counter() })
  // Its peer never runs.
  const alone = await createNode({
    name: 'n1',
    dataDir: join(dir, 'b'),
    listenPeer: `127.0.0.1:${other}`,
    peers: { n1: `127.0.0.1:${other}`, n2: '127.0.0.1:9' },
    machine: new Counter(),
  })
  try {
    const first = node.submit(Uint8Array.of(1))
    const query = node.query(new Uint8Array(0))
    const nobody = { outcome: 'NotLeader', leader: null }
    await expect(alone.submit(Uint8Array.of(1), { timeoutMs: 50 })).rejects.toMatchObject(nobody)
    await expect(alone.leaderKnown({ timeoutMs: 1 })).rejects.toMatchObject(nobody)
    const waits = expect(alone.leaderKnown()).rejects.toMatchObject(nobody)
    await alone.close()
    await waits
    // Otherwise a program that repeats what was not executed would do so for ever.
    const closed = { name: 'NodeError', message: 'this node is closed' }
    await expect(alone.submit(Uint8Array.of(1))).rejects.toMatchObject(closed)
    expect(await node.leaderKnown()).toBe('solo')
    expect(new TextDecoder().decode(await first)).toBe('1')
    expect(new TextDecoder().decode(await query)).toMatch(/^[01]$/)
  } finally {
    await alone.close()
    await node.close()
    await rm(dir, { recursive: true, force: true })
  }
})

it('an embedded node restores its state from snapshot and log after a restart', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
  const [port] = await freePorts(1)
  const options = {
    name: 'solo',
    dataDir: dir,
    listenPeer: `127.0.0.1:${port}`,
    peers: { solo: `127.0.0.1:${port}` },
    timing: { electionTimeoutMs: 100, heartbeatMs: 20 },
    limits: { snapshotEntries: 10, keepEntries: 2 },
  }
  try {
    for (let life = 1; life <= 3; life++) {
      const node = await createNode({ ...options, machine: new Counter() })
      for (let i = 0; i < 25; i++) await submitOnce(node, Uint8Array.of(1))
      const sum = new TextDecoder().decode(await node.query(new Uint8Array(0)))
      expect(sum).toBe(String(25 * life))
      await node.close()
    }
  } finally {
    await rm(dir, { recursive: true, force: true })
  }
})

it('a log that was missing during one start is accepted once its files are restored', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
  const [port] = await freePorts(1)
  const warnings: string[] = []
  const hear = (_: unknown, message: string) => warnings.push(message)
  const options = {
    name: 'solo',
    dataDir: dir,
    listenPeer: `127.0.0.1:${port}`,
    peers: { solo: `127.0.0.1:${port}` },
    limits: { snapshotEntries: 10, keepEntries: 2, segmentBytes: 4_096 },
    log: { info: () => {}, warn: hear, error: () => {} },
  }
  const wal = join(dir, 'wal')
  try {
    const node = await createNode({ ...options, machine: new Counter() })
    // Until the first segment is deleted: a new, empty log could not continue the old one.
    while ((await readdir(wal)).includes('wal-00000000000001.seg'))
      await submitOnce(node, Uint8Array.of(1))
    await node.close()
    await rename(wal, `${wal}.away`)
    await expect(createNode({ ...options, machine: new Counter() })).rejects.toThrow('wiped')
    await cp(`${wal}.away`, wal, { recursive: true })
    await (await createNode({ ...options, machine: new Counter() })).close()
    expect(warnings).toEqual([])
  } finally {
    await rm(dir, { recursive: true, force: true })
  }
})

it('rejects commands while the disk has less free space than the reserve', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
  const [port] = await freePorts(1)
  const node = await createNode({
    name: 'solo',
    dataDir: dir,
    listenPeer: `127.0.0.1:${port}`,
    peers: { solo: `127.0.0.1:${port}` },
    machine: new Counter(),
    limits: { diskReserveBytes: Number.MAX_SAFE_INTEGER },
  })
  try {
    // The command is rejected without a leader, and also once there is one.
    const refusal = async () => {
      const error = await node.submit(Uint8Array.of(1)).catch((thrown: unknown) => thrown)
      return error instanceof SubmitError && error.outcome === 'Overloaded' ? error.message : null
    }
    let message = await refusal()
    while (message === null) {
      await new Promise((done) => setImmediate(done))
      message = await refusal()
    }
    expect(message).toMatch(/no space: [0-9]+ bytes left/)
  } finally {
    await node.close()
    await rm(dir, { recursive: true, force: true })
  }
})

it('rejects invalid options with an error that names them', async () => {
  const options = {
    name: 'a',
    dataDir: '/tmp/x',
    listenPeer: 'nonsense',
    peers: { a: '127.0.0.1:1' },
  }
  await expect(createNode(options)).rejects.toThrow('listenPeer: expected host:port')
  await expect(createNode({ ...options, name: 'b' })).rejects.toThrow(NodeError)
  const nameless: object = { ...options, name: undefined }
  await expect(createNode(nameless as typeof options)).rejects.toThrow(
    'name: expected a key of peers (a), got undefined',
  )
})

it('embedded nodes with TLS accept each other, and only clients with a certificate', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
  const authority = await Authority.make()
  const caFile = join(dir, 'ca.crt')
  await writeFile(caFile, authority.cert)
  const ports = await freePorts(3)
  const peers = Object.fromEntries(ports.map((port, i) => [`n${i + 1}`, `127.0.0.1:${port}`]))
  const nodes = await Promise.all(
    Object.entries(peers).map(async ([name, listenPeer]) => {
      const tls = { caFile, ...writePair(dir, name, await authority.issue()) }
      const dataDir = join(dir, name)
      return createNode({ name, dataDir, listenPeer, peers, listenClient: '127.0.0.1:0', tls })
    }),
  )
  const endpoints = nodes.map((node) => node.clientEndpoint ?? '')
  const own = { certFile: join(dir, 'n1.crt'), keyFile: join(dir, 'n1.key') }
  const client = new Client({ endpoints, tls: { caFile, ...own } })
  const stranger = new Client({
    endpoints,
    tls: { caFile },
    dialTimeoutMs: 500,
    commandTimeoutMs: 500,
  })
  try {
    await expect.poll(() => nodes.every((node) => node.status().ready)).toBe(true)
    await client.put('a', '1')
    expect(endpoints[0]).toMatch(/^https:/)
    // On a busy machine the first attempts may time out before the handshake.
    const rejection = () => stranger.get('a').then(String, (error: Error) => error.message)
    await expect.poll(rejection).toContain('client certificate')
  } finally {
    await Promise.all([client.close(), stranger.close()])
    await Promise.all(nodes.map((node) => node.close()))
    await rm(dir, { recursive: true, force: true })
  }
})

it('embedded nodes go over to TLS one after the other', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
  const authority = await Authority.make()
  const caFile = join(dir, 'ca.crt')
  await writeFile(caFile, authority.cert)
  const [clientPort = 0, ...ports] = await freePorts(4)
  const peers = Object.fromEntries(ports.map((port, i) => [`n${i + 1}`, `127.0.0.1:${port}`]))
  const files = new Map<string, { certFile: string; keyFile: string }>()
  for (const name of Object.keys(peers))
    files.set(name, writePair(dir, name, await authority.issue()))
  type Step = 'plain' | 'prefer' | 'accept' | 'tls'
  const start = (name: string, step: Step) => {
    const plaintext = step === 'prefer' || step === 'accept' ? { plaintext: step } : {}
    const tls = { caFile, ...files.get(name)!, ...plaintext }
    return createNode({
      name,
      dataDir: join(dir, name),
      listenPeer: peers[name]!,
      peers,
      ...(name === 'n1' ? { listenClient: `127.0.0.1:${clientPort}` } : {}),
      ...(step === 'plain' ? {} : { tls }),
    })
  }
  const nodes = new Map<string, QuorateNode>()
  try {
    // In each pair of steps some nodes are restarted already: every two of them have to understand each other.
    const steps: readonly Step[][] = [
      ['prefer', 'plain', 'prefer'],
      ['accept', 'prefer', 'accept'],
      ['accept', 'tls', 'tls'],
    ]
    for (const [turn, step] of steps.entries()) {
      await Promise.all([...nodes.values()].map((node) => node.close()))
      for (const [i, name] of Object.keys(peers).entries())
        nodes.set(name, await start(name, step[i]!))
      const plain = new Client({ endpoints: [`127.0.0.1:${clientPort}`] })
      const secure = new Client({
        endpoints: [`127.0.0.1:${clientPort}`],
        tls: { caFile, ...files.get('n1')! },
      })
      await nodes.get('n1')!.query(Uint8Array.of(0))
      expect((await plain.status(`127.0.0.1:${clientPort}`)).formed).toBe(true)
      expect((await secure.status(`https://127.0.0.1:${clientPort}`)).term).toBeGreaterThan(turn)
      for (const node of nodes.values()) await node.leaderKnown({ timeoutMs: 10_000 })
      await Promise.all([plain.close(), secure.close()])
    }
  } finally {
    await Promise.all([...nodes.values()].map((node) => node.close()))
    await rm(dir, { recursive: true, force: true })
  }
})
