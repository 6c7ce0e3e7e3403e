import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { toHex } from '../../src/base/bytes.js'
import { SILENT } from '../../src/base/log.js'
import { CLUSTER_FILE, writeCluster } from '../../src/cli/dev/folder.js'
import { keyFileOf, nodeClientOf, withKeys } from '../../src/cli/dev/keys.js'
import { readKeyFile } from '../../src/crypto/key-file.js'
import { createNode, type EmbeddedNode } from '../../src/index.js'
import { openTables, type Tables, table } from '../../src/tables/index.js'
import { freePorts } from '../support/ports.js'
import { tablesContract } from '../support/tables-contract.js'

const layout = { visits: table<number>() }
const root = mkdtempSync(join(tmpdir(), 'quorate-tables-'))
const newFolder = () => mkdtempSync(join(root, 'node-'))
afterAll(() => rmSync(root, { recursive: true, force: true }))

async function start(options: Parameters<typeof createNode>[0]): Promise<EmbeddedNode> {
  const node = await createNode(options)
  onTestFinished(() => node.close())
  return node
}

function visit(node: EmbeddedNode): Promise<number> {
  const db = openTables(node, layout, { prefix: '/shop/' })
  const counted = db.write(async ({ visits }) => {
    const next = ((await visits.get('home')) ?? 0) + 1
    visits.set('home', next)
    return next
  })
  return counted.finally(() => db.close())
}

/** Returns how many calls of clients a read takes, once the background work is done. */
async function requestsOfRead(db: Tables<typeof layout>): Promise<number> {
  let calls = 0
  const count = () => calls++
  subscribe('tracing:quorate:client:call:start', count)
  await db.read(({ visits }) => Promise.all([visits.get('home'), visits.list(), visits.count()]))
  unsubscribe('tracing:quorate:client:call:start', count)
  return calls
}

describe.each([
  ['raft', 3],
  ['pbft', 4],
] as const)('embedded tables: %s', (protocol, count) => {
  const nodes: EmbeddedNode[] = []
  const dir = newFolder()
  /** The tables of the second node, in its own process or as another one of its directory. */
  function open(process: string): Tables<typeof layout> {
    const place = { dataDir: join(dir, 'n2'), log: { ...SILENT } }
    const options = { onError() {} }
    const db =
      process === 'own'
        ? openTables(nodes[1]!, layout, options)
        : openTables(place, layout, options)
    onTestFinished(() => db.close())
    return db
  }
  beforeAll(async () => {
    const ports = await freePorts(2 * count)
    const seats = ports
      .slice(count)
      .map((peerPort, at) => ({ name: `n${at + 1}`, peerPort, clientPort: ports[at]! }))
    writeCluster(dir, withKeys(dir, { version: 1, protocol, token: 'test', nodes: seats }))
    const peers = Object.fromEntries(seats.map((one) => [one.name, `127.0.0.1:${one.peerPort}`]))
    for (const [name, listenPeer] of Object.entries(peers)) {
      const pbft = {
        clusterFile: join(dir, CLUSTER_FILE),
        keyFile: keyFileOf(dir, name),
        clientKeyFile: keyFileOf(dir, nodeClientOf(name)),
      }
      const keys = protocol === 'pbft' ? { protocol, pbft } : {}
      nodes.push(await createNode({ name, listenPeer, peers, dataDir: join(dir, name), ...keys }))
    }
  })
  afterAll(() => Promise.all(nodes.map((node) => node.close())))

  tablesContract((layout, options, instance) => openTables(nodes[instance]!, layout, options))

  it('reads the store of each node directly', async () => {
    for (const node of nodes) {
      const db = openTables(node, layout)
      await expect.poll(() => requestsOfRead(db)).toBe(0)
      await db.close()
    }
  })

  /** The first updates also open a writer and sessions, and others share their time with background work. */
  async function entriesOfUpdate(db: Tables<typeof layout>): Promise<number> {
    let entries = 0
    for (let updates = 0; updates < 20 && entries !== 1; updates++) {
      const before = nodes[1]!.status().appliedIndex
      await db.write(async ({ visits }) =>
        visits.set('home', ((await visits.get('home')) ?? 0) + 1),
      )
      entries = nodes[1]!.status().appliedIndex - before
    }
    return entries
  }

  it.each(['own', 'second'])('takes one entry for an update in the %s process', async (process) => {
    const db = open(process)
    expect(await entriesOfUpdate(db)).toBe(1)
    await expect.poll(() => requestsOfRead(db)).toBe(0)
  })

  it.runIf(protocol === 'pbft')('reads only what the key of its node may read', async () => {
    const { client } = nodes[0]!
    const userOf = (name: string) =>
      toHex(readKeyFile(keyFileOf(dir, nodeClientOf(name))).publicKey)
    for (const role of ['~', 'visits']) {
      const key = Buffer.from(`/tables/${role}`)
      await client.roleAdd(role)
      await client.roleGrantPermission(role, { permType: 2, key, rangeEnd: Buffer.of(...key, 255) })
    }
    for (const [name, roles] of Object.entries({ n1: ['root'], n2: ['~', 'visits'] })) {
      await client.userAdd(userOf(name), null)
      for (const role of roles) await client.userGrantRole(userOf(name), role)
    }
    await client.authEnable()
    const both = ['own', 'second'].map(open)
    for (const db of both) expect(await entriesOfUpdate(db)).toBe(1)

    await client.userRevokeRole(userOf('n2'), 'visits')
    for (const db of both)
      for (const call of [
        () => db.write(({ visits }) => visits.get('home')),
        () => entriesOfUpdate(db),
        () => db.read(({ visits }) => visits.list()),
        () => db.read(({ visits }) => visits.count()),
        () => db.read(({ visits }) => visits.get('home'), { consistency: 'stale' }),
      ])
        await expect(call()).rejects.toThrow('permission denied')

    await client.userGrantRole(userOf('n2'), 'visits')
    // This ordered read brings the change to the second node.
    await nodes[1]!.client.get('/tables/~format')
    for (const db of both) expect(await entriesOfUpdate(db)).toBe(1)
  })

  it('serves only stale reads without a quorum, and nothing after its node has closed', async () => {
    const db = openTables(nodes[0]!, layout)
    await db.write(({ visits }) => visits.set('home', 1))
    await Promise.all(nodes.slice(1).map((node) => node.close()))
    const read = (options = {}) => db.read(({ visits }) => visits.get('home'), options)
    await expect(read({ timeoutMs: 300 })).rejects.toMatchObject({ kind: 'Unavailable' })
    if (protocol === 'raft') await expect.poll(() => nodes[0]!.status().leader).toBe(null)
    expect(await read({ consistency: 'stale' })).toBe(1)
    expect(await nodes[0]!.client.get('absent', { serializable: true })).toBe(null)
    await nodes[0]!.close()
    await expect(read()).rejects.toMatchObject({ kind: 'Closed' })
    await db.close()
  })
})

it('grows from a data directory to three members, which go on without the first', async () => {
  const dataDir = newFolder()
  const sole = await start({ dataDir })
  expect(await visit(sole)).toBe(1)
  await sole.close()

  const [listenPeer = '', ...addresses] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const first = await start({ dataDir, name: 'n1', listenPeer, peers: { n1: listenPeer } })
  const others: EmbeddedNode[] = []
  for (const address of addresses) {
    const invitation = await first.members.add(`n${others.length + 2}`, address)
    others.push(await start({ ...invitation, dataDir: newFolder() }))
    await expect.poll(() => first.members.list().every(({ state }) => state === 'voter')).toBe(true)
  }
  expect(await visit(others[0]!)).toBe(2)
  await first.close()
  expect(await visit(others[1]!)).toBe(3)
  await expect(createNode({ dataDir })).rejects.toThrow('belongs to a cluster of several members')
})

it.each([
  ['{}', 'dataDir: it is missing'],
  ['{ "dataDir": "unused", "listenPeer": "127.0.0.1:7001" }', 'peers: it is missing'],
])('rejects the options %s', (json, message) =>
  expect(createNode(JSON.parse(json))).rejects.toThrow(message),
)

it('reads directly as the holder of a directory', async () => {
  const db = openTables({ dataDir: newFolder() }, layout)
  onTestFinished(() => db.close())
  await db.write(({ visits }) => visits.set('home', 1))
  await expect.poll(() => requestsOfRead(db)).toBe(0)
})

it('reads directly while users are on, and nothing after the client has closed', async () => {
  const node = await start({ dataDir: newFolder() })
  const db = openTables(node, layout)
  onTestFinished(() => db.close())
  await db.write(({ visits }) => visits.set('home', 1))
  await node.client.userAdd('root', 'secret')
  await node.client.userGrantRole('root', 'root')
  await node.client.authEnable()
  await expect.poll(() => requestsOfRead(db)).toBe(0)
  node.client.close()
  for (const consistency of ['linearizable', 'stale'] as const)
    await expect(
      db.read(({ visits }) => visits.get('home'), { consistency }),
    ).rejects.toMatchObject({ kind: 'Closed', message: 'the node or its client is closed' })
})

it('compacts only a store that begins with tables and has no retention of its own', async () => {
  const limits = { autoCompaction: { mode: 'revision', revisions: 1_000 } } as const
  const fresh = await start({ dataDir: newFolder() })
  const used = await start({ dataDir: newFolder() })
  const configured = await start({ dataDir: newFolder(), limits })
  await used.client.put('earlier', '')
  await used.client.put('/tables/~compact', '')
  const all = [used, configured, fresh]
  for (const node of all) await visit(node)
  const now = performance.now.bind(performance)
  let aheadMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + aheadMs)
  onTestFinished(async () => {
    await Promise.all(all.map((node) => node.close()))
    clock.mockRestore()
  })
  const history = ({ client }: EmbeddedNode) =>
    client.get('any', { revision: 2 }).then(
      () => 'kept',
      ({ kind }) => kind,
    )
  const later = () => {
    aheadMs += 20_000
    return history(fresh)
  }
  await expect.poll(later).toBe('Compacted')
  for (const node of all) expect(await visit(node)).toBe(2)
  expect(await Promise.all(all.map(history))).toEqual(['kept', 'kept', 'Compacted'])
})
