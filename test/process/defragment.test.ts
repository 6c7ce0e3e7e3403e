/** Deleting, compacting and defragmenting give the space on the disk back. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Client, EtcdClient } from '../../src/client/index.js'
import { createNode } from '../../src/index.js'
import { StoreSpace } from '../../src/machine/kv/store-space.js'
import { Defragmenter } from '../../src/node/data/defragmenter.js'
import { realDisk } from '../../src/node/host/disk.js'
import { freePorts } from '../support/ports.js'
import { testCluster } from './support/cluster.js'

const PATIENT = { timeout: 60_000 }
const snapshotBytes = (dataDir: string) => realDisk.usedBytes(join(dataDir, 'snap'))

/** Returns a client that has written 10 MB. */
async function fill(endpoints: string[]) {
  const etcd = new EtcdClient({ endpoints, requestTimeoutMs: 60_000 })
  onTestFinished(() => etcd.close())
  await etcd.put('stays', 'v')
  for (let i = 0; i < 40; i++) await etcd.put(`k/${i}`, Buffer.alloc(250_000))
  return etcd
}

async function deleteAndCompact(etcd: EtcdClient, physical = false) {
  const { header } = await etcd.delete('k/', { prefix: true })
  await etcd.compact(header!.revision, { physical })
}

async function embedded() {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-defragment-'))
  const [listenPeer, listenClient] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [
    string,
    string,
  ]
  const limits = { snapshotEntries: 16, segmentBytes: 2 ** 20 }
  const node = await createNode({
    name: 'n1',
    peers: { n1: listenPeer },
    dataDir,
    listenPeer,
    listenClient,
    limits,
  })
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await node.close()
    rmSync(dataDir, { recursive: true })
  })
  const etcd = await fill([listenClient])
  await expect.poll(() => snapshotBytes(dataDir), PATIENT).toBeGreaterThan(3e6)
  return { dataDir, etcd, endpoint: listenClient }
}

it.each(['raft', 'pbft'] as const)(
  'Defragment returns when the files are small: %s',
  async (protocol) => {
    const cluster = await testCluster({
      protocol,
      electionTimeoutMs: 2_000,
      flags: ['--snapshot-count', '16'],
    })
    onTestFinished(() => cluster.close())
    const etcd = await fill(cluster.endpoints)
    await expect.poll(() => snapshotBytes(cluster.node('n1').dataDir), PATIENT).toBeGreaterThan(3e6)
    await cluster.node('n3').stop('SIGKILL')
    await cluster.until('a write', () => etcd.put('k/last', 'v').catch(() => null))
    await deleteAndCompact(etcd)
    for (const { endpoint, dataDir, clientUrl } of cluster.nodes.filter(({ alive }) => alive)) {
      await etcd.defragment(endpoint)
      expect(await snapshotBytes(dataDir)).toBeLessThan(100_000)
      expect(await (await fetch(`${clientUrl}/metrics`)).text()).toMatch(
        /^quorate_disk_snapshot_bytes \d{3,5}$/m,
      )
    }
    // What is left serves a start, and the member that has missed all this.
    for (const node of cluster.nodes) await node.stop('SIGKILL')
    for (const node of cluster.nodes) node.start()
    await Promise.all(cluster.nodes.map((node) => node.ready()))
    await cluster.converged()
    expect((await etcd.range('stays')).kvs).toHaveLength(1)
  },
)

it('a physical compaction returns when the snapshots and the log are small', async () => {
  const { dataDir, etcd } = await embedded()
  await deleteAndCompact(etcd, true)
  expect(await snapshotBytes(dataDir)).toBeLessThan(100_000)
  expect(await realDisk.usedBytes(join(dataDir, 'wal'))).toBeLessThanOrEqual(2 * 2 ** 20)
})

it('an idle node gives the space back by itself, however briefly the store was large', async () => {
  // On a fast disk, the store can grow and shrink between two ticks.
  const tick = vi.spyOn(Defragmenter.prototype, 'tick').mockImplementation(() => {})
  const { dataDir, etcd, endpoint } = await embedded()
  await deleteAndCompact(etcd)
  await expect.poll(async () => (await etcd.status(endpoint)).dbSizeInUse).toBeLessThan(100_000)
  tick.mockRestore()
  await expect.poll(() => snapshotBytes(dataDir), PATIENT).toBeLessThan(100_000)
})

it('a node with a full disk lists an alarm, and accepts the commands that make room', async () => {
  const { dataDir, etcd, endpoint } = await embedded()
  const free = vi.spyOn(realDisk, 'freeBytes').mockResolvedValue(500_000)
  const alarms = async () => (await etcd.alarms()).alarms
  await expect.poll(alarms, PATIENT).toHaveLength(1)
  await expect(etcd.put('a', 'b')).rejects.toThrow('space exceeded')
  await deleteAndCompact(etcd)
  await expect(etcd.defragment(endpoint)).rejects.toThrow('does not fit on the disk')
  free.mockImplementation(async () => 98 * 2 ** 20 - (await snapshotBytes(dataDir)))
  await etcd.defragment(endpoint)
  await expect.poll(alarms, PATIENT).toEqual([])
  await etcd.put('a', 'b')
})

it('a deletion for which the memory does not suffice is refused to both clients', async () => {
  const { etcd, endpoint } = await embedded()
  const client = new Client({ endpoints: [endpoint] })
  onTestFinished(() => client.close())
  vi.spyOn(StoreSpace.prototype, 'emptyingBytes', 'get').mockReturnValue(1e15)
  vi.spyOn(StoreSpace.prototype, 'deletionBytes').mockReturnValue(1e15)
  const refusal = {
    kind: 'InvalidRequest',
    message: expect.stringContaining('delete smaller ranges'),
  }
  await expect(etcd.delete('k/', { prefix: true })).rejects.toMatchObject(refusal)
  await expect(client.del('k/', { prefix: true })).rejects.toMatchObject(refusal)
  expect(await etcd.get('k/0')).not.toBeNull()
})
