/** The steps of docs/moving-from-etcd.md, there and back, with etcd's own programs. */
import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { present } from '../../../src/base/assert.js'
import { type LocalNode, QUORATE } from '../../../src/cli/local/node.js'
import { startProgram } from './support/etcdctl.js'
import { BIN_ETCD, ctl, READY, run, stoppedCluster, takeOver } from './support/programs.js'

const ROOT = '--user=root:secret'

async function write(node: LocalNode): Promise<void> {
  const lease = async () => (await ctl(node, 'lease', 'grant', '600')).split(' ')[1] ?? ''
  const [kept, revoked] = [await lease(), await lease()]
  const steps = [
    ...['put a 1', 'put a 2', 'put b 1', 'compaction 3', 'del b'],
    ...[
      `put leased x --lease ${kept}`,
      `put ended x --lease ${revoked}`,
      `lease revoke ${revoked}`,
    ],
    ...['user add root:secret', 'user grant-role root root', 'user add alice:wonder', 'role add r'],
    ...['role grant-permission r readwrite a', 'user grant-role alice r', 'auth enable'],
    'put a 3 --user=alice:wonder',
  ]
  for (const step of steps) await ctl(node, ...step.split(' '))
  // etcd's log has this request too.
  const denied = ['--endpoints', node.clientUrl, 'put', 'denied', 'x', '--user=alice:wonder']
  expect((await startProgram('etcdctl', denied).ended).stderr).toMatch(/permission denied/)
}

/** What clients can read. */
async function factsOf(node: LocalNode) {
  const json = async (...args: string[]) => JSON.parse(await ctl(node, ROOT, '-wjson', ...args))
  const { header, kvs } = await json('get', '', '--prefix')
  const tooOld = ['--endpoints', node.clientUrl, ROOT, 'get', 'a', '--rev=2']
  return {
    ...{ revision: header.revision, kvs },
    before: (await json('get', '', '--prefix', '--rev=4')).kvs,
    compacted: /compacted/.test((await startProgram('etcdctl', tooOld).ended).stderr),
    leases: await ctl(node, ROOT, 'lease', 'list'),
    alice: await ctl(node, ROOT, 'user', 'get', 'alice', '--detail'),
    read: await ctl(node, '--user=alice:wonder', 'get', 'a'),
  }
}

it('one directory is taken over, the others join, and etcd takes the data back', async () => {
  const cluster = await stoppedCluster()
  const { nodes } = cluster
  const [first, second, third] = [present(nodes[0]), present(nodes[1]), present(nodes[2])]
  const start = (program: string, more: (node: LocalNode) => string[] = () => []) =>
    nodes.map((node) => node.start({ program, flags: ['--bcrypt-cost=4', ...more(node)] }))
  const etcd = start('etcd')
  await write(second)
  const facts = await factsOf(second)
  expect((await takeOver(second.dataDir)).stderr).toMatch(/etcd is running/)
  await Promise.all(etcd.map((member) => member.stop('SIGKILL')))

  const early = first.start()
  expect(await early.ended).toBe(7)
  expect(early.log).toContain(`quorate snapshot take-over ${first.dataDir}`)

  const said = await run(QUORATE, ['snapshot', 'take-over', second.dataDir])
  expect(said).toContain(`Revision ${facts.revision}, keys: 2, leases: 1, users: 2`)
  expect(said).toContain(
    `Start n3 with --initial-advertise-peer-urls ${third.peerUrl} --initial-cluster-state existing`,
  )
  expect((await takeOver(second.dataDir)).stderr).toMatch(/has Quorate's data already/)
  const ours = start(BIN_ETCD, (one) =>
    one === second ? [] : ['--initial-cluster-state=existing'],
  )
  await Promise.all(ours.map((member) => member.logs(READY)))
  expect(await factsOf(third)).toEqual(facts)

  // Both have become voters: they go on without the member that had the data.
  const roles = () =>
    run(QUORATE, ['status', ROOT, '--endpoints', nodes.map((one) => one.clientUrl).join()])
  await expect.poll(async () => (await roles()).match(/ (leader|follower) +\d/g)?.length).toBe(3)
  await ours[1]?.stop('SIGTERM')
  await ctl(first, ROOT, 'put', 'a', 'from Quorate')
  const later = await factsOf(first)

  const file = join(cluster.root, 'backup.db')
  await ctl(first, ROOT, 'snapshot', 'save', file)
  await Promise.all(ours.map((member) => member.stop('SIGTERM')))
  for (const { name, dataDir, peerUrl, initialCluster } of nodes) {
    renameSync(dataDir, `${dataDir}.old`)
    await run('etcdctl', [
      ...['snapshot', 'restore', file, '--name', name, '--data-dir', dataDir],
      ...['--initial-cluster', initialCluster, '--initial-advertise-peer-urls', peerUrl],
    ])
  }
  start('etcd')
  expect(await factsOf(third)).toEqual(later)
})

it('writes that only the log of a crashed etcd has are taken over', async () => {
  const cluster = await stoppedCluster({ nodes: 1 })
  const node = cluster.node('n1')
  const [db, old] = [join(node.dataDir, 'member/snap/db'), join(cluster.root, 'old.db')]
  const asEtcd = { program: 'etcd', flags: ['--bcrypt-cost=4'] }
  const before = node.start(asEtcd)
  await ctl(node, 'get', 'a')
  await before.stop('SIGTERM')
  copyFileSync(db, old)
  const etcd = node.start(asEtcd)
  await write(node)
  const facts = await factsOf(node)
  await etcd.stop('SIGKILL')
  // As if etcd had not got to write its db file.
  copyFileSync(old, db)

  const dataDir = join(cluster.root, 'new')
  await run(QUORATE, ['snapshot', 'take-over', db, '--data-dir', dataDir])
  const ours = node.start({ flags: ['--data-dir', dataDir] })
  expect(await factsOf(node)).toEqual(facts)
  await ours.stop('SIGTERM')

  const walDir = join(node.dataDir, 'member/wal')
  const wal = join(walDir, readdirSync(walDir).find((name) => name.endsWith('.wal')) ?? '')
  const bytes = readFileSync(wal)
  writeFileSync(wal, bytes.fill('x', bytes.indexOf('leased'), bytes.indexOf('leased') + 1))
  const { code, stderr } = await takeOver(node.dataDir, '--dry-run')
  expect([code, stderr]).toEqual([7, expect.stringMatching(/log is damaged .* another member/)])
})

it('a member is not taken over while a CORRUPT alarm may concern it', async () => {
  const node = (await stoppedCluster({ nodes: 1 })).node('n1')
  const dryRunAfter = async (change: () => Promise<unknown>) => {
    const etcd = node.start({ program: 'etcd' })
    await ctl(node, 'get', 'a')
    await change()
    await etcd.stop('SIGTERM')
    return (await takeOver(node.dataDir, '--dry-run')).stderr
  }
  const post = async (path: string, body: object) => {
    const request = { method: 'POST', body: JSON.stringify(body) }
    return (await fetch(`${node.clientUrl}/v3/maintenance/${path}`, request)).json()
  }
  const raise = async (memberID: string) => {
    await ctl(node, 'alarm', 'disarm')
    await post('alarm', { action: 'ACTIVATE', alarm: 'CORRUPT', memberID })
  }
  const raiseOwn = async () => raise((await post('status', {})).header.member_id)
  expect(await dryRunAfter(raiseOwn)).toMatch(/CORRUPT alarm may concern/)
  expect(await dryRunAfter(() => raise('7'))).toMatch(/CORRUPT of member 7 is not taken over\n$/)
  expect(await dryRunAfter(() => raise('0'))).toMatch(/CORRUPT alarm may concern/)
  expect(await dryRunAfter(() => ctl(node, 'alarm', 'disarm'))).toBe('')
})

it('other files stay, on the way there and back, and the dry run refuses what the real one does', async () => {
  const node = (await stoppedCluster({ nodes: 1 })).node('n1')
  const path = (name: string) => join(node.dataDir, name)
  const list = () => readdirSync(node.dataDir).sort()
  node.start({ program: 'etcd', flags: ['--wal-dir', path('wal')] })
  await ctl(node, 'put', 'a', 'etcd')
  await node.stop('SIGTERM')
  writeFileSync(path('config'), '')
  const expectRefusal = async (text: string, ...flags: string[]) => {
    const before = list()
    const dry = await takeOver(node.dataDir, ...flags, '--dry-run')
    expect(dry.stderr).toContain(text)
    expect(dry.code).not.toBe(0)
    expect(await takeOver(node.dataDir, ...flags)).toEqual(dry)
    expect(list()).toEqual(before)
  }
  await expectRefusal(`${path('wal')} has etcd's log`, '--wal-dir', path('wal'))
  // As if it had tried to join.
  writeFileSync(path('joining'), '')
  await takeOver(node.dataDir, '--undo')
  renameSync(path('wal'), path('log'))
  const log = ['--wal-dir', path('log')]
  await expectRefusal('--name: expected one of n1', ...log, '--name', 'other')
  await expectRefusal('is not writable', ...log, '--data-dir', path('config/new'))
  mkdirSync(path('restoring/by-hand'), { recursive: true })
  await expectRefusal(path('restoring'), ...log)
  rmSync(path('restoring'), { recursive: true })

  expect((await takeOver(node.dataDir, ...log)).code).toBe(0)
  await expectRefusal("has Quorate's data already", ...log)
  node.start({ flags: log })
  await ctl(node, 'put', 'a', 'Quorate')
  expect((await takeOver(node.dataDir, '--undo')).stderr).toMatch(/is in use/)
  await node.stop('SIGKILL')
  await takeOver(node.dataDir, '--undo')
  expect(list().filter((name) => !name.startsWith('quorate-undone-'))).toEqual([
    'config',
    'log',
    'member',
  ])
  node.start({ program: 'etcd', flags: log })
  expect(await ctl(node, 'get', 'a')).toBe('a\netcd\n')
  await node.stop('SIGTERM')
  expect((await takeOver(node.dataDir, ...log)).code).toBe(0)
})

it("a learner is not taken over, and joins once etcd's log is out of the way", async () => {
  const cluster = await stoppedCluster({ nodes: 1 })
  const [voter, learner] = [
    cluster.node('n1'),
    cluster.add('n2', ['--initial-cluster-state=existing']),
  ]
  const wal = join(learner.dataDir, 'wal')
  voter.start({ program: 'etcd' })
  await ctl(voter, 'member', 'add', 'n2', '--learner', '--peer-urls', learner.peerUrl)
  await learner.start({ program: 'etcd' }).logs('published')
  for (const node of cluster.nodes) await node.stop('SIGTERM')
  expect((await takeOver(learner.dataDir)).stderr).toMatch(/is a learner. Take over a voter/)
  expect((await takeOver(voter.dataDir)).stdout).toContain(
    `Member n2 at ${learner.peerUrl}: learner`,
  )

  await voter.start().logs(READY)
  renameSync(join(learner.dataDir, 'member/wal'), wal)
  expect(await learner.start().ended).toBe(7)
  expect(learner.process.log).toContain(`${wal} has etcd's log`)
  renameSync(wal, `${wal}.etcd`)
  await learner.start().logs(READY)
})
