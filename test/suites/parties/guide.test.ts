/**
 * One cluster goes through the tutorial, and then through the recoveries of other pages, so each test
 * continues the one before. n4 is Byzantine. Injecting that needs the role `root`, which the parties
 * grant to the key `tester`. No step of the tutorial uses that key.
 */
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { afterAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import { reservePorts } from '../../../src/cli/local/ports.js'
import { lastLines } from '../../../src/cli/local/process.js'
import { Client, EtcdClient, readPbftTrust } from '../../../src/client/index.js'
import { openTables, queue } from '../../../src/tables/index.js'
import { expectNoData } from '../../support/without-key.js'
import { Guide, MACHINES, QUOTA_BYTES, REPLICAS } from './guide.js'

const CORRECT = ['n1', 'n2', 'n3']
/** These cause no view change, and leave no evidence that would fail `status --check`. */
const QUIET_FAULTS = 'wrong-replies wrong-backups wrong-parts'
/** Even as primary, n4 gives no reason for a view change with these. */
const LIES = `${QUIET_FAULTS} garbage-checkpoints`
const ALL_LIES = `${LIES} equivocate lying-view-change`
const POLL = { timeout: 120_000, interval: 250 }

const guide = new Guide(await reservePorts())
afterAll(() => guide.close())
beforeEach(({ onTestFailed }) =>
  onTestFailed(() => {
    for (const name of MACHINES) console.log(`${name}\n${lastLines(guide.outputOf(name), 20)}`)
    const logs = [...REPLICAS.map((name) => `${name}/replica`), 'app/gateway', 'app/visits']
    for (const log of logs.map((name) => `${name}.log`))
      if (existsSync(guide.path(log))) console.log(`${log}\n${lastLines(guide.read(log), 12)}`)
  }),
)

const tester = (command: string) => guide.on('app', `quorate ${command} --signing-key tester.key`)
const ops = (command: string) => guide.on('n1', `quorate ${command} --signing-key ops1.key`)
const misbehave = (kinds: string) => tester(`fault byzantine n4 ${kinds}`)
const onAll = (machines: readonly string[], commands: string) =>
  Promise.all(machines.map((name) => guide.on(name, commands)))
const status = () => guide.on('app', 'quorate status')
const countIn = (log: string, text: string) => guide.read(log).split(text).length - 1
const visits = () => (guide.read('app/visits.log').match(/(?<=^visit )\d+$/gm) ?? []).map(Number)

/** The number of visits before the last restore. */
let restoredAt = 0

/** Waits for further visits. None since the last restore may be lost. */
async function writesGoOn(): Promise<void> {
  const before = visits().length
  await expect.poll(() => visits().length, POLL).toBeGreaterThan(before + 5)
  const all = visits().slice(restoredAt)
  expect(all).toEqual([...new Set(all)].sort((a, b) => a - b))
}

async function signedChange(commands: string): Promise<void> {
  await guide.on(
    'app',
    `rm $SHARED/change.json; quorate member propose $SHARED/change.json ${commands}`,
  )
  await guide.sign()
  await guide.on('app', 'quorate member submit $SHARED/change.json')
}

/** For the steps of a restore. */
function noteRestore(block: string): void {
  if (block.includes('snapshot restore')) restoredAt = visits().length
}

async function rootClient(): Promise<Client> {
  const files = {
    clusterFile: guide.path('app/cluster.json'),
    keyFile: guide.path('app/tester.key'),
  }
  const client = new Client({
    endpoints: REPLICAS.map((name) => guide.address(name)),
    tls: { caFile: guide.path('app/trusted.crt') },
    pbft: await readPbftTrust(files),
  })
  onTestFinished(() => client.close())
  return client
}

async function strangersReadNothing(): Promise<void> {
  const ca = guide.read('app/trusted.crt')
  for (const name of CORRECT) {
    await expectNoData({ url: `https://${guide.address(name)}`, ca }, '/tables/')
    const peerPort = `curl -sS --cacert trusted.crt https://${guide.address(name, 2380)} || echo refused`
    expect(await guide.on('app', peerPort)).toContain('refused')
  }
}

it('the parties make their keys, and form a cluster without a problem', async () => {
  expect(await guide.follow('Keys')).toContain('fingerprint')
  await guide.follow('The first start')
  await guide.follow('Permissions')
  expect(await guide.on('app', 'quorate status --check')).not.toContain('WARNING')
  expect(await guide.on('app', 'quorate role add own || true')).toContain('permission denied')
})

it('tables write through a gateway while a replica misbehaves', async () => {
  await guide.on('app', 'quorate keygen tester.key > $SHARED/tester.pub')
  await onAll(MACHINES, 'quorate cluster-file add cluster.json --clients $SHARED/tester.pub')
  await signedChange("'user add tester' 'user grant-role tester root'")
  await misbehave(QUIET_FAULTS)
  await guide.follow('Gateway')
  await expect.poll(() => existsSync(guide.path('app/visits.log'))).toBe(true)
  await writesGoOn()
  expect(await misbehave('')).toMatch(/wrong-replies\D+[1-9]/)
})

it('a rolling restart waits until a wrong clock is corrected', async () => {
  const pids = () => onAll(REPLICAS, 'echo $REPLICA')
  const before = await pids()
  guide.setClock('n4', 3_000)
  await expect.poll(status, POLL).toContain('the clock of n4 is wrong')
  const restart = guide.follow('A rolling restart')
  await expect.poll(() => guide.outputOf('n1'), POLL).toContain('the clock of n4 is wrong')
  await writesGoOn()
  // Signal 0 only checks that the process exists.
  for (const pid of before) process.kill(Number(pid), 0)
  guide.setClock('n4', 0)
  await restart
  expect(new Set([...before, ...(await pids())]).size).toBe(8)
  await writesGoOn()
})

it('a new client needs no restart', async () => {
  await misbehave(QUIET_FAULTS)
  const pids = await onAll(REPLICAS, 'echo $REPLICA')
  await guide.follow('A new client key')
  expect(await ops('user list')).toContain(guide.read('shared/ops1.pub').trim())
  expect(await onAll(REPLICAS, 'echo $REPLICA')).toEqual(pids)
})

it('the store fills and drains automatically, twice', async () => {
  await misbehave(ALL_LIES)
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
    expect(await tester('alarm list')).toContain('NOSPACE')
    expect(await bytes()).toBeGreaterThan(QUOTA_BYTES / 2)
    expect(await bytes()).toBeLessThan(2 * QUOTA_BYTES)
    db.work('backlog', (_, { id }) => void waiting.delete(id), { concurrency: 4 })
    await expect.poll(() => waiting.size, POLL).toBe(0)
    await writesGoOn()
    expect(await tester('alarm list')).not.toContain('NOSPACE')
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

  await guide.follow('A stolen client key', async (block) => {
    if (!block.includes('member submit')) return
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
  await misbehave(ALL_LIES)
  await writesGoOn()
})

it('a lost replica gets a new key and the state of the others', async () => {
  await guide.follow('A lost replica', () => writesGoOn())
  // Without n1, each write needs the vote of the new n4.
  await guide.on('n1', 'stop')
  await writesGoOn()
  await guide.on('n1', 'start')
})

it('three parties depose a root key that is in use', async () => {
  await misbehave(ALL_LIES)
  const thief = await rootClient()
  await thief.put('other', 'value')
  await signedChange(
    "--replace-users 'alarm disarm' 'role add app' 'role grant-permission app readwrite /tables/ --prefix' " +
      "'user add app2' 'user grant-role app2 app' 'user add ops1' 'user grant-role ops1 quorate:backup'",
  )
  await expect(thief.get('other')).rejects.toThrow(/permission denied/)
  await writesGoOn()
})

it('a confirmed backup is restored with its data and users, and resets the time', async () => {
  for (const ms of [7_200_000, 0]) {
    for (const name of REPLICAS) guide.setClock(name, ms)
    await writesGoOn()
  }
  await expect.poll(status, POLL).toContain('#time-ahead')
  const users = await ops('user list')
  const least = visits().at(-1)!
  expect(await guide.follow('Backups')).toMatch(/n4 .*false backup/)
  await writesGoOn()
  await guide.follow('A restore', noteRestore)
  await writesGoOn()
  expect(visits()[restoredAt]).toBeGreaterThan(least)
  expect(visits()[restoredAt]).toBeLessThan(visits()[restoredAt - 1]!)
  expect(await ops('user list')).toBe(users)
  expect(await status()).not.toContain('#time-ahead')
  await strangersReadNothing()
})

it('two survivors save the same backup, although one of them lagged', async () => {
  await guide.on('n2', 'stop')
  await writesGoOn()
  const least = visits().at(-1)!
  await writesGoOn()
  await onAll(['n3', 'n4'], 'kill -KILL $REPLICA; wait $REPLICA || REPLICA=; rm -r data')
  await guide.on('n1', 'stop')
  const save =
    'quorate snapshot save - --data-dir data --consistency stale 2> /dev/null | sha256sum'
  expect(new Set(await onAll(['n1', 'n2'], save)).size).toBe(2)
  // No replica gets ready without a quorum, so `start` must not wait for that.
  await onAll(['n1', 'n2'], 'curl() { true; }; start; unset -f curl')
  const client = new Client({
    endpoints: [guide.address('n1')],
    tls: { caFile: guide.path('app/trusted.crt') },
  })
  onTestFinished(() => client.close())
  const applied = async (name: string) => (await client.status(guide.address(name))).appliedIndex
  await expect.poll(async () => (await applied('n2')) / (await applied('n1')), POLL).toBe(1)

  expect(await guide.follow('Two lost replicas')).toContain('unconfirmed')
  await guide.repeat('A restore', { after: noteRestore })
  await writesGoOn()
  expect(visits()[restoredAt]).toBeGreaterThan(least)
})

it('copies of all volumes from different times start together', async () => {
  const least = visits().at(-1)!
  for (const name of REPLICAS) await guide.on(name, 'stop; cp -a data copy; start')
  await guide.on('app', 'stop')
  restoredAt = visits().length
  await onAll(REPLICAS, 'stop; rm -r data; mv copy data; rm data/peers.json data/committed')
  for (const file of REPLICAS.map((name) => `${name}/data/node.json`))
    writeFileSync(
      guide.path(file),
      JSON.stringify({ ...JSON.parse(guide.read(file)), refused: undefined }),
    )
  await onAll(REPLICAS, 'start')
  await guide.on('app', 'start')
  await writesGoOn()
  expect(visits()[restoredAt]).toBeGreaterThan(least)
})

it('the archive is restored after all disks are lost', async () => {
  const users = await ops('user list')
  const least = visits().at(-1)!
  await writesGoOn()
  await onAll(REPLICAS, 'stop; QUORATE_ARCHIVE=$SHARED/archive start')
  await expect
    .poll(() => guide.on('app', 'find $SHARED/archive -name "*.db" || true'), POLL)
    .toMatch(/\.db$/m)
  await onAll(REPLICAS, 'stop; rm -r data')
  await guide.repeat('A restore', {
    adapt: (block) => block.replace('restore backup.db', 'restore $SHARED/archive'),
    after: noteRestore,
  })
  await writesGoOn()
  expect(visits()[restoredAt]).toBeGreaterThan(least)
  expect(await ops('user list')).toBe(users)
  await strangersReadNothing()
})

it('a replica gets a new certificate', async () => {
  await guide.on('n4', 'stop; rm tls.key')
  await guide.on('n4', guide.commandOf('Keys', 'openssl'))
  await onAll(MACHINES, guide.commandOf('Keys', 'cat'))
  await guide.on('n4', 'start')
  // Without n1, each write needs the vote of n4.
  await guide.on('n1', 'stop')
  await writesGoOn()
})

it('the whole guide has run, and no private key has left its folder', () => {
  expect(guide.remaining).toEqual([])
  const keys = [...MACHINES, 'shared']
    .flatMap((folder) =>
      readdirSync(guide.path(folder), { recursive: true }).map((name) => `${folder}/${name}`),
    )
    .filter((file) => statSync(guide.path(file), { throwIfNoEntry: false })?.isFile())
    .filter((file) => guide.read(file).includes('PRIVATE KEY'))
  const ofReplicas = REPLICAS.flatMap((name) => [`${name}/replica.key`, `${name}/tls.key`])
  expect(keys.sort()).toEqual(['app/app.key', 'app/tester.key', 'n1/ops1.key', ...ofReplicas])
  expect(new Set(keys.map((file) => guide.read(file))).size).toBe(keys.length)
})
