import {
  existsSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { LocalCluster } from '../../src/cli/local/cluster.js'
import { unpackHaltedCluster } from '../support/halted-cluster.js'
import { runHere } from '../unit/cli/run.js'

const STALE = '--consistency=stale'
const save = (dataDir: string, ...flags: string[]) =>
  runHere(['snapshot', 'save', `${dataDir}.db`, '--data-dir', dataDir, STALE, ...flags])
const filesIn = (dir: string) =>
  readdirSync(dir, { recursive: true }).map((name) => join(dir, String(name)))

async function lastOperation(dataDir: string) {
  const { stdout } = await runHere(['wal', 'dump', dataDir])
  return [...stdout.matchAll(/^ {2}\d+@\d+ (\w+)/gm)].at(-1)?.[1]
}

it('stopped replicas save the same file as a confirmed backup of that index', async () => {
  const flags = ['--snapshot-count', '8']
  const cluster = await LocalCluster.start({ protocol: 'pbft', parties: true, flags })
  onTestFinished(() => cluster.close())
  for (let i = 0; i < 18; i++) await cluster.client.put(`key${i}`, 'value')
  const confirmed = join(cluster.root, 'confirmed.db')
  const { dataDir } = cluster.node('n1')
  expect((await save(dataDir, '--command-timeout', '200ms')).stderr).toContain('holds')
  // A late copy of an earlier request can be ordered after the backup, which advances the index.
  for (let tries = 1; ; tries++) {
    await runHere(['snapshot', 'save', confirmed, ...cluster.flagsOf('root')])
    await cluster.converged()
    await Promise.all(cluster.nodes.map((node) => node.stop('SIGTERM')))
    const last = []
    for (const node of cluster.nodes) last.push(await lastOperation(node.dataDir))
    if (last.every((operation) => operation === 'Backup')) break
    expect(tries, `the logs end with ${last.join()}`).toBeLessThan(5)
    await Promise.all(cluster.nodes.map((node) => node.restart()))
    await cluster.healthy()
  }

  const modified = () => filesIn(dataDir).map((file) => [file, statSync(file).mtimeMs])
  const before = modified()
  for (const node of cluster.nodes) {
    const { stderr } = await save(node.dataDir)
    expect(stderr).toMatch(new RegExp(`unconfirmed.*${node.name} at index \\d+, revision 19`))
    expect(readFileSync(`${node.dataDir}.db`).equals(readFileSync(confirmed))).toBe(true)
  }
  expect(modified()).toEqual(before)

  // The log still reaches back to the first entry.
  const snapshots = filesIn(dataDir).filter((file) => file.endsWith('.snap'))
  expect(snapshots).not.toEqual([])
  for (const file of snapshots) truncateSync(file, 100)
  expect(await save(dataDir)).toMatchObject({ code: 0 })
  expect(readFileSync(`${dataDir}.db`).equals(readFileSync(confirmed))).toBe(true)
})

it('a replica of 0.6.0 is saved to a file, but not to a folder of scheduled backups', async () => {
  const root = unpackHaltedCluster()
  const dataDir = join(root, 'n1')
  expect(await save(dataDir)).toMatchObject({ code: 0 })
  expect(readFileSync(`${dataDir}.db`).includes('before')).toBe(true)
  expect(await save(dataDir, '--consistency=linearizable')).toMatchObject({
    code: 7,
    stderr: expect.stringContaining('--consistency stale'),
  })
  expect(await runHere(['snapshot', 'save', root, '--data-dir', dataDir, STALE])).toMatchObject({
    code: 7,
    stderr: expect.stringContaining('may be outdated'),
  })
  expect(await save(dataDir, '--endpoints', '127.0.0.1:1')).toMatchObject({ code: 2 })
})

it('a corrupted log yields the state before the corruption, with a warning', async () => {
  const dataDir = join(unpackHaltedCluster(), 'n1')
  for (const file of filesIn(join(dataDir, 'wal')))
    writeFileSync(file, readFileSync(file, 'latin1').replace('before', 'BEFORE'), 'latin1')
  const { code, stderr } = await save(dataDir)
  expect(stderr).toMatch(/may lack the latest writes.*revision 1\./s)
  expect(code).toBe(0)
})

it('a restored replica is saved with its first snapshot, and rejected without it', async () => {
  const root = unpackHaltedCluster()
  const dataDir = join(root, 'restored')
  await save(join(root, 'n1'))
  await runHere(['pki', '--nodes', 'n1,n2,n3,n4', '--root', 'root', '--dir', join(root, 'new')])
  await runHere([
    ...['snapshot', 'restore', join(root, 'n1.db'), '--name', 'n1', '--data-dir', dataDir],
    ...['--protocol', 'pbft', '--cluster-file', join(root, 'new/cluster.json')],
  ])
  expect(await save(dataDir)).toMatchObject({ code: 0 })
  expect(readFileSync(`${dataDir}.db`).includes('before')).toBe(true)
  for (const file of filesIn(join(dataDir, 'snap'))) truncateSync(file, 100)
  const second = join(root, 'second.db')
  expect((await runHere(['snapshot', 'save', second, '--data-dir', dataDir, STALE])).code).toBe(7)
  expect(existsSync(second)).toBe(false)
})
