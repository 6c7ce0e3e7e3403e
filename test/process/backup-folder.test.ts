import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import type { EmbeddedNode } from '../../src/index.js'
import { backupAt, saveInFolder } from '../../src/node/restore/backup-folder.js'
import { MAIN, quorate } from './support/cluster.js'
import { embedded, PATIENT, read, write } from './support/embedded-nodes.js'

const PORT = { listenClient: '127.0.0.1:0' }

function folderIn(root: string): string {
  const folder = join(root, 'backups')
  mkdirSync(folder)
  return folder
}

async function single(hasStore = false) {
  const { root, start } = await embedded(1, 'raft', hasStore)
  const node = await start('n1', PORT)
  await node.leaderKnown(PATIENT)
  return { root, node, folder: folderIn(root) }
}

function save(node: EmbeddedNode, ...args: string[]) {
  return quorate(['snapshot', 'save', `--endpoints=${node.clientEndpoint}`, ...args])
}

it('keeps the newest backups and all other files, and restores the newest', async () => {
  const { node, folder } = await single()
  const others = ['monday.db', 'monday.db.part', 'quorate-2020-13-01T000000.000Z.db']
  for (const name of [...others, 'quorate-2020-01-01T000000.000Z.db.part']) {
    writeFileSync(join(folder, name), '')
    utimesSync(join(folder, name), 0, 0)
  }
  const growing = 'quorate-2020-01-02T000000.000Z.db.part'
  writeFileSync(join(folder, growing), '')
  const saved: string[] = []
  for (const text of ['a', 'b', 'c']) {
    await write(node, text)
    saved.push(basename((await save(node, folder, '--keep=2')).stdout.trim()))
  }
  expect(readdirSync(folder).sort()).toEqual([...others, growing, ...saved.slice(1)].sort())
  expect(await read(await (await embedded(1)).start('n1', { restoreFrom: folder }))).toBe('a,b,c')
})

it('refuses a folder without a backup, and a damaged newest one by its name', async () => {
  const { root, node, folder } = await single(true)
  const restore = () => quorate(['snapshot', 'restore', folder, '--data-dir', join(root, 'new')])
  expect(await restore()).toMatchObject({ code: 7, stderr: expect.stringContaining('name a file') })
  await save(node, folder)
  const future = join(folder, 'quorate-2999-01-01T000000.000Z.db')
  writeFileSync(
    future,
    readFileSync(backupAt(folder)).map((byte, i, all) => (i === all.length - 1 ? ~byte : byte)),
  )
  expect(await restore()).toMatchObject({
    code: 7,
    stderr: expect.stringContaining(`${future}: it is damaged`),
  })
  await node.client.put('key', 'value')
  expect((await save(node, folder)).stderr).toContain('check the clock')
  expect((await restore()).stdout).toContain('keys: 1')
})

it('neither an unreadable backup nor that of an empty cluster replaces a good one', async () => {
  const { node, folder } = await single(true)
  await node.client.put('key', 'value')
  await save(node, folder)
  const good = basename(backupAt(folder))
  const noise = Buffer.alloc(16_384, 7)
  const pieces = [noise, createHash('sha256').update(noise).digest()]
  await expect(
    saveInFolder(folder, 'n1', pieces, { keep: 1, warn: () => {} }),
  ).rejects.toMatchObject({ exitCode: 7 })
  expect(readdirSync(folder)).toEqual([good])
  const empty = await single(true)
  expect((await save(empty.node, folder, '--keep=1')).stderr).toContain(`${good} has a later state`)
  expect(readdirSync(folder)).toContain(good)
})

it.each([true, false])(
  'a member without a majority saves only with --consistency stale (store: %s)',
  async (hasStore) => {
    const { root, start } = await embedded(2, 'raft', hasStore)
    const [n1, n2] = await Promise.all([start('n1', PORT), start('n2')])
    const folder = folderIn(root)
    await n1.leaderKnown(PATIENT)
    expect((await save(n1, folder)).code).toBe(0)
    const before = readdirSync(folder)
    await n2.close()
    expect((await save(n1, folder, '--keep=1', '--command-timeout=1s')).code).not.toBe(0)
    expect(readdirSync(folder)).toEqual(before)
    const file = join(root, 'file')
    for (const refused of await Promise.all(
      [file, '-'].map((to) => save(n1, to, '--command-timeout=300ms')),
    )) {
      expect(refused).toMatchObject({
        stdout: '',
        stderr: expect.stringContaining('--consistency stale'),
      })
      expect(refused.code).not.toBe(0)
    }
    expect(existsSync(file)).toBe(false)
    expect((await save(n1, file, '--consistency=stale')).code).toBe(0)
    const { node } = await single(hasStore)
    expect(
      (await save(n1, folder, `--endpoints=${n1.clientEndpoint},${node.clientEndpoint}`)).code,
    ).toBe(0)
  },
)

it('does not advise a stale backup after a wrong password', async () => {
  const { root, node } = await single(true)
  const run = (...args: string[]) => quorate([...args, `--endpoints=${node.clientEndpoint}`])
  await run('user', 'add', 'root:right')
  await run('auth', 'enable')
  const { stderr } = await save(node, join(root, 'file'), '--user=root:wrong')
  expect(stderr).toContain('authentication failed')
  expect(stderr).not.toContain('stale')
})

it('writes a backup to stdout, and fails if the reader has left', async () => {
  const { root, node } = await single()
  await write(node, 'a')
  const run = () =>
    spawn(process.execPath, [MAIN, 'snapshot', 'save', '-', `--endpoints=${node.clientEndpoint}`], {
      cwd: root,
    })
  const restoreFrom = join(root, 'piped')
  writeFileSync(restoreFrom, await buffer(run().stdout))
  expect(await read(await (await embedded(1)).start('n1', { restoreFrom }))).toBe('a')
  const unread = run()
  unread.stdout.destroy()
  expect(await once(unread, 'exit')).toEqual([8, null])
})

it('does not take a missing folder for a file', async () => {
  const { root, node } = await single()
  expect((await save(node, join(root, 'missing'), '--keep=1')).code).toBe(2)
  expect((await save(node, join(root, 'missing/'))).code).toBe(2)
})
