import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { toHex } from '../../../src/base/bytes.js'
import { planCluster, readCluster, writeCluster } from '../../../src/cli/dev/folder.js'
import { keyFileOf, withKeys } from '../../../src/cli/dev/keys.js'
import { pickPorts, requireFree } from '../../../src/cli/dev/ports.js'
import { newRestartState, nextRestartDelay } from '../../../src/cli/dev/restarts.js'
import { LOCAL_NODES_MAX } from '../../../src/cli/program/options.js'
import { keyChangeBytes } from '../../../src/consensus/key-change.js'
import {
  parseClusterFile,
  readClusterFile,
  withKeyChange,
} from '../../../src/crypto/cluster-file.js'
import { generateKey, readKeyFile } from '../../../src/crypto/key-file.js'
import { expectMode } from '../../support/facilities.js'
import { freePorts } from '../../support/ports.js'

const dir = mkdtempSync(join(tmpdir(), 'quorate-dev-'))
afterAll(() => rmSync(dir, { recursive: true }))

const FLAGS = { dataDir: dir, restart: true }
const ports = (cluster: ReturnType<typeof planCluster>) =>
  cluster.nodes.map((seat) => [seat.name, seat.clientPort, seat.peerPort])

describe('the folder of a development cluster', () => {
  it('has three nodes with ports ten apart by default', () => {
    expect(ports(planCluster(FLAGS, null, null))).toEqual([
      ['n1', 2379, 2380],
      ['n2', 2389, 2390],
      ['n3', 2399, 2400],
    ])
  })

  it('accepts another number of nodes and free ports', () => {
    expect(ports(planCluster({ ...FLAGS, nodes: 1, basePort: 5_000 }, null, null))).toEqual([
      ['n1', 5_000, 5_001],
    ])
    expect(ports(planCluster({ ...FLAGS, nodes: 2, basePort: 0 }, null, [7, 8, 9, 10]))).toEqual([
      ['n1', 7, 8],
      ['n2', 9, 10],
    ])
  })

  it('is reused by a later start without flags, with the same token', () => {
    const first = planCluster({ ...FLAGS, nodes: 5, basePort: 6_000 }, null, null)
    writeCluster(dir, first)
    const found = readCluster(dir)
    expect(found).toEqual(first)
    expect(planCluster(FLAGS, found, null)).toEqual(first)
    const moved = planCluster({ ...FLAGS, basePort: 7_000 }, found, null)
    expect(moved.token).toBe(first.token)
    expect(moved.nodes[4]?.clientPort).toBe(7_040)
  })

  it('is reused with any permitted number of nodes', () => {
    const cluster = planCluster({ ...FLAGS, nodes: LOCAL_NODES_MAX }, null, null)
    writeCluster(dir, cluster)
    expect(readCluster(dir)?.nodes).toHaveLength(LOCAL_NODES_MAX)
    // The nodes after the first start with empty data directories.
    writeCluster(dir, planCluster(FLAGS, null, null))
  })

  it('rejects another number of nodes, and names both solutions', () => {
    const found = planCluster(FLAGS, null, null)
    const run = () => planCluster({ ...FLAGS, nodes: 5 }, found, null)
    expect(run).toThrow(expect.objectContaining({ exitCode: 2 }))
    expect(run).toThrow(/omit --nodes .* --data-dir/)
  })

  it('rejects another protocol and ports above the last', () => {
    const raft = planCluster(FLAGS, null, null)
    expect(() => planCluster({ ...FLAGS, protocol: 'pbft' }, raft, null)).toThrow(
      /on raft, not pbft: omit --protocol .* --data-dir/,
    )
    expect(() => planCluster({ ...FLAGS, protocol: 'rft' }, null, null)).toThrow('raft or pbft')
    expect(() => planCluster({ ...FLAGS, basePort: 65_000, nodes: 9 }, null, null)).not.toThrow()
    expect(() => planCluster({ ...FLAGS, basePort: 65_535, nodes: 1 }, null, null)).toThrow(
      'leaves 10 ports',
    )
  })

  it('has four nodes with PBFT, and rejects fewer', () => {
    const plan = planCluster({ ...FLAGS, protocol: 'pbft' }, null, null)
    expect(plan.nodes.map(({ name }) => name)).toEqual(['n1', 'n2', 'n3', 'n4'])
    expect(planCluster(FLAGS, plan, null)).toEqual(plan)
    expect(() => planCluster({ ...FLAGS, protocol: 'pbft', nodes: 3 }, null, null)).toThrow('3f+1')
  })

  it('gets the keys of a PBFT cluster once, readable only for the user', () => {
    const folder = mkdtempSync(join(dir, 'keys-'))
    const plan = planCluster({ ...FLAGS, protocol: 'pbft' }, null, null)
    const first = withKeys(folder, plan)
    expect(withKeys(folder, plan)).toEqual(first)
    const files = readdirSync(join(folder, 'keys'))
    expect(files).toHaveLength(8)
    for (const file of files) expectMode(join(folder, 'keys', file), 0o600)
    const keys = parseClusterFile(JSON.stringify(first))
    expect(keys.replicas.map(({ name }) => name)).toEqual(['n1', 'n2', 'n3', 'n4'])
    expect(keys.endpoints.get('n2')).toBe('127.0.0.1:2389')
    expect(keys.allowAnonymousClients).toBe(true)
  })

  it('keeps clients that were added to the file, and whether others are allowed', () => {
    const root = mkdtempSync(join(dir, 'clients-'))
    const flags = { ...FLAGS, dataDir: root, protocol: 'pbft' }
    const first = withKeys(root, planCluster(flags, null, null))
    const alice = { name: 'alice', publicKey: toHex(generateKey().publicKey) }
    const clients = [...(first.clients ?? []), alice]
    writeCluster(root, { ...first, clients, allowAnonymousClients: false })
    const next = withKeys(root, planCluster(flags, readCluster(root), null))
    expect(next).toMatchObject({ clients, allowAnonymousClients: false })
  })

  it('keeps the replaced key of a replica, also with other ports', () => {
    const folder = mkdtempSync(join(dir, 'replaced-'))
    const plan = withKeys(folder, planCluster({ ...FLAGS, protocol: 'pbft' }, null, null))
    writeCluster(folder, plan)
    const file = join(folder, 'cluster.json')
    const { clusterId, replicas } = readClusterFile(file)
    const formerKey = replicas[1]!.publicKey
    const { publicKey } = generateKey()
    const body = { epoch: 1, replica: 'n2', formerKey, publicKey }
    const signatures = ['n1', 'n3', 'n4'].map((signer) => {
      const key = readKeyFile(keyFileOf(folder, signer))
      return { signer, signature: key.sign(keyChangeBytes(clusterId, body)) }
    })
    const change = { ...body, signatures }
    writeFileSync(file, withKeyChange(readFileSync(file, 'utf8'), change))
    const replaced = readClusterFile(file)

    for (const flags of [FLAGS, { ...FLAGS, basePort: 7_000 }]) {
      writeCluster(folder, withKeys(folder, planCluster(flags, readCluster(folder), null)))
      const { changes, replicas } = readClusterFile(file)
      expect(changes).toEqual([change])
      expect(replicas).toEqual(replaced.replicas)
    }
  })

  it('rejects an invalid file', () => {
    const other = mkdtempSync(join(dir, 'other-'))
    expect(readCluster(other)).toBe(null)
    for (const text of ['{', '{"version":2}', '[]']) {
      writeFileSync(join(other, 'cluster.json'), text)
      expect(() => readCluster(other), text).toThrow(expect.objectContaining({ exitCode: 7 }))
    }
  })
})

const hold = async (port: number) => {
  const holder = createServer()
  await new Promise<void>((done) => holder.listen(port, '127.0.0.1', () => done()))
  return holder
}

describe('ports', () => {
  it('free ones are distinct, and a taken one is named', async () => {
    const picked = await pickPorts(6)
    expect(new Set(picked).size).toBe(6)
    const cluster = planCluster({ ...FLAGS, basePort: 0 }, null, picked)
    await requireFree(cluster)
    const holder = await hold(picked[3]!)
    try {
      await expect(requireFree(cluster)).rejects.toThrow(
        `port ${picked[3]} (n2, peers) is taken: is a cluster running already? otherwise choose other ports with --base-port`,
      )
    } finally {
      holder.close()
    }
  })

  it('are consecutive, and below those for outgoing connections', async () => {
    const picked = await pickPorts(4)
    expect(picked).toEqual([0, 1, 2, 3].map((i) => picked[0]! + i))
    expect(picked[3]).toBeLessThan(32_768)
  })

  it('skip taken ones, and fail if there are not enough', async () => {
    const [from = 0] = await freePorts(5)
    const holder = await hold(from + 1)
    try {
      expect(await pickPorts(3, { from, end: from + 5 })).toEqual([from + 2, from + 3, from + 4])
      await expect(pickPorts(4, { from, end: from + 5 })).rejects.toThrow(
        `there are no 4 consecutive free ports from ${from} to ${from + 4}; choose them with --base-port`,
      )
      await expect(pickPorts(6, { from, end: from + 5 })).rejects.toThrow(
        'no 6 consecutive free ports',
      )
    } finally {
      holder.close()
    }
  })
})

describe('restarts', () => {
  it('are immediate at first, then delayed by up to 5 s', () => {
    const restarts = newRestartState()
    const delays = [0, 1, 2, 3, 4, 5].map((i) => nextRestartDelay(restarts, i * 20_000, 1_000))
    expect(delays).toEqual([0, 500, 1_000, 2_000, 4_000, 5_000])
  })

  it('are immediate again after 30 s', () => {
    const restarts = newRestartState()
    nextRestartDelay(restarts, 0, 10)
    nextRestartDelay(restarts, 1_000, 10)
    expect(nextRestartDelay(restarts, 40_000, 30_000)).toBe(0)
  })

  it('end after the fifth failure within 10 s', () => {
    const restarts = newRestartState()
    const delays = [0, 1_000, 3_000, 5_000, 9_000].map((at) => nextRestartDelay(restarts, at, 10))
    expect(delays.slice(0, 4)).not.toContain(null)
    expect(delays[4]).toBe(null)
    const slower = newRestartState()
    for (const at of [0, 3_000, 6_000, 9_000, 12_000])
      expect(nextRestartDelay(slower, at, 10)).not.toBe(null)
  })
})
