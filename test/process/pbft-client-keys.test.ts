/** Each replica has its own copy of the cluster file, and none restarts. */
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFailed, onTestFinished } from 'vitest'
import { LocalCluster } from '../../src/cli/local/cluster.js'
import { readPbftTrust } from '../../src/client/index.js'
import { runHere } from '../unit/cli/run.js'
import { dumpLogs } from './support/cluster.js'

const POLL = { timeout: 30_000, interval: 200 }

it('running replicas follow an added and a removed client, and status names the one that differs', async () => {
  const cluster = await LocalCluster.create({ protocol: 'pbft', parties: true })
  onTestFinished(() => cluster.close())
  onTestFailed(() => dumpLogs(cluster))
  const { clusterFile } = cluster
  const at = (name: string) => join(cluster.root, name)
  const handTo = (name: string) => copyFileSync(clusterFile, at(`${name}.json`))
  const asRoot = (...args: string[]) => runHere([...args, ...cluster.flagsOf('root')])
  const check = (code: number, text: RegExp) =>
    expect
      .poll(() => asRoot('status', '--check'), POLL)
      .toMatchObject({ code, stdout: expect.stringMatching(text) })
  for (const node of cluster.nodes) {
    handTo(node.name)
    node.start({ flags: ['--cluster-file', at(`${node.name}.json`)] })
  }
  for (const node of cluster.nodes) await node.ready()

  const original = readFileSync(clusterFile)
  const key = (await runHere(['keygen', at('new.key')])).stdout.trim()
  writeFileSync(at('new.pub'), key)
  await runHere(['cluster-file', 'add', clusterFile, '--clients', at('new.pub')])
  await asRoot('user', 'add', key)
  await asRoot('user', 'grant-role', key, 'root')
  const pbft = await readPbftTrust({ clusterFile, keyFile: at('new.key') })
  const client = cluster.newClient({ pbft, commandTimeoutMs: 30_000 })
  onTestFinished(() => client.close())

  await expect(client.put('key', 'early')).rejects.toMatchObject({ kind: 'NotPermitted' })
  for (const name of ['n1', 'n2', 'n3']) handTo(name)
  await check(
    1,
    /^WARNING: n4 and its peers accept different client keys.*\n.*\(3 keys\).*n1 \(4 keys\)/,
  )
  // The first attempt reconnects, and n4 may deny it before the other streams are open.
  await expect.poll(() => client.put('key', 'without n4'), POLL).toBeDefined()

  rmSync(at('n4.json'))
  await check(1, /n4 ignores a change.*\n.*cannot be read/)
  writeFileSync(at('n4.json'), readFileSync(clusterFile).subarray(0, 500))
  await check(1, /n4 ignores a change.*\n.*incomplete/)
  writeFileSync(at('n4.json'), `\ufeff${readFileSync(clusterFile)}`.replaceAll('\n', '\r\n'))
  await check(0, /^name/)

  for (const { name } of cluster.nodes) writeFileSync(at(`${name}.json`), original)
  await check(0, /^name/)
  const removed = {
    kind: 'NotPermitted',
    message: expect.stringMatching(/removed from the cluster/),
  }
  const write = () => client.put('key', 'removed', { timeoutMs: 2_000 }).catch((error) => error)
  await expect.poll(write, POLL).toMatchObject(removed)
  await expect(client.get('key')).rejects.toMatchObject(removed)
  for (const { name } of cluster.nodes) handTo(name)
  await expect.poll(() => client.get('key'), POLL).toBeDefined()

  // Each write now needs the vote of n4.
  await cluster.node('n3').stop('SIGTERM')
  await client.put('key', 'with n4')
  expect(cluster.failures).toEqual([])
})
