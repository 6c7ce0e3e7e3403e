/** One cluster goes through the guide, so each test continues the one before. n4 is Byzantine. */
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, statSync } from 'node:fs'
import { afterAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import { reservePorts } from '../../src/cli/local/ports.js'
import { lastLines } from '../../src/cli/local/process.js'
import { Client, EtcdClient, readPbftTrust } from '../../src/client/index.js'
import { openTables, queue } from '../../src/tables/index.js'
import { expectNoData } from '../support/without-key.js'
import { Guide, MACHINES, QUOTA_BYTES, REPLICAS } from './guide.js'

const CORRECT = ['n1', 'n2', 'n3']
/** Even as primary, n4 gives no reason for a view change with these. */
const LIES = 'wrong-replies wrong-backups wrong-parts garbage-checkpoints'
const ALL_LIES = `${LIES} equivocate lying-view-change`
const POLL = { timeout: 120_000, interval: 250 }

const guide = new Guide(await reservePorts())
afterAll(() => guide.close())
beforeEach(({ onTestFailed }) =>
  onTestFailed(() => {
    const logs = [...REPLICAS.map((name) => `${name}/replica`), 'app/gateway', 'app/visits']
    for (const log of logs.map((name) => `${name}.log`))
      if (existsSync(guide.path(log))) console.log(`${log}\n${lastLines(guide.read(log), 12)}`)
  }),
)

const admin = (command: string) => guide.on('admin', `quorate ${command}`)
const misbehave = (kinds: string) => admin(`fault byzantine n4 ${kinds}`)
const countIn = (log: string, text: string) => guide.read(log).split(text).length - 1
const visits = () => (guide.read('app/visits.log').match(/(?<=^visit )\d+$/gm) ?? []).map(Number)

/** Waits for further visits. None since the visit at `from` may be lost. */
async function writesGoOn(from = 0): Promise<void> {
  const before = visits().length
  await expect.poll(() => visits().length, POLL).toBeGreaterThan(before + 5)
  const all = visits().slice(from)
  expect(all).toEqual([...new Set(all)].sort((a, b) => a - b))
}

async function rootClient(): Promise<Client> {
  const files = {
    clusterFile: guide.path('admin/cluster.json'),
    keyFile: guide.path('admin/root.key'),
  }
  const client = new Client({
    endpoints: REPLICAS.map((name) => guide.address(name)),
    tls: { caFile: guide.path('admin/trusted.crt') },
    pbft: await readPbftTrust(files),
  })
  onTestFinished(() => client.close())
  return client
}

async function strangersReadNothing(): Promise<void> {
  const ca = guide.read('admin/trusted.crt')
  for (const name of CORRECT) {
    await expectNoData({ url: `https://${guide.address(name)}`, ca }, '/tables/')
    const peerPort = `curl -sS --cacert trusted.crt https://${guide.address(name, 2380)} || echo refused`
    expect(await guide.on('app', peerPort)).toContain('refused')
  }
}

it('the parties make their keys, and form a cluster without a problem', async () => {
  expect(await guide.follow('Keys')).toContain('fingerprint')
  await guide.follow('The first start')
  expect(await admin('status --check warning')).not.toContain('WARNING')
})

it('tables write through a gateway while a replica misbehaves', async () => {
  await misbehave(ALL_LIES)
  await guide.follow('An application behind a gateway')
  await expect.poll(() => existsSync(guide.path('app/visits.log'))).toBe(true)
  await writesGoOn()
  expect(await misbehave('')).toMatch(/wrong-replies\D+[1-9]/)
})

it('the store fills and drains by itself, twice', async () => {
  const root = await rootClient()
  const bytes = async () => (await root.status(guide.address('n1'))).storeBytes
  for (let round = 0; round < 2; round++) {
    const db = openTables({ endpoints: [guide.address('app')] }, { backlog: queue<string>() })
    onTestFinished(() => db.close())
    const waiting = new Set<string>()
    const fill = async () => {
      while (waiting.size < (3 * QUOTA_BYTES) / 50_000) {
        const data = randomBytes(25_000).toString('hex')
        waiting.add(await db.write(({ backlog }) => backlog.add(data)))
      }
    }
    await expect(fill()).rejects.toMatchObject({ kind: 'Refused' })
    expect(await admin('alarm list')).toContain('NOSPACE')
    expect(await bytes()).toBeGreaterThan(QUOTA_BYTES / 2)
    expect(await bytes()).toBeLessThan(2 * QUOTA_BYTES)
    db.work('backlog', (_, { id }) => void waiting.delete(id), { concurrency: 4 })
    await expect.poll(() => waiting.size, POLL).toBe(0)
    await writesGoOn()
    expect(await admin('alarm list')).not.toContain('NOSPACE')
    expect(await bytes()).toBeLessThan(QUOTA_BYTES)
    await db.close()
  }
})

it('a caller without a key reads nothing', strangersReadNothing)

it('a key loses its rights while its program runs, without a view change', async () => {
  await misbehave(LIES)
  await writesGoOn()
  const root = await rootClient()
  const view = async () => (await root.status(guide.address('n1'))).term
  const logged = (text: string) =>
    REPLICAS.map((name) => countIn(`${name}/replica.log`, text)).join()
  const before = {
    tenures: logged('tenure-over'),
    timeouts: logged('timed-out'),
    view: await view(),
  }

  await guide.follow('A stolen client key')
  const rows = async () => (await root.range('/tables/visits/', { prefix: true })).kvs
  const last = await rows()
  expect(last).toHaveLength(1)
  const thief = new EtcdClient({ endpoints: [guide.address('app')] })
  onTestFinished(() => thief.close())
  while (countIn('app/visits.log', 'permission denied') < 25) {
    await expect(thief.put('/tables/stolen', 'value')).rejects.toThrow(/permission denied/)
    await expect(thief.get(last[0]!.key)).rejects.toThrow(/permission denied/)
    await root.put('other', 'value')
  }
  expect(await rows()).toEqual(last)
  expect(logged('timed-out')).toEqual(before.timeouts)
  // A tenure may end at any time, whatever the clients do.
  if ((await view()) !== before.view) expect(logged('tenure-over')).not.toBe(before.tenures)
})

it('the same program goes on with a new key', async () => {
  await guide.follow(
    'A new client key',
    (block) => block.includes('then n4') && misbehave(ALL_LIES),
  )
  await writesGoOn()
})

it('a lost replica gets a new key and the state of the others', async () => {
  await guide.follow('A lost replica', () => writesGoOn())
  // Without n1, each write needs the vote of the new n4.
  await guide.on('n1', 'stop')
  await writesGoOn()
  await guide.on('n1', 'start')
})

it('a confirmed backup is restored with its data and users', async () => {
  await misbehave(ALL_LIES)
  const users = await admin('user list')
  const least = visits().at(-1)!
  expect(await guide.follow('A backup')).toMatch(/n4 .*false backup/)
  await writesGoOn()
  let before: number[] = []
  await guide.follow('A restore', async (block) => {
    if (!block.includes('snapshot restore')) return
    before = visits()
    await misbehave(ALL_LIES)
  })
  await writesGoOn(before.length)
  expect(visits()[before.length]).toBeGreaterThan(least)
  expect(visits()[before.length]).toBeLessThan(before.at(-1)!)
  expect(await admin('user list')).toBe(users)
  await strangersReadNothing()
})

it('the root of the file loses its rights to a successor', async () => {
  await admin('user grant-role $(cat app2.pub) root')
  const flags = '--cluster-file cluster.json --signing-key app.key --cacert trusted.crt'
  await guide.on('app', `quorate user delete ${guide.read('admin/root.pub').trim()} ${flags}`)
  await Promise.all(REPLICAS.map((name) => guide.on(name, 'stop; start')))
  await expect((await rootClient()).get('other')).rejects.toThrow(/permission denied/)
})

it('the whole guide has run, and no private key has left its folder', () => {
  expect(guide.sections).toEqual([])
  const keys = [...MACHINES, 'shared']
    .flatMap((folder) =>
      readdirSync(guide.path(folder), { recursive: true }).map((name) => `${folder}/${name}`),
    )
    .filter((file) => statSync(guide.path(file), { throwIfNoEntry: false })?.isFile())
    .filter((file) => guide.read(file).includes('PRIVATE KEY'))
  const ofReplicas = REPLICAS.flatMap((name) => [`${name}/replica.key`, `${name}/tls.key`])
  expect(keys.sort()).toEqual(['admin/root.key', 'app/app.key', ...ofReplicas])
  expect(new Set(keys.map((file) => guide.read(file))).size).toBe(keys.length)
})
