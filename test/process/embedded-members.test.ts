import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { toHex } from '../../src/base/bytes.js'
import { SILENT } from '../../src/base/log.js'
import { secretFileOf } from '../../src/cli/dev/keys.js'
import { Client } from '../../src/client/client.js'
import { parseClusterFile } from '../../src/crypto/cluster-file.js'
import { generateKey } from '../../src/crypto/key-file.js'
import type { EmbeddedNode } from '../../src/index.js'
import { DirectoryLock } from '../../src/node/directory/lock.js'
import { quorate } from './support/cluster.js'
import { embedded, POLL, read, write } from './support/embedded-nodes.js'

const states = (node: EmbeddedNode) => () =>
  node.members
    .list()
    .map(({ name, state }) => `${name} ${state}`)
    .sort()
    .join()
const removal = (node: EmbeddedNode) => new Promise<Error>((done) => node.on('removed', done))
const refusal = (text: string) => ({ outcome: 'Refused', message: expect.stringContaining(text) })

it('one node without a client port grows to three, replaces a lost disk and leaves', async () => {
  const { start, address, root } = await embedded(1)
  const n1 = await start('n1')
  await write(n1, 'a')
  const outdated = await n1.members.add('n2', address('n2'))
  const invitation = await n1.members.add('n2', address('n2'))
  await expect(start('n2', outdated)).rejects.toThrow('needs its join token, in joinToken')
  const n2 = await start('n2', invitation)
  await expect(n2.members.add('n1', address('n4'))).rejects.toMatchObject(
    refusal('already a member'),
  )
  await expect(n2.members.add('n4', address('n1'))).rejects.toMatchObject(refusal('already exists'))
  await expect(n2.members.remove('n9')).rejects.toMatchObject(refusal('n9 is not a member'))
  const lost = await start('n3', await n2.members.add('n3', address('n3'), { learner: true }))
  expect(await read(lost)).toBe('a')
  await expect.poll(states(n2), POLL).toBe('n1 voter,n2 voter,n3 learner')
  await n2.members.promote('n3')
  await lost.close()
  rmSync(join(root, 'n3'), { recursive: true })
  await n2.members.replace('n3')
  const again = await n2.members.replace('n3')
  const moving = await start('n3', again)
  await expect.poll(states(n2), POLL).toBe('n1 voter,n2 voter,n3 voter')
  await moving.close()
  await n2.members.update('n3', address('n4'))
  const n3 = await start('n3', { ...again, listenPeer: address('n4') })
  await n3.members.remove('n1')
  expect((await removal(n1)).message).toContain('removed')
  await write(n3, 'b')
  expect(await n2.leaderKnown()).toMatch(/^n[23]$/)
  expect(n2.status().leader).toMatch(/^n[23]$/)
  expect(await read(n2)).toBe('a,b')
})

it('the only member moves to another address', async () => {
  const { start, address } = await embedded(1)
  const old = await start('n1')
  await write(old, 'a')
  const moved = await start('n2', await old.members.replace('n1', { address: address('n2') }))
  await removal(old)
  expect(await read(moved)).toBe('a')
})

it('a follower with the secret changes the members while users are on', async () => {
  const { start, address, root } = await embedded(1, 'raft', true)
  const shared = { clusterSecretFile: secretFileOf(root), users: { bcryptCost: 4 } }
  const n1 = await start('n1', { ...shared, listenClient: '127.0.0.1:0' })
  const n2 = await start('n2', { ...shared, ...(await n1.members.add('n2', address('n2'))) })
  for (const line of ['user add root:pw', 'auth enable'])
    expect(await quorate([...line.split(' '), `--endpoints=${n1.clientEndpoint}`])).toMatchObject({
      code: 0,
    })
  await n2.members.add('n3', address('n3'))
  expect(states(n2)()).toContain(' unstarted')
  await n2.members.remove(address('n3'))
  expect(n2.members.list()).toHaveLength(2)
})

it('a survivor goes on alone, and grows again', async () => {
  const { start, address } = await embedded(2)
  const [n1, n2] = await Promise.all([start('n1'), start('n2')])
  await write(n1, 'a')
  await n2.close()
  await expect(n1.members.remove('n2', { timeoutMs: 50 })).rejects.toMatchObject(refusal(''))
  await n1.close()
  const alone = await start('n1', { forceNewCluster: true })
  expect(await read(await start('n3', await alone.members.add('n3', address('n3'))))).toBe('a')
})

it('a program without a log is warned that it cannot force a new cluster twice', async () => {
  const { start } = await embedded(1)
  const first = await start('n1')
  await write(first, 'a')
  await first.close()
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const warnings = async () => {
    await (await start('n1', { forceNewCluster: true })).close()
    return warn.mock.calls.join()
  }
  expect(await warnings()).not.toContain('has no effect')
  expect(await warnings()).toContain('forceNewCluster has no effect')
})

it('the commands work through a follower if the leader has no client port', async () => {
  const { start, address, peers } = await embedded(1)
  const n1 = await start('n1', { leaderPriority: 1 })
  const n2 = await start('n2', {
    ...(await n1.members.add('n2', address('n2'))),
    listenClient: '127.0.0.1:0',
  })
  await write(n2, 'a')
  const run = (line: string) => quorate([...line.split(' '), `--endpoints=${n2.clientEndpoint}`])
  const { stdout } = await run(`member add n3 --peer-urls http://${address('n3')}`)
  const joinToken = /JOIN_TOKEN="(.*)"/.exec(stdout)?.[1]
  const n3 = await start('n3', { peers: { ...peers, n3: address('n3') }, joinToken })
  expect(await read(n3)).toBe('a')
  expect((await run('endpoint health')).stdout).toContain('is healthy')
  expect(await run('endpoint status')).toMatchObject({ code: 0 })
  expect((await run('lease list')).stderr).toContain('has no key-value store')
  await Promise.all([n1.close(), n3.close()])
  expect((await run('endpoint health --command-timeout 2s')).stdout).toContain('is unhealthy')
})

it('PBFT replicas sign for a fifth one, and for a removal', async () => {
  const { start, address, root, peers, keysOf } = await embedded(4, 'pbft')
  const [n1, n2, n3, n4] = await Promise.all([start('n1'), start('n2'), start('n3'), start('n4')])
  await write(n1, 'a')
  await expect(n1.members.remove('n4')).rejects.toMatchObject(refusal('propose'))
  await expect(n1.members.propose({ remove: 'n4' })).rejects.toMatchObject(refusal('4'))
  const key = generateKey()
  const publicKey = toHex(key.publicKey)
  const rival = await n1.members.propose({ replace: 'n4', publicKey })
  let change = await n1.members.propose({ add: 'n5', publicKey, address: address('n5') })
  for (const node of [n1, n2, n2]) change = await node.members.sign(change)
  await expect(n1.members.commit(change)).rejects.toMatchObject(refusal('sign'))
  change = await n3.members.sign(change)
  await n4.close()
  await expect(n1.members.commit(change, { timeoutMs: 2_000 })).rejects.toMatchObject(
    refusal('up to date'),
  )
  const back = await start('n4')
  const text = await n2.members.commit(change)
  expect(await n3.members.commit(change)).toBe(text)
  await expect(n3.members.commit(rival)).rejects.toMatchObject(refusal('have changed since'))
  const pbft = {
    ...keysOf('n1'),
    clusterFile: join(root, 'new.json'),
    keyFile: join(root, 'n5.key'),
  }
  writeFileSync(pbft.clusterFile, text)
  writeFileSync(pbft.keyFile, key.pem, { mode: 0o600 })
  const n5 = await start('n5', { pbft, peers: { ...peers, n5: address('n5') } })
  expect(await read(n5)).toBe('a')
  change = await n5.members.propose({ remove: 'n4' })
  // n4 cannot block its removal with an invalid signature.
  change = JSON.stringify({ ...JSON.parse(change), signatures: { n4: '00'.repeat(64) } })
  for (const node of [n1, n2, n3, n5]) change = await node.members.sign(change)
  const { replicas, endpoints } = parseClusterFile(await n1.members.commit(change))
  expect(replicas.map(({ name }) => name)).toEqual(['n1', 'n2', 'n3', 'n5'])
  expect(endpoints.has('n5')).toBe(false)
  await removal(back)
})

it('rejects unknown options, and checks the others by the rows of serve', async () => {
  const { start } = await embedded(1)
  const warnings: string[] = []
  const log = { ...SILENT, warn: (_: object, text: string) => void warnings.push(text) }
  for (const [odd, meant] of [
    [{ log, electionTimeoutMs: 1 }, 'timing.electionTimeoutMs'],
    [{ limits: { snapshotCount: 1, keepEntries: 1 } }, 'limits.snapshotEntries'],
  ] as const)
    await expect(start('n1', odd)).rejects.toThrow(`did you mean ${meant}?`)
  await start('n1', { log, limits: { keepEntries: 2e8 }, ...{ odd: undefined } })
  expect(warnings.slice(0, 1)).toEqual([
    expect.stringContaining('limits.keepEntries: expected a whole number'),
  ])
  const peers = { n1: '127.0.0.1:1', n3: '127.0.0.1:2' }
  for (const option of ['forceNewCluster', 'dashboard', 'stateCheckMs', 'joinToken'])
    await expect(start('n2', { name: 'n1', peers, [option]: 'false' })).rejects.toThrow(
      `${option}: expected`,
    )
})

it('a slow disk delays `close` and `removed` until the directory is unlocked', async () => {
  const { start } = await embedded(3)
  const [n1, n2, n3] = await Promise.all([start('n1'), start('n2'), start('n3')])
  await write(n1, 'a')
  const { release } = DirectoryLock.prototype
  let released = 0
  const spy = vi.spyOn(DirectoryLock.prototype, 'release')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: DirectoryLock) {
    await sleep(1_000)
    await release.call(this)
    released++
  })
  const atRemoval = new Promise((resolve) => n3.on('removed', () => resolve(released)))
  await n1.members.remove('n3')
  expect(await atRemoval).toBe(1)
  await n2.close()
  spy.mockRestore()
  await write(await start('n2'), 'b')
})

it('an added member is known by its name before it has started', async () => {
  const { start, address } = await embedded(1, 'raft', true)
  const n1 = await start('n1', { listenClient: '127.0.0.1:0' })
  const member = async (line: string) => {
    const ran = await quorate(['member', ...line.split(' '), `--endpoints=${n1.clientEndpoint}`])
    return ran.stdout + ran.stderr
  }
  await n1.leaderKnown()
  await member(`add n4 --learner --peer-urls http://${address('n4')}`)
  await n1.members.add('n2', address('n2'))
  expect(states(n1)()).toBe(' unstarted, unstarted,n1 voter')
  expect(await member('list')).toContain(`unstarted, , http://${address('n4')}`)
  expect(await member('remove n5')).toContain('no member has this name')
  expect(await member('promote n4')).toContain('in sync with leader')
  await member(`token http://${address('n4')}`)
  expect(await member('remove n4')).toContain('removed from cluster')
  expect(
    n1.members
      .list()
      .map((one) => one.address)
      .sort(),
  ).toEqual([address('n1'), address('n2')])
  await n1.members.remove('n2')
  expect(states(n1)()).toBe('n1 voter')
})

it('an abandoned invitation loses its name when another member joins under it', async () => {
  const { start, address } = await embedded(1, 'raft', true)
  const n1 = await start('n1', { listenClient: '127.0.0.1:0' })
  await n1.leaderKnown()
  await n1.members.add('n2', address('n3'))
  await start('n2', await n1.members.add('n2', address('n2')))
  await expect.poll(states(n1), POLL).toBe(' unstarted,n1 voter,n2 voter')
  const client = new Client({ endpoints: [String(n1.clientEndpoint)] })
  onTestFinished(() => client.close())
  await client.transferLeadership('n2', { timeoutMs: 30_000 })
})

it('an invitation records the name also in a cluster that an older release formed', async () => {
  const { start, address, root } = await embedded(1)
  await (await start('n1')).close()
  const file = join(root, 'n1/node.json')
  const identity = JSON.parse(readFileSync(file, 'utf8'))
  expect(identity.formedBy).toBeDefined()
  writeFileSync(file, JSON.stringify({ ...identity, formedBy: '0.7.0' }))
  const n1 = await start('n1')
  await n1.members.add('n2', address('n2'))
  await n1.members.remove('n2')
  expect(await n1.members.list()).toMatchObject([{ name: 'n1' }])
})
