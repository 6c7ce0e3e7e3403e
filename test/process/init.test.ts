import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { LocalCluster, type LocalOptions } from '../../src/cli/local/cluster.js'
import type { LocalNode } from '../../src/cli/local/node.js'
import { EtcdClient } from '../../src/client/index.js'
import { createNode, initCluster } from '../../src/index.js'
import { quorate } from './support/cluster.js'
import { Notes, read, write } from './support/embedded-nodes.js'

async function prepared(options: LocalOptions = { secret: true }) {
  const flags = ['--auto-join', '--election-timeout=500']
  const cluster = await LocalCluster.create({ ...options, flags, waitMsMax: 90_000 })
  onTestFinished(() => cluster.close())
  return cluster
}

/** Calls this node, with the secret and the certificate that it has itself. */
function init({ flags, peerUrl }: LocalNode, ...more: string[]) {
  const isProof = (flag = '') => /^--(cluster-secret|peer-(cert|key|trusted-ca))-file/.test(flag)
  const proof = flags.filter(
    (flag, at) => isProof(flag) || (isProof(flags[at - 1]) && flag[0] !== '-'),
  )
  return quorate(['init', peerUrl, ...proof, ...more], { timeoutMs: 90_000 })
}

async function wipe(...nodes: LocalNode[]) {
  await Promise.all(nodes.map((node) => node.stop('SIGKILL')))
  for (const node of nodes) rmSync(node.dataDir, { recursive: true })
}

function shows(cluster: LocalCluster, node: LocalNode, page: string, text: string) {
  return cluster.until(`${page} of ${node.name} to have "${text}"`, async () => {
    const response = await fetch(node.clientUrl + page).catch(() => null)
    return (await response?.text())?.includes(text) || null
  })
}

const isEmpty = ({ dataDir }: LocalNode) => !existsSync(join(dataDir, 'node.json'))

async function storedOn(node: LocalNode, ...flags: string[]) {
  await node.ready()
  return (await quorate(['get', 'key', '--endpoints', node.clientUrl, ...flags])).stdout
}

describe('quorate init', () => {
  it('needs the secret and every peer, and forms one cluster when it is sent twice at once', async () => {
    const cluster = await prepared()
    const [n1, n2, n3] = [cluster.node('n1'), cluster.node('n2'), cluster.node('n3')]
    for (const node of [n1, n2]) node.start()
    await shows(cluster, n1, '/readyz', 'not every peer answers')
    const other = join(cluster.root, 'other-secret')
    writeFileSync(other, 'ab'.repeat(32), { mode: 0o600 })
    expect(await init(n1, '--cluster-secret-file', other)).toMatchObject({ code: 6 })
    expect(await quorate(['init', n1.peerUrl])).toMatchObject({ code: 2 })
    expect(await init(n1, '--command-timeout=1s')).toMatchObject({
      code: 3,
      stderr: expect.stringMatching(/nothing was changed.*n3 at .*connection refused/),
    })

    n3.start()
    await shows(cluster, n1, '/readyz', `run \`quorate init ${n1.peerUrl}\``)
    const status = await quorate(['status', '--endpoints', cluster.endpoints.join()])
    expect(status.stdout).toMatch(/next: .*`quorate init`/)
    expect(cluster.nodes.every(isEmpty)).toBe(true)
    const both = await Promise.all([init(n1), init(n3)])
    expect(both).toMatchObject([{ code: 0 }, { code: 0 }])
    expect(both.map(({ stdout }) => stdout)).toContain('Formed a cluster of n1, n2, n3.\n')
    await cluster.client.put('key', 'kept')
    await cluster.converged()

    await wipe(n1, n2)
    n1.start()
    await shows(cluster, n1, '/readyz', 'has no leader')
    await shows(cluster, n3, '/readyz', 'leader')
    expect(await init(n1)).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(
        /^Nothing was changed: n3 is a member of a cluster. But n3 does not serve/,
      ),
    })
    expect(await init(n1, '--restore-from=backup.db')).toMatchObject({ code: 1 })
    expect(isEmpty(n1)).toBe(true)
  })

  it('restores a backup with the certificate of a member, and outlives a wrong path', {
    tags: 'long',
  }, async () => {
    const cluster = await prepared({ tls: true })
    const file = join(cluster.root, 'backup.db')
    const sole = await createNode({ dataDir: join(cluster.root, 'sole') })
    await sole.client.put('key', 'kept')
    await sole.backup(file)
    await sole.close()
    for (const node of cluster.nodes) node.start()
    const n2 = cluster.node('n2')
    const { caFile, certFile, keyFile } = cluster.tls!
    const asClient = ['--peer-cert-file', certFile, '--peer-key-file', keyFile]
    expect(await init(n2, ...asClient)).toMatchObject({ code: 6 })
    expect(await init(n2, `--restore-from=${file}x`)).toMatchObject({
      code: 7,
      stderr: expect.stringContaining(`n1: ${file}x cannot be read`),
    })
    expect(await init(n2, `--restore-from=${file}`, '--restore-bump-revision=1000')).toMatchObject({
      code: 0,
      stdout: 'Restored a cluster of n1, n2, n3.\n',
    })
    expect((await cluster.statusOf('n1'))?.configuration?.voters).toHaveLength(3)
    expect(await storedOn(n2, '--cacert', caFile, '--cert', certFile, '--key', keyFile)).toContain(
      'kept',
    )
    expect(cluster.failures).toEqual([])
  })

  it('begins no empty store beside data that is mounted one folder too deep', {
    tags: 'long',
  }, async () => {
    const cluster = await prepared({ secret: true, nodes: 1 })
    const n1 = cluster.node('n1')
    const sole = await createNode({ dataDir: join(n1.dataDir, 'volume') })
    await sole.client.put('key', 'kept')
    await sole.close()
    n1.start()
    expect(await init(n1)).toMatchObject({
      code: 7,
      stderr: expect.stringMatching(/would begin an empty store.*volume/),
    })
    expect(isEmpty(n1)).toBe(true)
  })

  it('works from a program whose nodes have no client port', async () => {
    const cluster = await prepared()
    const clusterSecretFile = join(cluster.root, 'own-secret')
    writeFileSync(clusterSecretFile, 'ab'.repeat(32), { mode: 0o600 })
    const peers = Object.fromEntries(cluster.nodes.map((n) => [n.name, `127.0.0.1:${n.peerPort}`]))
    const common = { peers, clusterSecretFile, autoJoin: true, forward: true }
    await expect(initCluster({ ...common, timeoutMs: 1 })).rejects.toMatchObject({
      kind: 'Unavailable',
      mayHaveEffect: false,
    })
    const starting = cluster.nodes.map(async ({ name, dataDir }) => {
      const own = { name, dataDir, listenPeer: String(peers[name]), machine: new Notes() }
      const node = await createNode({ ...common, ...own })
      onTestFinished(() => node.close())
      return node
    })
    const status = () => quorate(['status', '--data-dir', cluster.node('n1').dataDir])
    await expect
      .poll(status)
      .toMatchObject({ code: 3, stderr: expect.stringMatching(/not joined a cluster yet/) })
    expect(await initCluster(common)).toMatchObject({ outcome: 'formed' })
    const [n1, n2] = await Promise.all(starting)
    await write(n1!, 'a')
    expect(await initCluster(common)).toMatchObject({ outcome: 'exists' })
    expect(await read(n2!)).toBe('a')
    expect(n1!.status().warnings).toEqual([])
  })
})

describe('the first node of a grown cluster, which loses its disk and starts before the others', {
  tags: 'long',
}, () => {
  async function grownAndWiped(flags: string[]) {
    const cluster = await prepared({ secret: true, nodes: 1 })
    const n1 = cluster.node('n1')
    n1.start({ flags })
    if (flags.length === 0) expect(await init(n1)).toMatchObject({ code: 0 })
    await n1.ready()
    await cluster.client.put('key', 'kept')
    const others = [cluster.add('n2'), cluster.add('n3')]
    for (const node of others) node.start()
    await cluster.until('three voters', async () => {
      const all = await cluster.status()
      const isSettled = all.every(
        ({ configuration: c }) => c?.voters.length === 3 && c.votersOutgoing.length === 0,
      )
      return (all.length === 3 && isSettled) || null
    })
    await cluster.converged()
    const before = await (await fetch(`${n1.clientUrl}/metrics`)).text()
    for (const node of cluster.nodes) await node.stop('SIGKILL')
    await wipe(n1)
    n1.start({ flags })
    return { cluster, n1, others, before }
  }

  it('forms no second cluster if init has formed the first', async () => {
    const { cluster, n1, others, before } = await grownAndWiped([])
    expect(before).not.toContain('quorate_problem{kind="bootstrap-set"} 1')
    // A node warns after ten seconds, by when one with the flag has begun.
    await cluster.until(
      'n1 warns',
      async () => /"level":40.*quorate init/.test(n1.process.log) || null,
    )
    expect(isEmpty(n1)).toBe(true)
    for (const node of others) node.start()
    await shows(cluster, n1, '/', 'list all members in --initial-cluster, and restart')
    expect((await init(n1)).stdout).toMatch(/^Nothing was changed: n1 knows a cluster/)
    expect(isEmpty(n1)).toBe(true)
    expect(await storedOn(cluster.node('n2'))).toContain('kept')
  })

  it('has warned of --bootstrap, and both clusters report the other and accept writes', async () => {
    const { cluster, n1, others, before } = await grownAndWiped(['--bootstrap'])
    expect(before).toContain('quorate_problem{kind="bootstrap-set"} 1')
    await n1.ready()
    // From now on n1 takes the ids of the others for those of members that it has removed.
    const client = new EtcdClient({ endpoints: [n1.clientUrl] })
    onTestFinished(() => client.close())
    for (let count = 0; count < 20; count++) await client.put('key', 'other')
    expect(await quorate(['scale', '1', '--endpoints', n1.clientUrl])).toMatchObject({ code: 0 })
    for (const node of others) node.start()
    for (const node of cluster.nodes) {
      await shows(cluster, node, '/metrics', 'quorate_problem{kind="second-cluster"} 1')
      await node.ready()
      const put = await quorate(['put', 'owner', node.name, '--endpoints', node.clientUrl])
      expect(put).toMatchObject({ code: 0 })
    }
    expect(await storedOn(cluster.node('n2'))).toContain('kept')
  })
})
