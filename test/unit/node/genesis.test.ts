/** The first features and root of a cluster file, in replicas that run in this process. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { toGatewayConfig } from '../../../src/cli/commands/gateway.js'
import { Client, EtcdClient, readPbftTrust } from '../../../src/client/index.js'
import { SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { readClusterFile } from '../../../src/crypto/cluster-file.js'
import { createNode, type EmbeddedNode, type NodeOptions } from '../../../src/index.js'
import { Gateway } from '../../../src/node/gateway/gateway.js'
import { LocalReplica } from '../../../src/node/local-replica.js'
import { FORMAT } from '../../../src/tables/format/paths.js'
import { Notes } from '../../process/support/embedded-nodes.js'
import { freePorts } from '../../support/ports.js'
import { expectNoData, expectNoState } from '../../support/without-key.js'
import { runHere } from '../cli/run.js'

const NAMES = ['n1', 'n2', 'n3', 'n4']
const SLOW = { tags: 'slow' }
const OF_0_5_0 = { root: undefined, features: undefined }

async function prepared() {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-genesis-'))
  const at = (name: string) => join(dir, name)
  const ports = await freePorts(8)
  const address = (name: string, plus = 0) => `127.0.0.1:${ports[NAMES.indexOf(name) + plus]}`
  const peers = Object.fromEntries(NAMES.map((name) => [name, address(name, 4)]))
  await runHere(['pki', '--nodes', NAMES.join(), '--root=root', '--clients=app', '--dir', dir])
  const clusterFile = at('cluster.json')
  const content = JSON.parse(readFileSync(clusterFile, 'utf8'))
  const opened: (EmbeddedNode | Client)[] = []
  onTestFinished(async () => {
    await Promise.all(opened.map((one) => one.close()))
    rmSync(dir, { recursive: true, force: true })
  })
  const filesOf = (name: string) => ({
    clusterFile: at(`${name}.json`),
    keyFile: at(`${name}.key`),
  })
  /** `changed`: the fields in which this replica's cluster file differs. */
  const start = async (name: string, changed: object = {}, more: Partial<NodeOptions> = {}) => {
    writeFileSync(at(`${name}.json`), JSON.stringify({ ...content, ...changed }))
    const node = await createNode({
      ...{ name, peers, dataDir: at(name), protocol: 'pbft', pbft: filesOf(name) },
      ...{ listenClient: address(name), listenPeer: address(name, 4), ...more },
    })
    opened.push(node)
    return node
  }
  const clientOf = async (name?: string) => {
    const pbft = name && (await readPbftTrust({ clusterFile, keyFile: at(`${name}.key`) }))
    const endpoints = NAMES.map((one) => address(one))
    const client = new Client({ endpoints, commandTimeoutMs: 30_000, ...(pbft && { pbft }) })
    opened.push(client)
    return client
  }
  const stranger = await clientOf()
  const statusOf = (name: string) => stranger.status(address(name))
  return {
    ...{ at, address, start, clientOf, stranger, statusOf, filesOf },
    cluster: readClusterFile(clusterFile),
    otherRoot: { root: content.clients[0].publicKey },
    startAll: (changed?: object) => Promise.all(NAMES.map((name) => start(name, changed))),
    warningsOf: async (name: string) => (await statusOf(name)).warnings.join(),
  }
}

it('the features of a new file hold before the first entry', { tags: 'slow' }, async () => {
  const { cluster, start, at } = await prepared()
  expect(new LocalReplica('n1', new Notes(), cluster.genesis).machine.features).toEqual(
    SUPPORTED_FEATURES,
  )
  await start('n1')
  const { enabled = {} } = JSON.parse(readFileSync(at('n1/node.json'), 'utf8'))
  expect(Object.keys(enabled)).toEqual([...SUPPORTED_FEATURES])
})

it('only root has rights at first, and a caller without a key reads nothing', SLOW, async () => {
  const { startAll, clientOf, stranger, address, statusOf, cluster, warningsOf } = await prepared()
  await startAll()
  const [root, app] = [await clientOf('root'), await clientOf('app')]
  await expect(app.put('first', 'entry')).rejects.toThrow(/permission denied/)
  await root.put(`/tables/${FORMAT.path}`, '1')
  await root.put('/tables/salaries~dead/1', 'salaries')
  await expect(app.get('first')).rejects.toThrow(/permission denied/)
  const stale = stranger.range('/', { prefix: true, consistency: 'stale' })
  await expect(stale).rejects.toThrow(/permission denied/)
  await expectNoData({ url: `http://${address('n1')}` }, 'salaries')
  await expectNoState({ url: `http://${address('n1', 4)}` }, cluster, (await statusOf('n2')).uid)
  expect(await warningsOf('n1')).not.toContain('without a key')
})

it('the root of the file stays deleted after a restart', SLOW, async () => {
  const { startAll, clientOf, address, at, cluster, otherRoot } = await prepared()
  const nodes = await startAll()
  const endpoints = NAMES.map((name) => address(name)).join()
  const flags = ['--endpoints', endpoints, '--cluster-file', at('cluster.json')]
  const user = (signer: string, ...args: string[]) =>
    runHere([
      'user',
      ...args,
      ...flags,
      '--signing-key',
      at(`${signer}.key`),
      '--command-timeout=30s',
    ])
  await (await clientOf('root')).put('key', 'value')
  await user('root', 'add', otherRoot.root)
  await user('root', 'grant-role', otherRoot.root, 'root')
  expect(await user('app', 'delete', cluster.genesis!.root!)).toMatchObject({ code: 0 })
  await Promise.all(nodes.map((node) => node.close()))
  await startAll()
  await expect((await clientOf('root')).get('key')).rejects.toThrow(/permission denied/)
})

it('replicas whose files differ form no cluster until that is corrected', SLOW, async () => {
  const { start, otherRoot, warningsOf, statusOf, clientOf } = await prepared()
  const [wrong] = await Promise.all(NAMES.map((name, i) => start(name, i === 0 ? otherRoot : {})))
  await expect.poll(() => warningsOf('n1')).toContain('the cluster files differ')
  expect(await statusOf('n2')).toMatchObject({ formed: false })
  await wrong?.close()
  await start('n1')
  await (await clientOf('root')).put('key', 'value')
})

it(
  'a replica refuses a file with another root or other features than it formed with',
  SLOW,
  async () => {
    const { start, startAll, otherRoot, statusOf } = await prepared()
    const [first] = await startAll()
    await expect.poll(() => statusOf('n1')).toMatchObject({ formed: true })
    await first?.close()
    const features = [...SUPPORTED_FEATURES].filter((name) => String(name) !== 'reserve')
    for (const changed of [otherRoot, { root: undefined }, { features }, OF_0_5_0])
      await expect(start('n1', changed)).rejects.toThrow(
        /cannot change once the cluster has formed/,
      )
    await start('n1', { features: [...SUPPORTED_FEATURES].reverse() })
  },
)

it('a file of 0.5.0 works, and its replicas warn that they are open to reads', SLOW, async () => {
  const { start, startAll, clientOf, warningsOf, statusOf, address, at } = await prepared()
  const [first] = await startAll(OF_0_5_0)
  await (await clientOf('app')).put('key', 'value')
  await expect
    .poll(() => warningsOf('n1'))
    .toMatch(/without a key can read.*authentication is disabled/)
  // Both problems are advisory.
  await expect.poll(async () => (await statusOf('n1')).diagnosis?.problems).toEqual([])
  expect(await runHere(['status', '--check', '--endpoints', address('n1')])).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/#upgrade-unfinished.*#open-to-reads/s),
  })
  await first?.close()
  expect(readFileSync(at('n1/node.json'), 'utf8')).not.toMatch(/genesis/)
  await expect(start('n1')).rejects.toThrow(/it formed without them/)
})

it('the callers of a gateway manage users only if its file names a root', SLOW, async () => {
  const { startAll, address, at } = await prepared()
  await startAll(OF_0_5_0)
  const endpoints = NAMES.map((name) => address(name)).join()
  const through = async (clusterFile: string) => {
    const gateway = await Gateway.start(
      toGatewayConfig({
        ...{ clusterFile, endpoints, signingKeyFile: at('app.key'), listen: '127.0.0.1:0' },
        ...{ commandTimeout: 30_000, dialTimeout: 30_000, watchInterval: 100 },
      }),
    )
    const client = new EtcdClient({ endpoints: [gateway.endpoint], requestTimeoutMs: 30_000 })
    onTestFinished(() => {
      client.close()
      return gateway.close()
    })
    return client
  }
  await expect((await through(at('n1.json'))).roleAdd('one')).rejects.toThrow(/has no users/)
  const managing = await through(at('cluster.json'))
  await expect(managing.roleAdd('one')).rejects.toThrow('until `quorate upgrade finish`')
  const keys = ['--cluster-file', at('n1.json'), '--signing-key', at('app.key')]
  await runHere(['upgrade', 'finish', '--endpoints', endpoints, ...keys])
  await managing.roleAdd('one')
  expect((await runHere(['role', 'list', '--endpoints', endpoints, ...keys])).stdout).toBe('one\n')
})

it('a replica without a client key names the option that it lacks', SLOW, async () => {
  const { startAll, address } = await prepared()
  await startAll()
  const { stderr } = await runHere(['lease', 'list', '--endpoints', address('n1')])
  expect(stderr).toContain('pbft.clientKeyFile')
})

it("a replica warns if it signs for every caller with a user's key", SLOW, async () => {
  const { start, filesOf, at, warningsOf } = await prepared()
  const pbft = { ...filesOf('n1'), clientKeyFile: at('root.key') }
  await Promise.all(NAMES.map((name, i) => start(name, {}, i === 0 ? { pbft } : {})))
  await expect.poll(() => warningsOf('n1')).toMatch(/without a key can read.*signs for every/)
})

it('a replica refuses a first state that it cannot have', async () => {
  const { start, at } = await prepared()
  await expect(start('n1', {}, { machine: new Notes() })).rejects.toThrow(
    /only the key-value store/,
  )
  await expect(start('n1', { features: ['users'] })).rejects.toThrow(/features: expected at least/)
  await expect(start('n1', { root: 'a'.repeat(64) })).rejects.toThrow(/one of the clients/)
  await expect(start('n1', { features: [...SUPPORTED_FEATURES, 'later'] })).rejects.toThrow(
    /lacks \(later\)/,
  )
  expect(readClusterFile(at('n1.json')).replicas).toHaveLength(4)
})
