/** A cluster that logged a malformed batch under 0.6.0 recovers without its faulty replica. */
import { join } from 'node:path'
import { expect, it, onTestFailed, onTestFinished } from 'vitest'
import { LocalCluster } from '../../src/cli/local/cluster.js'
import { DEFAULT_OPTIONS } from '../../src/consensus/pbft/index.js'
import { readKeyFile } from '../../src/crypto/key-file.js'
import { CORRECT_REPLICAS, unpackHaltedCluster } from '../support/halted-cluster.js'
import { runHere } from '../unit/cli/run.js'
import { dumpLogs } from './support/cluster.js'

it('the three correct replicas keep their data, pass a checkpoint and restart again', async () => {
  const root = unpackHaltedCluster()
  const keyFile = (name: string) => join(root, `pki/${name}.key`)
  const keys = {
    clusterFile: join(root, 'pki/cluster.json'),
    flags: (name: string) => ['--signing-key-file', keyFile(name)],
  }
  const cluster = await LocalCluster.create({ protocol: 'pbft', root, keys })
  onTestFinished(() => cluster.close())
  onTestFailed(() => dumpLogs(cluster))
  const client = cluster.newClient({
    pbft: { cluster: cluster.trust!, signer: readKeyFile(keyFile('root')) },
    commandTimeoutMs: 60_000,
  })
  onTestFinished(() => client.close())
  const nodes = CORRECT_REPLICAS.map((name) => cluster.node(name))
  const get = async (key: string) => String((await client.get(key))?.value)
  const statusOf = async (endpoint: string) => (await client.status(endpoint)).pbft

  async function startAll(): Promise<void> {
    for (const node of nodes) node.start()
    for (const node of nodes) await node.ready()
    for (const { endpoint } of nodes)
      expect(await statusOf(endpoint)).toMatchObject({
        mute: false,
        diverged: false,
        suspicions: [],
      })
    expect(await get('before')).toBe('x')
  }

  await startAll()
  const { checkpointInterval } = DEFAULT_OPTIONS
  for (let i = 1; i <= checkpointInterval; i++) await client.put('count', String(i))
  for (const { endpoint } of nodes)
    await expect
      .poll(async () => (await statusOf(endpoint))?.stableCheckpoint)
      .toBeGreaterThanOrEqual(checkpointInterval)

  await Promise.all(nodes.map((node) => node.stop('SIGKILL')))
  await startAll()
  expect(await get('count')).toBe(String(checkpointInterval))
  await client.put('after', 'y')
  expect(await get('after')).toBe('y')
  expect(cluster.failures).toEqual([])
})

it.each(CORRECT_REPLICAS)('the offline commands read the log of %s', async (name) => {
  const dataDir = join(unpackHaltedCluster(), name)
  const dump = await runHere(['wal', 'dump', dataDir])
  expect(dump.code).toBe(0)
  expect(dump.stdout).toContain('Put key="before"')
  expect(dump.stdout).toMatch(/6@\d Unknown\n +6@\d Vote compaction=1/)
  expect(await runHere(['wal', 'dump', dataDir, '--json', '--values'])).toMatchObject({ code: 0 })
  const verify = await runHere(['wal', 'verify', dataDir, '--json'])
  expect(verify.code).toBe(0)
  expect(JSON.parse(verify.stdout)).toMatchObject({ protocol: 'pbft', node: name, damage: [] })
})
