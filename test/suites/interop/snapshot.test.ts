/** Snapshots between Quorate and etcd, in both directions: the same keys, revisions, history and leases. */
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import type { LocalNode } from '../../../src/cli/local/node.js'
import { EtcdClient } from '../../../src/client/etcd/client.js'
import { op } from '../../../src/client/etcd/txn.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { MAIN } from '../../process/support/cluster.js'
import { backupOf } from '../../unit/backup/helpers.js'
import { command, speak } from '../../unit/machine/helpers.js'
import { startProgram } from './support/etcdctl.js'
import { stoppedCluster } from './support/programs.js'

const KEYS = Number(process.env.SNAPSHOT_KEYS ?? 5_000)
const BATCH = 100
const LEASE = '7000000000000000001'

let dir: string

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-snapshot-'))
})

afterAll(async () => {
  await rm(dir, { recursive: true, force: true })
})

interface Member {
  readonly endpoint: string
  readonly client: EtcdClient
  stop(): Promise<void>
}

function launch(node: LocalNode): Member {
  const { endpoint } = node
  const client = new EtcdClient({ endpoints: [endpoint], requestTimeoutMs: 30_000 })
  onTestFinished(() => client.close())
  node.start()
  const stop = async () => {
    client.close()
    await node.stop('SIGTERM')
  }
  return { endpoint, client, stop }
}

/** A cluster with one member, whose data is this folder of `dir`. */
async function start(program: 'etcd' | 'quorate', folder: string): Promise<Member> {
  const cluster = await stoppedCluster({
    nodes: 1,
    program: program === 'etcd' ? program : MAIN,
    dataDirs: { n1: join(dir, folder) },
  })
  const member = launch(cluster.node('n1'))
  await member.client.get('up')
  return member
}

async function run(program: string, ...args: string[]): Promise<string> {
  const isOurs = program === 'quorate'
  const { ended } = startProgram(isOurs ? process.execPath : program, [
    ...(isOurs ? [MAIN] : []),
    ...args,
  ])
  const { code, stdout, stderr } = await ended
  expect(code, stderr).toBe(0)
  return stdout
}

/** Keys with a history, some of it compacted, some deleted, and one with a lease. */
async function fill({ client }: Member): Promise<void> {
  for (let at = 0; at < KEYS; at += BATCH) {
    const keys = Array.from({ length: Math.min(BATCH, KEYS - at) }, (_, i) => at + i)
    const puts = keys.map((i) => op.put(`key/${i}`, `value ${i}`))
    await client
      .txn()
      .success(...puts)
      .commit()
  }
  await client.grant(600, LEASE)
  await client.put('leased', 'x', { lease: LEASE })
  for (let i = 0; i < 40; i++) await client.put(`key/${i % 7}`, `again ${i}`)
  await client.delete('key/1')
  await client.delete('key/10', { prefix: true })
  const { header } = await client.put('large', 'x'.repeat(1_000_000))
  await client.compact((header?.revision ?? 0) - 15, { physical: true })
  await client.put('key/1', 'back')
}

/** Everything that a client can read, now and at earlier revisions. */
async function factsOf({ client }: Member) {
  const { header } = await client.range('', { prefix: true, limit: 1 })
  const newest = header?.revision ?? 0
  const past = []
  for (let revision = newest - 16; revision <= newest; revision += 4) {
    const { kvs } = await client.range('', { prefix: true, revision })
    past.push(kvs.map(({ key, value, ...rest }) => [String(key), String(value), rest]))
  }
  const compacted = await client.range('', { prefix: true, revision: newest - 17 }).then(
    () => 'it can be read',
    (error: Error) => error.message,
  )
  const { grantedTTL, keys } = await client.timeToLive(LEASE, true)
  return { newest, past, compacted, lease: { grantedTTL, keys: keys.map(String) } }
}

it('etcd starts from a snapshot of Quorate', async () => {
  const ours = await start('quorate', 'ours')
  await fill(ours)
  const facts = await factsOf(ours)
  const file = join(dir, 'ours.db')
  await run('etcdctl', `--endpoints=${ours.endpoint}`, 'snapshot', 'save', file)
  await ours.stop()
  const told = JSON.parse(await run('etcdctl', 'snapshot', 'status', file, '-w', 'json'))
  const own = JSON.parse(await run('quorate', 'snapshot', 'status', file, '-w', 'json'))
  expect(own).toEqual({ ...told, version: '3.6.0' })
  await run('etcdctl', 'snapshot', 'restore', file, '--data-dir', join(dir, 'restored-etcd'))
  const etcd = await start('etcd', 'restored-etcd')
  expect(await factsOf(etcd)).toEqual(facts)
  await etcd.stop()
})

it('Quorate starts from a snapshot of etcd, and from its db file', async () => {
  const etcd = await start('etcd', 'etcd')
  await fill(etcd)
  const facts = await factsOf(etcd)
  const file = join(dir, 'etcd.db')
  await run('quorate', 'snapshot', 'save', file, `--endpoints=${etcd.endpoint}`)
  await etcd.stop()
  const bare = join(dir, 'bare.db')
  await cp(join(dir, 'etcd', 'member', 'snap', 'db'), bare)
  const restore = (from: string, to: string, ...flags: string[]) =>
    run(
      'quorate',
      'snapshot',
      'restore',
      from,
      '--name',
      'n1',
      '--data-dir',
      join(dir, to),
      '--bump-revision=0',
      ...flags,
    )
  await restore(file, 'restored')
  await restore(bare, 'restored-bare', '--skip-hash-check')
  for (const folder of ['restored', 'restored-bare']) {
    const ours = await start('quorate', folder)
    expect(await factsOf(ours)).toEqual(facts)
    await ours.stop()
  }
})

it.each(['raft', 'pbft'] as const)(
  'all members over %s restore the same state from one file',
  async (protocol) => {
    const machine = new KvMachine()
    const { put, apply } = speak(machine)
    apply(command.grant(LEASE, 600))
    for (let i = 0; i < 100; i++) put({ key: `k${i % 30}`, value: `${i}`, lease: LEASE })
    const file = join(dir, `${protocol}.db`)
    await writeFile(file, backupOf(machine))
    const { root, nodes } = await stoppedCluster({ protocol, program: MAIN })
    const signing = protocol === 'pbft' ? ['--cluster-file', join(root, 'cluster.json')] : []
    const beganUs = Date.now() * 1_000
    const members = await Promise.all(
      nodes.map(async (node) => {
        const { name, dataDir, initialCluster } = node
        const flags = ['--protocol', protocol, ...signing]
        const where = ['--name', name, '--data-dir', dataDir, '--initial-cluster', initialCluster]
        await run('quorate', 'snapshot', 'restore', file, '--skip-hash-check', ...where, ...flags)
        return launch(node)
      }),
    )
    const answers = await Promise.all(
      members.map(async ({ client }) => {
        const { kvs, header } = await client.range('k', { prefix: true })
        const { grantedTTL, keys: held } = await client.timeToLive(LEASE, true)
        return [kvs, header?.revision, grantedTTL, held.length]
      }),
    )
    for (const answer of answers) expect(answer).toEqual(answers[0])
    expect(answers[0]?.[1]).toBeGreaterThanOrEqual(beganUs)
    expect(answers[0]?.slice(2)).toEqual([600, 30])
    await members[1]?.client.put('k1', 'new')
    expect(String((await members[2]?.client.get('k1'))?.value)).toBe('new')
    await Promise.all(members.map((member) => member.stop()))
  },
)
