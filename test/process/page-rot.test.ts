/** Damage to the files of pages of a node without peers, while it runs and while it does not. */
import { readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { runHere } from '../unit/cli/run.js'
import { sharedCluster } from './support/shared.js'

const KEYS = 70
/** Together they fill a segment of the log, which is then deleted. */
const textOf = (i: number) => `<value ${i}>`.padEnd(1_000_000, '.')

async function checkpoint(): Promise<void> {
  for (let i = 0; i < 22; i++) await shared.cluster.client.put('small', `${i}`)
}

const shared = sharedCluster(
  { nodes: 1, flags: ['--snapshot-count', '20'] },
  async ({ client }) => {
    for (let i = 0; i < KEYS; i++) await client.put(`key/${i}`, textOf(i))
    await client.put('small', '')
  },
)

/** Flips a bit of the value in every file that has it. */
function damage(dataDir: string, i: number): void {
  for (const name of readdirSync(join(dataDir, 'snap')).filter((one) => one.endsWith('.pages'))) {
    const path = join(dataDir, 'snap', name)
    if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) < 1_000_000) continue
    const bytes = readFileSync(path)
    const at = bytes.indexOf(`<value ${i}>`)
    if (at < 0) continue
    bytes[at + 100_000]! ^= 1
    writeFileSync(path, bytes, { flag: 'r+' })
  }
}

it('a running node writes a damaged file again, and counts it', async () => {
  const { cluster } = shared
  const node = cluster.node('n1')
  for (let i = 0; i < 4; i++) await checkpoint()
  damage(node.dataDir, 3)
  await cluster.until('a repair', async () => {
    await checkpoint()
    const metrics = await (await fetch(`${node.clientUrl}/metrics`)).text()
    return /^quorate_scrub_repaired_files_total 1$/m.test(metrics) || null
  })
  await node.stop('SIGTERM')
  expect(await runHere(['wal', 'verify', node.dataDir])).toMatchObject({ code: 0 })
})

it('the keys of a node that cannot start are salvaged, and the lost one is named', {
  tags: 'long',
}, async () => {
  const { cluster } = shared
  const node = cluster.node('n1')
  await node.restart()
  // The older checkpoint may have the value in a file of its own, which would take one more start.
  const defrag = ['defrag', '--endpoints', node.endpoint, '--command-timeout', '60s']
  expect(await runHere(defrag)).toMatchObject({ code: 0 })
  await cluster.client.put('last', 'in the log')
  await node.stop('SIGTERM')
  damage(node.dataDir, 5)
  const verified = await runHere(['wal', 'verify', node.dataDir])
  expect(verified).toMatchObject({ code: 7, stdout: expect.stringMatching(/damaged: pages-/) })
  expect([await node.start().ended, await node.start().ended]).toEqual([8, 7])
  expect(node.log).toContain('quorate snapshot salvage')

  const file = join(cluster.root, 'salvaged.db')
  const salvage = ['snapshot', 'salvage', node.dataDir, file]
  expect((await runHere(salvage)).stdout).toMatch(/^Saved 71 keys .*\nlost: "key\/5"\n$/)
  expect(await runHere(salvage)).toMatchObject({ code: 2 })
  renameSync(node.dataDir, `${node.dataDir}.old`)
  const member = [
    '--name',
    'n1',
    '--data-dir',
    node.dataDir,
    '--initial-cluster',
    node.initialCluster,
  ]
  expect(await runHere(['snapshot', 'restore', file, ...member])).toMatchObject({ code: 0 })
  node.start()
  await node.ready()
  const get = async (key: string) =>
    (await runHere(['get', key, '--print-value-only', '--endpoints', node.endpoint])).stdout.trim()
  expect([await get('last'), await get('key/5')]).toEqual(['in the log', ''])
  expect((await get('key/3')) === textOf(3)).toBe(true)
  expect(await runHere(['snapshot', 'salvage', node.dataDir, `${file}2`])).toMatchObject({
    code: 7,
  })
})
