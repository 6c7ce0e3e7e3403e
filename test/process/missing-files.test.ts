/** Files and folders of a real data directory are deleted, while its node runs and afterwards. */
import * as fs from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { runHere } from '../unit/cli/run.js'
import { embedded, POLL, read, write } from './support/embedded-nodes.js'

const limits = { segmentBytes: 64 * 1024, snapshotEntries: 20 }

/** A running node may add a file to a folder meanwhile, so the folder is first taken from it. */
function remove(root: string, path: string): void {
  if (fs.existsSync(path)) fs.renameSync(path, join(root, 'trash'))
  fs.rmSync(join(root, 'trash'), { recursive: true, force: true })
}

function empty(root: string, folder: string): void {
  for (const name of fs.readdirSync(folder)) remove(root, join(folder, name))
}

it.each([
  ['raft', 1],
  ['raft', 3],
  ['pbft', 4],
] as const)(
  '%s with %i members fills emptied directories before it stops',
  async (protocol, size) => {
    const { root, peers, start } = await embedded(size, protocol)
    const names = Object.keys(peers)
    const nodes = await Promise.all(names.map((name) => start(name, { limits })))
    await write(nodes[0]!, 'first')
    for (const node of nodes) await read(node)
    for (const name of names) empty(root, join(root, name))
    await write(nodes[0]!, 'second')
    await Promise.all(nodes.map((node) => node.close()))
    const [again] = await Promise.all(names.map((name) => start(name, { limits })))
    await write(again!, 'third')
    expect(await read(again!)).toBe('first,second,third')
  },
)

it.each(['wal', 'wal/wal-spare.tmp', 'snap', 'node.json', 'node.lock', 'committed'])(
  'a node goes on through new segments and snapshots without %s',
  async (name) => {
    const { root, start } = await embedded(1)
    const node = await start('n1', { limits })
    for (let i = 0; i < 60; i++) {
      if (i === 30) remove(root, join(root, 'n1', name))
      await write(node, `${i}`.padEnd(4_000))
    }
    const before = await read(node)
    await node.close()
    expect(fs.existsSync(join(root, 'n1', name))).toBe(true)
    expect((await read(await start('n1'))) === before).toBe(true)
  },
)

it.each(['removed', 'replaced'])('a node leaves a %s directory as it is', async (how) => {
  const { root, start } = await embedded(1)
  const dataDir = join(root, 'n1')
  const former = await start('n1', { limits })
  await write(former, 'first')
  await former.close()
  fs.cpSync(dataDir, `${dataDir}.copy`, { recursive: true })
  const node = await start('n1', { limits })
  await write(node, 'second')
  remove(root, dataDir)
  if (how === 'replaced') fs.renameSync(`${dataDir}.copy`, dataDir)
  await node.close()
  expect(fs.existsSync(dataDir)).toBe(how === 'replaced')
  if (how === 'replaced') expect(await read(await start('n1'))).toBe('first')
})

it('salvages a snapshot without a log, and says that later changes are lost', async () => {
  const { root, start } = await embedded(1, 'raft', true)
  const [dataDir, wal] = [join(root, 'n1'), join(root, 'n1', 'wal')]
  const node = await start('n1', { limits })
  for (let i = 0; i < 30; i++) await node.client.put(`key/${i % 5}`, 'value')
  await expect
    .poll(() => fs.readdirSync(join(dataDir, 'snap')), POLL)
    .toContainEqual(expect.stringMatching(/\.snap$/))
  await node.close()
  const losses = [
    () => fs.truncateSync(join(wal, 'wal-00000000000001.seg')),
    () => empty(root, wal),
    () => remove(root, wal),
    () => remove(root, join(dataDir, 'node.json')),
  ]
  for (const [at, lose] of losses.entries()) {
    if (at === 2) await expect(start('n1')).rejects.toThrow('quorate snapshot salvage')
    lose()
    expect(await runHere(['snapshot', 'salvage', dataDir, join(root, `${at}.db`)])).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^Saved 5 keys .*\nlost: all changes after entry/),
    })
  }
  const restored = await start('n1', {
    dataDir: join(root, 'new'),
    restoreFrom: join(root, '3.db'),
  })
  expect((await restored.client.range('key/', { prefix: true })).kvs).toHaveLength(5)
})
