/** Which features a cluster enables without a command. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { LocalCluster } from '../../src/cli/local/cluster.js'
import { EtcdClient } from '../../src/client/index.js'
import { BASELINE, FEATURES, releaseOf, SUPPORTED_FEATURES } from '../../src/consensus/features.js'
import { quorate, testCluster } from './support/cluster.js'

const NEWEST = releaseOf(SUPPORTED_FEATURES)
const fileOf = ({ dataDir }: { dataDir: string }) => join(dataDir, 'node.json')
const identityOf = (node: { dataDir: string }) => JSON.parse(readFileSync(fileOf(node), 'utf8'))

async function upgrade({ endpoints }: LocalCluster, word: string): Promise<string> {
  const flags = ['--endpoints', endpoints.join(), '--command-timeout', '60s']
  return (await quorate(['upgrade', word, ...flags])).stdout
}

async function load(cluster: LocalCluster): Promise<void> {
  const etcd = new EtcdClient({ endpoints: cluster.endpoints, requestTimeoutMs: 60_000 })
  const client = cluster.newClient()
  onTestFinished(() => client.close())
  onTestFinished(() => etcd.close())
  await etcd.put('a', '1')
  await client.put('b', '2')
  await etcd.get('a')
  await etcd.delete('a')
  await etcd.compact(4)
  await etcd.userAdd('ab'.repeat(32), null)
  await etcd.userDelete('ab'.repeat(32))
}

async function untilAllEnabled({ nodes }: LocalCluster): Promise<void> {
  for (const node of nodes)
    await expect.poll(() => identityOf(node).enabled, { timeout: 60_000 }).toEqual(FEATURES)
}

describe.each([
  { protocol: 'raft', nodes: 1 },
  { protocol: 'pbft', nodes: 4, firstFeatures: false },
] as const)('over $protocol', (options) => {
  it('a new cluster enables every feature, and offers no way back before', async () => {
    const cluster = await testCluster(options)
    onTestFinished(() => cluster.close())
    expect(await upgrade(cluster, 'status')).toContain(`release before ${NEWEST}`)
    await load(cluster)
    await untilAllEnabled(cluster)
  })

  it('an upgraded cluster enables only the baseline without `upgrade finish`', async () => {
    const cluster = await LocalCluster.create(options)
    onTestFinished(() => cluster.close())
    for (const node of cluster.nodes) {
      // Start each node alone, because a PBFT quorum would enable every feature at once.
      node.start()
      await expect.poll(() => identityOf(node).formedBy, { timeout: 60_000 }).toBe(NEWEST)
      await node.stop('SIGKILL')
      // Older files do not say which release formed the cluster.
      writeFileSync(fileOf(node), JSON.stringify({ ...identityOf(node), formedBy: undefined }))
    }
    await Promise.all(cluster.nodes.map((node) => node.restart()))
    await load(cluster)
    for (const node of cluster.nodes)
      await expect
        .poll(() => Object.keys(identityOf(node).enabled), { timeout: 60_000 })
        .toEqual([...BASELINE])
    await upgrade(cluster, 'finish')
    await untilAllEnabled(cluster)
  })
})
