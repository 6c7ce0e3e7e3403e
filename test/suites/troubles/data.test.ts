import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { EtcdClient } from '../../../src/client/index.js'
import { quorate } from '../../process/support/cluster.js'
import {
  alertsNow,
  POLL,
  prepared,
  ready,
  recovers,
  run,
  scrape,
  started,
  statusNames,
  sumOf,
} from './signs.js'
import { smallDisk } from './small-disk.js'

const DIST = resolve(import.meta.dirname, '../../../dist')
const NAMES = ['n1', 'n2', 'n3']

function etcdOf({ endpoints }: LocalCluster): EtcdClient {
  const client = new EtcdClient({ endpoints, requestTimeoutMs: 20_000 })
  onTestFinished(() => client.close())
  return client
}

async function expectRefusalsCounted(cluster: LocalCluster, reason: string): Promise<void> {
  const failed = async () => sumOf(await scrape(cluster), 'etcd_server_proposals_failed_total')
  const [client, before] = [etcdOf(cluster), await failed()]
  for (let i = 0; i < 10; i++) await expect(client.put('key', 'value')).rejects.toThrow(reason)
  expect(await failed()).toBeGreaterThanOrEqual(before + 10)
}

it('full disks: the lead moves to a member with space, and stays when all are full', async () => {
  const disks = new Map(NAMES.map((name) => [name, smallDisk(300)]))
  const dataDirs = Object.fromEntries([...disks].map(([name, { path }]) => [name, `${path}/data`]))
  const cluster = await started({ dataDirs })
  const first = await cluster.leader()
  disks.get(first)!.fill(80e6)
  await expect.poll(() => cluster.leader(), POLL).not.toBe(first)
  const what = new RegExp(`the disk of ${first} is full`)
  await statusNames(cluster, { what, cause: /MB are free .* in reserve/, next: /free space/ })
  expect(await alertsNow(cluster)).toEqual(['QuorateDiskFull'])
  const recordings = join(cluster.root, 'incident')
  await run(cluster, 'incident', 'save', '--dir', recordings)
  const { stdout: story } = await quorate(['incident', 'open', recordings, '--text'])
  expect(story).toContain(`${first} handed its leadership over, because its disk was full`)

  for (const [name, disk] of disks) if (name !== first) disk.fill(80e6)
  await statusNames(cluster, { what: /NOSPACE/, cause: /disk of n\d is full/, next: /free space/ })
  const terms = async () => (await cluster.status()).map(({ term }) => term)
  const before = await terms()
  // A full leader looks for a successor every ten seconds.
  await sleep(25_000)
  expect(await terms()).toEqual(before)
  await expectRefusalsCounted(cluster, 'database space exceeded')
  expect(await alertsNow(cluster)).toEqual(['QuorateDiskFull', 'QuorateStoreFull'])
  expect(sumOf(await scrape(cluster), 'quorate_disk_free_bytes')).toBeLessThanOrEqual(3 * 96e6)

  for (const disk of disks.values()) disk.free()
  await recovers(cluster)
  await etcdOf(cluster).put('key', 'value')
})

it('an upgrade of PBFT that is not finished, and then fills the store', async () => {
  const flags = ['--quota-backend-bytes', '1000000']
  const cluster = await prepared({ protocol: 'pbft', parties: true, flags })
  // As 0.5.0 wrote it.
  const file = JSON.parse(readFileSync(cluster.clusterFile, 'utf8'))
  const old = { ...file, features: undefined, root: undefined }
  writeFileSync(cluster.clusterFile, JSON.stringify(old))
  for (const node of cluster.nodes) node.start()
  await ready(cluster)
  await statusNames(cluster, {
    what: /earlier release/,
    cause: /no client key/,
    next: /upgrade finish/,
  })
  expect(await alertsNow(cluster, { holdMinutes: 90 })).toContain('QuorateUpgradeUnfinished')
  for (const key of 'abc') await cluster.client.put(key, new Uint8Array(500_000))
  const warns = { code: 0, stderr: expect.stringContaining('an upgrade is unfinished') }
  await expect.poll(() => run(cluster, 'upgrade', 'status'), POLL).toMatchObject(warns)
  expect(await run(cluster, 'upgrade', 'finish', ...cluster.flagsOf('root'))).toMatchObject({
    code: 0,
  })
  const full = { what: /NOSPACE/, cause: /of the quota/, next: /delete keys/ }
  expect((await statusNames(cluster, full)).stdout).not.toContain('upgrade finish')
})

it('a store that fills', async () => {
  const cluster = await started({ flags: ['--quota-backend-bytes', '10000000'] })
  const client = etcdOf(cluster)
  const put = () => client.put('key', new Uint8Array(500_000))
  for (let i = 0; i < 17; i++) await put()
  const sign = { cause: /of the quota of 10 MB/, next: /quorate compaction/ }
  await statusNames(cluster, { what: /almost full/, ...sign })
  expect(await alertsNow(cluster)).toEqual(['QuorateStoreAlmostFull'])
  expect(await run(cluster, 'status', '--check', 'critical')).toMatchObject({ code: 0 })
  expect(await run(cluster, 'status', '--check')).toMatchObject({ code: 1 })

  await expect(Promise.all([put(), put()]).then(put).then(put)).rejects.toThrow('space exceeded')
  expect(await statusNames(cluster, { what: /NOSPACE/, ...sign })).toMatchObject({ code: 0 })
  expect(await run(cluster, 'status', '--check', 'critical')).toMatchObject({ code: 1 })
  await expectRefusalsCounted(cluster, 'database space exceeded')
  expect(await alertsNow(cluster)).toEqual(['QuorateStoreFull'])

  await client.compact((await client.delete('key')).header!.revision)
  await statusNames(cluster, { what: /NOSPACE/, cause: /has some again/, next: /wait/ })
  await recovers(cluster)
})

it('CORRUPT, since a member has skipped a command', async () => {
  const cluster = await prepared({ flags: ['--corrupt-check-time', '1s'] })
  const fault = join(cluster.root, 'skip.mjs')
  writeFileSync(
    fault,
    `import { KvMachine } from '${DIST}/machine/kv/kv-machine.js'
    const { applyInSteps } = KvMachine.prototype
    KvMachine.prototype.applyInSteps = function (command, ...rest) {
      const isSkipped = Buffer.from(command).includes('skipped')
      return isSkipped ? new Uint8Array(1) : applyInSteps.call(this, command, ...rest)
    }`,
  )
  const faulty = { program: `${DIST}/cli/main.js`, execArgv: ['--import', fault] }
  for (const node of cluster.nodes) node.start(node.name === 'n3' ? faulty : {})
  await ready(cluster)
  await run(cluster, 'put', 'skipped', 'value', '--endpoints', cluster.endpoint('n1'))
  await statusNames(cluster, {
    what: /CORRUPT alarm is active, so every write is rejected/,
    cause: /the state of n3 differs/,
    next: /replace n3.*quorate alarm disarm/,
  })
  await expectRefusalsCounted(cluster, 'corrupt cluster')
  expect(await alertsNow(cluster)).toEqual(['QuorateCorrupt'])
  const alarms = [...(await scrape(cluster))].filter(([name]) => name.includes('type="CORRUPT"'))
  expect(alarms.map(([, value]) => value)).toEqual([1, 1, 1])
})

it('a damaged file that a full disk keeps from being replaced', async () => {
  const disk = smallDisk(300)
  const cluster = await started({ nodes: 1, dataDirs: { n1: `${disk.path}/data` } })
  const client = etcdOf(cluster)
  for (let i = 0; i < 30; i++) await client.put(`key/${i}`, `<value ${i}>`.padEnd(1e6, '.'))
  await client.defragment(cluster.endpoint('n1'))
  await cluster.node('n1').restart()
  disk.fill(1e6)
  const snap = join(cluster.node('n1').dataDir, 'snap')
  for (const name of readdirSync(snap).filter((one) => one.endsWith('.pages'))) {
    const bytes = readFileSync(join(snap, name))
    for (let at = 500_000; at < bytes.length; at += 1e6) bytes[at]! ^= 1
    writeFileSync(join(snap, name), bytes, { flag: 'r+' })
  }
  await statusNames(cluster, { what: /damaged file/, cause: /no space/, next: /save a backup/ })
  expect(await alertsNow(cluster)).toContain('QuorateFileNotRepaired')
  disk.free()
  await recovers(cluster)
})
