/** Commands with a cluster file and a key. No replica has a client's key, and n4 gives false answers. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { toHex } from '../../src/base/bytes.js'
import { LocalCluster } from '../../src/cli/local/cluster.js'
import { readKeyFile } from '../../src/crypto/key-file.js'
import { MAIN, quorate } from './support/cluster.js'

let cluster: LocalCluster
const keyOf = (name: string) => toHex(readKeyFile(cluster.keyFile(name)).publicKey)
const run = (user: string, line: string) =>
  quorate([
    ...line.split(' '),
    ...cluster.flagsOf(user),
    '--command-timeout=1m',
    '--dial-timeout=20s',
  ])

async function ok(user: string, line: string): Promise<string> {
  const { code, stdout, stderr } = await run(user, line)
  expect(code, `${line}: ${stderr}`).toBe(0)
  return stdout
}

beforeAll(async () => {
  cluster = await LocalCluster.start({
    protocol: 'pbft',
    parties: true,
    flags: ['--enable-fault-injection'],
  })
  await ok('root', 'fault byzantine n4 wrong-replies')
  await ok('root', 'role add app')
  await ok('root', 'role grant-permission app readwrite / --prefix')
  await ok('root', `user add ${keyOf('app')}`)
  await ok('root', `user grant-role ${keyOf('app')} app`)
}, 180_000)
afterAll(() => cluster.close())

it('serves leases, locks and tables to a user with some keys', async () => {
  const [, id] = (await ok('app', 'lease grant 600')).split(' ')
  expect(await ok('app', `lease keep-alive ${id} --once`)).toContain('TTL(600)')
  await ok('app', 'tables set rows a 1 --create')
  const env = {
    QUORATE_CLUSTER_FILE: cluster.clusterFile,
    QUORATE_SIGNING_KEY: cluster.keyFile('app'),
  }
  expect(await quorate(['tables', 'get', 'rows', 'a'], { env })).toMatchObject({
    code: 0,
    stdout: '1\n',
  })
  expect((await quorate(['lock', '/lock', 'echo', 'held'], { env })).stdout).toContain('held')
})

it('shows members, alarms, the upgrade, incidents and traces', async () => {
  expect((await ok('app', 'member list')).match(/n[1-4]/g)).toEqual(cluster.names)
  expect(await ok('root', 'alarm disarm')).toBe('')
  expect(await ok('root', 'upgrade finish')).toContain('are refused')
  const dir = join(cluster.root, 'saved')
  await ok('root', `incident save --dir ${dir}`)
  expect(readdirSync(dir).filter((name) => /^[0-9]/.test(name))).toHaveLength(4)
  expect(await ok('root', 'put key value --trace')).toMatch(/PREPARE/i)
})

it('refuses a user without the right, and the word of one replica', async () => {
  for (const line of ['user list', 'heal']) expect((await run('app', line)).code, line).toBe(6)
  expect((await run('other', 'member list')).code).toBe(6)
  const { stderr } = await run('root', `user list --endpoints ${cluster.endpoint('n4')}`)
  expect(stderr).toContain('too few endpoints')
})

it('refuses to finish an upgrade for a key that is no user', async () => {
  expect(await run('other', 'upgrade finish')).toMatchObject({
    code: 6,
    stdout: '',
    stderr: expect.stringMatching(/permission denied: the signing key is not a user\n$/),
  })
  await ok('app', 'upgrade finish')
})

it('says when one answer counts in spite of a cluster file', async () => {
  const env = { QUORATE_CLUSTER_FILE: cluster.clusterFile }
  const [all, one] = [cluster.endpoints.join(), cluster.endpoint('n1')]
  for (const line of [
    `lease list --endpoints ${all}`,
    `alarm list --endpoints ${all}`,
    `upgrade status --endpoints ${one}`,
  ])
    expect((await quorate(line.split(' '), { env })).stderr, line).toContain(
      'trusting a single node',
    )
  expect((await run('root', 'alarm list')).stderr).toBe('')
})

it('ends a watch when its user is deleted', async () => {
  await ok('root', `user add ${keyOf('other')}`)
  await ok('root', `user grant-role ${keyOf('other')} app`)
  const watch = cluster.spawn(process.execPath, [
    MAIN,
    'watch',
    '/key',
    '--rev=1',
    ...cluster.flagsOf('other'),
  ])
  await cluster.client.put('/key', 'changed')
  await watch.logs('changed')
  await ok('root', `user delete ${keyOf('other')}`)
  expect(await watch.ended).toBe(6)
})

it('heals a partition that has left no quorum', async () => {
  await ok('root', 'partition n1,n2 n3,n4')
  expect((await cluster.statusOf('n1'))?.blocked).toEqual(['n3', 'n4'])
  await ok('root', 'heal')
  expect(await ok('root', 'auth status')).toContain('true')
  expect(await ok('root', 'fault byzantine n4')).toMatch(/acted [1-9]/)
})
