/** Backups of four replicas without a client key, of which the first has false ones. */
import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { toHex } from '../../src/base/bytes.js'
import { LocalCluster } from '../../src/cli/local/cluster.js'
import { readClusterFile } from '../../src/crypto/cluster-file.js'
import { readKeyFile } from '../../src/crypto/key-file.js'
import { MAIN, runHere } from '../unit/cli/run.js'
import { answer, auth } from '../unit/machine/auth/helpers.js'
import { command } from '../unit/machine/helpers.js'
import { sharedCluster } from './support/shared.js'

const PARTIES = { protocol: 'pbft', parties: true } as const
const userOf = (cluster: LocalCluster, key: string) =>
  toHex(readKeyFile(cluster.keyFile(key)).publicKey)

const shared = sharedCluster({ ...PARTIES, electionTimeoutMs: 2_000 }, async (cluster) => {
  const { client } = cluster
  const app = userOf(cluster, 'app')
  const user = auth.userAdd(app, { hashedPassword: '', options: { noPassword: true } })
  for (const one of [
    user,
    auth.roleAdd('some'),
    auth.grantRole(app, 'some'),
    command.grant('7', 600),
  ])
    expect((await client.submit(one))[0]).toBe(0)
  await client.put('leased', 'x'.repeat(1_000_000), { lease: '7' })
  await client.setByzantine(cluster.endpoint('n1'), ['wrong-backups'])
})

const newFolder = () => mkdtempSync(join(shared.cluster.root, 'backups-'))
const saving = (place: string, key = 'root', cluster = shared.cluster) => [
  ...['snapshot', 'save', place, '--command-timeout', '20s'],
  ...cluster.flagsOf(key),
]

it('saves keys, leases and users under load, and restores them with another root', async () => {
  const { cluster } = shared
  const folder = newFolder()
  let isSaving = true
  const load = async () => {
    while (isSaving) {
      const { header } = await cluster.client.put('load', 'more')
      await cluster.client.submit(command.compact(header!.revision))
    }
  }
  const loading = Promise.all([load(), load()])
  await cluster.client.put('last', 'acknowledged')
  const saved = await runHere(saving(folder))
  isSaving = false
  await loading
  expect(saved.stderr).toMatch(/^quorate: n1 .* has a false backup.*\nconfirmed by n2, n3, n4\n$/)
  expect(saved.stdout).toBe(`Snapshot saved at ${join(folder, ...readdirSync(folder))}\n`)

  const next = await LocalCluster.create(PARTIES)
  onTestFinished(() => next.close())
  const file = JSON.parse(readFileSync(next.clusterFile, 'utf8'))
  writeFileSync(next.clusterFile, JSON.stringify({ ...file, token: 'restored' }))
  const signer = readKeyFile(next.keyFile('root'))
  const root = next.newClient({
    pbft: { cluster: readClusterFile(next.clusterFile), signer },
    commandTimeoutMs: 20_000,
  })
  onTestFinished(() => root.close())
  for (const node of next.nodes) {
    const { code, stderr } = await runHere([
      ...['snapshot', 'restore', folder, '--protocol', 'pbft', '--cluster-file', next.clusterFile],
      ...['--name', node.name, '--data-dir', node.dataDir],
    ])
    expect(stderr).toContain(`${userOf(cluster, 'root')} of the backup keeps the role root`)
    expect(code).toBe(0)
    node.start()
  }
  await Promise.all(next.nodes.map((node) => node.ready()))
  const ask = async (query: Uint8Array) => answer(query, await root.submit(query))
  expect(String((await root.get('last'))?.value)).toBe('acknowledged')
  expect((await root.get('leased'))?.lease).toBe('7')
  expect(await ask(auth.userGet(userOf(cluster, 'app')))).toMatchObject({ roles: ['some'] })
  expect((await runHere(['get', 'last', ...next.flagsOf('other')])).code).toBe(6)
  // It has the features of its file.
  expect((await runHere(saving(folder, 'root', next))).stderr).toContain('confirmed by')
})

it('writes the confirmed backup to stdout, also if only the faulty replica is named', async () => {
  const words = [MAIN, ...saving('-'), '--endpoints', shared.cluster.endpoint('n1')]
  const options = { encoding: 'buffer', maxBuffer: 2 ** 24 } as const
  const { stdout } = await promisify(execFile)(process.execPath, words, options)
  const file = join(newFolder(), 'piped.db')
  writeFileSync(file, stdout)
  expect(await runHere(['snapshot', 'status', file])).toMatchObject({ code: 0 })
})

it('gives no backup to a key without the role root', async () => {
  const folder = newFolder()
  expect(await runHere(saving(folder, 'app'))).toMatchObject({ code: 6 })
  expect(readdirSync(folder)).toEqual([])
})

it('reports a missing folder until a backup is saved, for which two replicas suffice', async () => {
  const { cluster } = shared
  const kinds = async () =>
    (await cluster.statusOf('n2'))?.diagnosis?.problems.map(({ kind }) => kind)
  expect(await runHere(saving(join(cluster.root, 'missing/')))).toMatchObject({ code: 2 })
  await expect.poll(kinds).toContain('backup-failed')
  await cluster.node('n4').stop('SIGKILL')
  expect((await runHere(saving(newFolder()))).stderr).toMatch(/confirmed by n2, n3\n$/)
  await expect.poll(kinds).not.toContain('backup-failed')
})
