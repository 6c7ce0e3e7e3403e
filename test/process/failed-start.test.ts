/** What a failed first start leaves in the data directory does not block its remedy. */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { LocalCluster } from '../../src/cli/local/cluster.js'
import { type LocalNode, QUORATE } from '../../src/cli/local/node.js'
import { createNode } from '../../src/index.js'

const EXISTING = ['--initial-cluster-state', 'existing']

async function newCluster(): Promise<LocalCluster> {
  const cluster = await LocalCluster.create()
  onTestFinished(() => cluster.close())
  return cluster
}

async function startAll({ nodes }: LocalCluster): Promise<void> {
  for (const node of nodes) if (!node.alive) node.start()
  await Promise.all(nodes.map((node) => node.ready()))
}

function run(cluster: LocalCluster, ...args: string[]) {
  const env = { QUORATE_ENDPOINTS: cluster.endpoint('n1') }
  return cluster.spawn(process.execPath, [QUORATE, ...args], env)
}

async function valueAt({ clientUrl }: LocalNode): Promise<string> {
  const body = JSON.stringify({ key: btoa('key') })
  const answer = await fetch(`${clientUrl}/v3/kv/range`, { method: 'POST', body })
  return atob(((await answer.json()) as { kvs: [{ value: string }] }).kvs[0].value)
}

describe.each(['serve', 'createNode'])('%s, once refused after the loss of its disk,', (way) => {
  async function refused() {
    const cluster = await newCluster()
    await startAll(cluster)
    expect(await run(cluster, 'put', 'key', 'kept').ended).toBe(0)
    const n3 = cluster.node('n3')
    await n3.stop('SIGTERM')
    rmSync(n3.dataDir, { recursive: true })
    expect(await n3.start().ended).toBe(7)
    await cluster.leader(['n1', 'n2'])
    const embed = async (members: readonly LocalNode[], more: object) => {
      const node = await createNode({
        ...{ name: 'n3', dataDir: n3.dataDir, listenClient: n3.endpoint, ...more },
        listenPeer: `127.0.0.1:${n3.peerPort}`,
        peers: Object.fromEntries(members.map((one) => [one.name, `127.0.0.1:${one.peerPort}`])),
      })
      onTestFinished(() => node.close())
      await node.client.get('key')
    }
    return { cluster, n3, embed }
  }

  it('joins with its token', async () => {
    const { cluster, n3, embed } = await refused()
    const replace = run(cluster, 'member', 'replace', 'n3', '--peer-urls', n3.peerUrl)
    const joinToken = await replace.logs(/(?<=QUORATE_JOIN_TOKEN=").+(?=")/)
    if (way === 'serve') await n3.restart({ env: { QUORATE_JOIN_TOKEN: joinToken } })
    else await embed(cluster.nodes, { joinToken })
    expect(await replace.ended, replace.log).toBe(0)
    expect(await valueAt(n3)).toBe('kept')
  })

  it('can be restored from a backup', async () => {
    const { cluster, n3, embed } = await refused()
    expect(await run(cluster, 'snapshot', 'save', 'backup').ended).toBe(0)
    if (way === 'serve') {
      const flags = ['--name', 'n3', '--data-dir', n3.dataDir]
      const restore = run(cluster, 'snapshot', 'restore', 'backup', ...flags)
      expect(await restore.ended, restore.log).toBe(0)
      await n3.restart({ identityInEnv: true, flags })
    } else await embed([n3], { restoreFrom: join(cluster.root, 'backup') })
    expect(await valueAt(n3)).toBe('kept')
  })
})

describe('a node that has waited for the first start of its cluster', () => {
  async function waited(flags: string[]) {
    const cluster = await newCluster()
    const n3 = cluster.node('n3')
    await n3.start({ flags }).logs('listening')
    await n3.stop('SIGKILL')
    const uid = () => JSON.parse(readFileSync(join(n3.dataDir, 'node.json'), 'utf8')).uid
    return { cluster, n3, uid, before: uid() }
  }

  it('forms once its token is corrected', async () => {
    const { cluster, n3, uid, before } = await waited(['--initial-cluster-token', 'mistyped'])
    expect(await n3.start({ flags: ['--check-config'] }).ended).toBe(0)
    expect(uid()).toBe(before)
    await startAll(cluster)
    expect(uid()).not.toBe(before)
    expect(existsSync(join(n3.dataDir, `former-${before.slice(0, 8)}/node.json`))).toBe(true)
  })

  it('goes on with its directory if it is told that the cluster exists', async () => {
    const { cluster, n3, uid, before } = await waited([])
    n3.start({ flags: EXISTING })
    await startAll(cluster)
    expect(uid()).toBe(before)
  })
})
