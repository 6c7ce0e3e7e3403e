import { existsSync, readdirSync, rmSync } from 'node:fs'
import { cp, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { LocalCluster, type LocalOptions } from '../../src/cli/local/cluster.js'
import { type LocalNode, QUORATE } from '../../src/cli/local/node.js'
import { createNode } from '../../src/index.js'
import { Notes, read, write } from './support/embedded-nodes.js'

const BOOTSTRAP = { flags: ['--bootstrap'] }

async function prepared(options: LocalOptions = { secret: true }) {
  const flags = ['--auto-join', '--election-timeout=500']
  const cluster = await LocalCluster.create({ ...options, flags, waitMsMax: 90_000 })
  onTestFinished(() => cluster.close())
  return cluster
}

async function installed(options?: LocalOptions) {
  const cluster = await prepared(options)
  for (const node of cluster.nodes) node.start(BOOTSTRAP)
  await voters(cluster, cluster.names)
  await cluster.client.put('key', 'kept')
  return cluster
}

/** Waits until exactly these nodes vote and have one state. Returns their ids. */
async function voters(cluster: LocalCluster, names: string[]) {
  const ids = await cluster.until(`the voters ${names}`, async () => {
    const all = await cluster.status(names)
    const own = all.map(({ name }) => name)
    const isSettled = all.every(
      ({ configuration: c, leader }) =>
        own.includes(leader) &&
        c?.members.length === own.length &&
        c.votersOutgoing.length === 0 &&
        own.every((id) => c.voters.includes(id)),
    )
    return all.length === names.length && isSettled ? own : null
  })
  await cluster.converged(names)
  return ids
}

async function wipe(...nodes: LocalNode[]) {
  await Promise.all(nodes.map((node) => node.stop('SIGKILL')))
  for (const node of nodes) rmSync(node.dataDir, { recursive: true })
}

async function waits(cluster: LocalCluster, node: LocalNode, why: string) {
  await cluster.until(`${node.name} to say "${why}"`, async () => {
    const page = await fetch(`${node.clientUrl}/readyz`).catch(() => null)
    return (page?.status === 503 && (await page.text()).includes(why)) || null
  })
  expect((await fetch(`${node.clientUrl}/livez`)).status).toBe(200)
}

async function quorate(cluster: LocalCluster, ...args: string[]) {
  const command = cluster.spawn(process.execPath, [QUORATE, ...args], {
    QUORATE_ENDPOINTS: cluster.endpoints.toReversed().join(),
  })
  expect(await command.ended, command.log).toBe(0)
  return command.log
}

const stored = async (cluster: LocalCluster) => String((await cluster.client.get('key'))?.value)
const former = ({ dataDir }: LocalNode) =>
  readdirSync(dataDir).filter((one) => /^former-/.test(one))

describe('a node that joins by itself', () => {
  it.each([{ secret: true }, { tls: true as const }])(
    'takes the place of a leader that has lost its disk, under a new id: %o',
    async (proof) => {
      const cluster = await installed(proof)
      const lost = cluster.node(await cluster.leader())
      await wipe(lost)
      lost.start(BOOTSTRAP)
      expect(await voters(cluster, cluster.names)).not.toContain(lost.name)
      expect(await stored(cluster)).toBe('kept')
    },
  )

  it('is added, waits once it is removed, and comes back when it is wanted', {
    tags: 'long',
  }, async () => {
    const cluster = await installed()
    const [n4, n5] = [cluster.add('n4'), cluster.add('n5')]
    for (const node of [n4, n5]) node.start()
    const before = await voters(cluster, cluster.names)
    await n5.stop('SIGTERM')
    expect(await quorate(cluster, 'scale', '3')).toBe('Wanted members: n1, n2, n3\n')
    await voters(cluster, ['n1', 'n2', 'n3'])
    n5.start()
    for (const node of [n4, n5]) await waits(cluster, node, 'does not want a member of this name')
    expect(former(n4)).toEqual([])

    expect(await quorate(cluster, 'scale', '5')).toContain('as soon as they run: n4, n5')
    const after = await voters(cluster, cluster.names)
    expect(after.filter((id) => before.includes(id))).toEqual(['n1', 'n2', 'n3'])
    expect(former(n4).map((one) => existsSync(join(n4.dataDir, one, 'wal')))).toEqual([true])

    await n5.stop('SIGTERM')
    await quorate(cluster, 'member', 'remove', 'n5')
    await wipe(n5)
    n5.start()
    await waits(cluster, n5, 'does not want a member of this name')
    expect(await n5.stop('SIGTERM')).toBe(0)
    expect(cluster.failures).toEqual([])
  })

  it('neither replaces a connected member nor joins with another secret', async () => {
    const cluster = await installed()
    const other = cluster.add('other')
    const n3 = cluster.node('n3')
    const list = n3.initialCluster.replace(n3.peerUrl, other.peerUrl)
    other.start({ flags: ['--name=n3', `--initial-cluster=${list}`] })
    await waits(cluster, other, 'another member named n3 is connected')
    await other.stop('SIGTERM')
    const secret = join(cluster.root, 'other-secret')
    await writeFile(secret, 'ab'.repeat(32), { mode: 0o600 })
    other.start({ flags: [`--cluster-secret-file=${secret}`] })
    await waits(cluster, other, 'n1: it has another --cluster-secret-file')
    expect(await voters(cluster, ['n1', 'n2', 'n3'])).toEqual(['n1', 'n2', 'n3'])
  })

  it('joins anew from an outdated copy of its directory', { tags: 'long' }, async () => {
    const cluster = await installed()
    const n3 = cluster.node('n3')
    await n3.stop('SIGTERM')
    await cp(n3.dataDir, `${n3.dataDir}.copy`, { recursive: true })
    await n3.restart()
    await n3.restart()
    await wipe(n3)
    await cp(`${n3.dataDir}.copy`, n3.dataDir, { recursive: true })
    n3.start()
    await cluster.until('a new directory', async () => former(n3)[0] ?? null)
    expect(await voters(cluster, cluster.names)).not.toContain('n3')
  })

  it('waits without a majority, and joins the survivor that goes on alone', {
    tags: 'long',
  }, async () => {
    const cluster = await installed()
    await cluster.converged()
    const lost = [cluster.node('n1'), cluster.node('n2')]
    await wipe(...lost)
    for (const node of lost) node.start(BOOTSTRAP)
    for (const node of lost) await waits(cluster, node, 'the cluster of n3 has no leader')
    await cluster.node('n3').restart({ flags: ['--force-new-cluster'] })
    await voters(cluster, cluster.names)
    expect(await stored(cluster)).toBe('kept')
  })

  it('begins no empty cluster as the wiped first node of one that has grown', {
    tags: 'long',
  }, async () => {
    const cluster = await installed({ secret: true, nodes: 1 })
    for (const name of ['n2', 'n3']) cluster.add(name).start()
    await voters(cluster, cluster.names)
    const n1 = cluster.node('n1')
    await wipe(n1)
    n1.start()
    await waits(cluster, n1, 'which is missing in --initial-cluster')
    await n1.stop('SIGTERM')
    n1.start({ flags: ['--bootstrap', `--initial-cluster=${cluster.node('n3').initialCluster}`] })
    await voters(cluster, cluster.names)
    expect(await stored(cluster)).toBe('kept')
  })

  it('restores a backup only for a first installation, and only once', {
    tags: 'long',
  }, async () => {
    const cluster = await installed()
    await cluster.converged()
    await quorate(cluster, 'snapshot', 'save', 'backup.db')
    await wipe(...cluster.nodes)
    const from = `--restore-from=${join(cluster.root, 'backup.db')}`
    const n1 = cluster.node('n1')
    for (const node of cluster.nodes) node.start({ flags: [from] })
    await waits(cluster, n1, 'no peer knows a cluster')
    const flags = [from, '--bootstrap', '--restore-bump-revision=1000']
    const restoredAtUs = Date.now() * 1_000
    await Promise.all(cluster.nodes.map((node) => node.restart({ flags })))
    expect((await cluster.statusOf('n1'))?.configuration?.voters).toHaveLength(3)
    expect(await stored(cluster)).toBe('kept')
    const { header } = JSON.parse(await quorate(cluster, 'put', 'key', 'later', '-w', 'json'))
    expect(header.revision).toBeGreaterThan(restoredAtUs)

    await voters(cluster, cluster.names)
    await wipe(n1)
    n1.start({ flags })
    await voters(cluster, cluster.names)
    const { kvs } = JSON.parse(await quorate(cluster, 'get', 'key', '-w', 'json'))
    expect(kvs).toMatchObject([{ value: btoa('later'), mod_revision: header.revision }])
  })

  it('works in a program with a machine of its own: restore, scale, and an aborted wait', {
    tags: 'long',
  }, async () => {
    const cluster = await prepared()
    const clusterSecretFile = join(cluster.root, 'own-secret')
    await writeFile(clusterSecretFile, 'ab'.repeat(32), { mode: 0o600 })
    const peers = Object.fromEntries(cluster.nodes.map((n) => [n.name, `127.0.0.1:${n.peerPort}`]))
    const start = async (name: string, more = {}) => {
      const own = { name, dataDir: cluster.node(name).dataDir, listenPeer: String(peers[name]) }
      const common = { peers, clusterSecretFile, autoJoin: true, forward: true }
      const node = await createNode({ ...own, ...common, machine: new Notes(), ...more })
      onTestFinished(() => node.close())
      return node
    }
    const restoreFrom = join(cluster.root, 'backup')
    const sole = await createNode({ dataDir: join(cluster.root, 'sole'), machine: new Notes() })
    await write(sole, 'a')
    await sole.backup(restoreFrom)
    await sole.close()

    const restored = { bootstrap: true, restoreFrom }
    const others = Promise.all([start('n2', restored), start('n3', restored)])
    const n1 = await start('n1', restored)
    await write(n1, 'b')
    expect(n1.members.list().map(({ state }) => state)).toEqual(['voter', 'voter', 'voter'])

    const [n2, n3] = await others
    const removed = new Promise((done) => n3.on('removed', done))
    await n2.members.scale(2)
    await removed
    await expect(start('n3', { signal: AbortSignal.timeout(1_000) })).rejects.toThrow(/timeout/)
    await expect(n2.members.scale(['x'])).rejects.toThrow('one of the current members has to stay')
    await n2.members.scale(['n1', 'n2', 'n3'])
    expect(await read(await start('n3'))).toBe('a,b')
  })
})
