/** The archive in a folder, with real nodes. test/suites/archive has the same against a server of S3. */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { createNode, type EmbeddedNode, type SoleNodeOptions } from '../../src/index.js'
import { quorate } from './support/cluster.js'
import { embedded, PATIENT, POLL, read, write } from './support/embedded-nodes.js'

const QUIET = { info() {}, warn() {}, error() {} }

async function site() {
  const { root } = await embedded(1)
  const archive = join(root, 'archive')
  const start = async (dir: string, options: Partial<SoleNodeOptions> = {}) => {
    const node = await createNode({ dataDir: join(root, dir), log: QUIET, ...options })
    onTestFinished(() => node.close())
    await node.leaderKnown(PATIENT)
    return node
  }
  /** Starts a node that archives, and waits until it has a backup to go on from. */
  const archiving = async (dir: string, options: Partial<SoleNodeOptions> = {}) => {
    const node = await start(dir, { archive, ...options })
    await expect.poll(() => node.status().archiveBehindMs, POLL).toBe(0)
    return node
  }
  const files = (folder: string) =>
    readdirSync(join(archive, folder), { recursive: true, withFileTypes: true })
      .filter((one) => one.isFile())
      .map((one) => join(one.parentPath, one.name))
  return { root, archive, start, archiving, files }
}

async function keysOf({ client }: EmbeddedNode): Promise<string> {
  const { kvs } = await client.range('', { prefix: true })
  return kvs.map(({ key, value }) => `${Buffer.from(key)}=${Buffer.from(value)}`).join(' ')
}

it('restores the newest state, a time and a revision, and goes on after an undo', async () => {
  const { root, archive, start, archiving, files } = await site()
  const own = { restoreFrom: archive }
  let node = await archiving('a', own)
  const lease = await node.client.lease(600)
  await node.client.put('leased', '1', { lease: lease.id })
  lease.release()
  await node.client.roleAdd('readers')
  await node.close()
  // With the mark of a first start, an archive that loses its backup would pass for empty.
  expect(files('branches')).toHaveLength(1)
  node = await archiving('a', own)
  const revision = (await node.client.put('good', '1')).header?.revision
  await sleep(250)
  const before = new Date()
  await sleep(250)
  await node.client.delete('', { prefix: true })
  await node.client.put('bad', '1')
  await node.close()
  expect(files('backups')).toHaveLength(1)

  expect(await keysOf(await start('newest', own))).toBe('bad=1')
  const byRevision = await start('revision', { ...own, restoreRevision: revision })
  expect(await keysOf(byRevision)).toBe('good=1 leased=1')
  expect(await byRevision.client.roleList()).toMatchObject({ roles: ['readers'] })
  expect(await byRevision.client.timeToLive(lease.id)).toMatchObject({ grantedTTL: 600 })
  const flags = ['--name=n1', `--data-dir=${join(root, 'undone')}`, `--at=${before.toISOString()}`]
  // Without a raise, as in earlier releases, the archive gets some revisions twice.
  const restored = await quorate(['snapshot', 'restore', archive, ...flags, '--bump-revision=0'])
  expect(restored.stdout).toContain(`revision ${revision}, keys: 2, as of`)
  node = await archiving('undone', own)
  await node.client.put('later', '1')
  await node.close()
  expect(await keysOf(await start('last', own))).toBe('good=1 later=1 leased=1')
  const listed = await quorate(['snapshot', 'list', archive, '--verify', '--json'])
  expect(JSON.parse(listed.stdout)).toMatchObject([
    { backups: 1, isUndone: false, undoneAfter: revision },
    { backups: 1, pieces: 1, isUndone: false, undoneAfter: null },
  ])

  // Revision 4 is there twice, and 5 only in what was undone.
  const at = (restoreRevision: number) => ({ restoreFrom: archive, restoreRevision })
  expect(await keysOf(await start('twice', at(4)))).toBe('good=1 later=1 leased=1')
  await expect(start('none', at(9))).rejects.toThrow(/\(revision 4\), and undone ones reach.* 5/)
  const back = ['--name=n1', `--data-dir=${join(root, 'back')}`, '--revision=5']
  expect((await quorate(['snapshot', 'restore', archive, ...back])).stderr).toContain('has undone')
  await (await archiving('back')).close()
  expect(await keysOf(await start('first', at(4)))).toBe('')
  const { stdout } = await quorate(['snapshot', 'list', archive])
  expect(stdout.match(/\S+$/gm)).toEqual(['undone', '-', 'all', '-'])
})

it.for([
  ['all objects', '.', false],
  ['the pieces', 'changes', true],
] as const)('reports that %s are deleted, and saves a new backup', async ([, folder, writes]) => {
  const { archive, start, archiving, files } = await site()
  // It inspects twice within `keep`.
  const options = { archive: { to: archive, keep: '1s' } }
  let node = await archiving('a', options)
  await node.client.put('a', '1')
  await node.close()
  node = await archiving('a', options)
  const before = files('backups')
  rmSync(join(archive, folder), { recursive: true })
  if (writes) await node.client.put('a', '2')
  await expect.poll(() => node.status().warnings?.join(), POLL).toMatch(/has lost objects/)
  await expect.poll(() => node.status().archiveBehindMs, POLL).toBe(0)
  await node.close()
  expect(files('backups').some((one) => !before.includes(one))).toBe(true)
  expect(await keysOf(await start('b', { restoreFrom: archive }))).toBe(writes ? 'a=2' : 'a=1')
})

it('saves a new backup when it is asked, so that writes after a damaged piece are restored', async () => {
  const { archive, start, archiving, files } = await site()
  const verify = () => quorate(['snapshot', 'list', archive, '--verify'])
  const renew = async () =>
    expect(await quorate(['snapshot', 'renew', archive])).toMatchObject({ code: 0 })
  let node = await archiving('a')
  await node.client.put('a', '1')
  await node.close()
  writeFileSync(files('changes')[0]!, 'damaged')
  expect(await verify()).toMatchObject({ code: 7, stderr: expect.stringMatching(/snapshot renew/) })
  await renew()
  node = await archiving('a')
  await node.client.put('b', '1')
  await node.close()
  expect(await verify()).toMatchObject({ code: 7, stderr: expect.stringMatching(/is intact/) })
  expect(await keysOf(await start('b', { restoreFrom: archive }))).toBe('a=1 b=1')

  // A running, idle leader finds the request too, and prunes the damage and the first request.
  node = await archiving('a', { archive: { to: archive, keep: '1s' } })
  const [first, request] = files('backups').sort()
  await sleep(1_000)
  await renew()
  await expect.poll(() => files('backups'), POLL).not.toContain(first)
  await node.close()
  expect(request).toBe(`${first}.renew`)
  expect(files('backups')).not.toContain(request)
  expect(await verify()).toMatchObject({ code: 0 })
})

it('reports a copy that writes to the same archive, and restores only a named branch', async () => {
  const { root, archive, start, archiving } = await site()
  const put = async (dir: string, key: string) => {
    const node = await archiving(dir)
    await node.client.put(key, '1')
    return node
  }
  await (await put('a', 'both')).close()
  cpSync(join(root, 'a'), join(root, 'copy'), { recursive: true })
  const copy = await archiving('copy')
  await (await put('a', 'original')).close()
  await copy.client.put('copied', '1')
  await copy.close()
  await archiving('a').then((original) => original.close())
  const again = await archiving('copy')
  await expect.poll(() => again.status().warnings?.join(), POLL).toMatch(/histories of several/)
  await again.close()
  await expect(start('b', { restoreFrom: archive })).rejects.toThrow('name a branch')
  expect(await quorate(['snapshot', 'list', archive, '--verify'])).toMatchObject({ code: 7 })
  const [ofCopy] = JSON.parse((await quorate(['snapshot', 'list', archive, '--json'])).stdout)
  const named = await start('b', { restoreFrom: archive, restoreBranch: ofCopy.branch })
  expect(await keysOf(named)).toBe('both=1 copied=1')
  await quorate(['snapshot', 'forget', archive, '--branch', ofCopy.branch])
  expect(await keysOf(await start('c', { restoreFrom: archive }))).toBe('both=1 original=1')
})

it('does not take an original for a former leader of its copy, which is further in its log', async () => {
  const { root, archive, start, archiving } = await site()
  await (await archiving('a')).close()
  cpSync(join(root, 'a'), join(root, 'copy'), { recursive: true })
  const original = await archiving('a', { archive: { to: archive, keep: '1s' } })
  const copy = await start('copy')
  for (let n = 0; n < 20; n++) await copy.client.put('copied', '1')
  await copy.close()
  await (await archiving('copy')).close()
  await original.client.put('original', '1')
  await expect.poll(() => original.status().warnings?.join(), POLL).toMatch(/histories of several/)
  await original.close()
  await expect(start('b', { restoreFrom: archive })).rejects.toThrow('name a branch')
})

it('never begins empty, or passes over a piece, if the archive is unreadable or damaged', async () => {
  const { root, archive, start, archiving, files } = await site()
  const unmounted = join(root, 'volume', 'archive')
  await expect(start('b', { archive: unmounted, restoreFrom: unmounted })).rejects.toThrow(
    'there is no folder',
  )
  const node = await start('writes', { archive: unmounted })
  await node.client.put('key', '1')
  await expect.poll(() => node.status().warnings?.join(), POLL).toMatch(/there is no folder/)
  mkdirSync(join(root, 'volume'))
  await expect.poll(() => node.status().warnings, POLL).toEqual([])

  for (const key of ['1', '2']) {
    const one = await archiving('a')
    await one.client.put(key, 'value')
    await one.close()
  }
  const cut = join(root, 'cut')
  cpSync(archive, cut, { recursive: true })
  rmSync(files('branches').sort().at(-1)!.replace(archive, cut))
  await expect(start('b', { restoreFrom: cut })).rejects.toThrow('is missing in branches/')
  expect(await quorate(['snapshot', 'list', cut])).toMatchObject({ code: 7 })
  const first = files('changes').find((file) => /\d+_2_\w+$/.test(file))!
  writeFileSync(first, readFileSync(first, 'latin1').replace('value', 'other'), 'latin1')
  const own = { archive, restoreFrom: archive }
  await expect(start('b', own)).rejects.toThrow(
    /damaged.*the last restorable point before it.*revision 1/,
  )
  expect(await quorate(['snapshot', 'list', archive, '--verify'])).toMatchObject({ code: 7 })
  rmSync(first)
  await expect(start('b', own)).rejects.toThrow('lacks piece 2')
  rmSync(join(archive, 'branches'), { recursive: true })
  await expect(start('b', own)).rejects.toThrow('is not empty, but has no archive')
  expect((await quorate(['snapshot', 'list', archive])).stderr).toContain('branches/ were deleted')
})

it.for([
  [1, 'raft'],
  [4, 'pbft'],
] as const)('saves whole backups of a machine on %i nodes over %s', async ([count, protocol]) => {
  const old = await embedded(count, protocol)
  const to = join(old.root, 'archive')
  const names = Array.from({ length: count }, (_, at) => `n${at + 1}`)
  const options = { archive: { to, backupInterval: '1s' } }
  const nodes = await Promise.all(names.map((name) => old.start(name, options)))
  await nodes[0]!.leaderKnown(PATIENT)
  await write(nodes[0]!, 'a')
  const { appliedIndex } = nodes[0]!.status()
  const indices = () => readdirSync(join(to, 'backups')).map((name) => Number(name.split('_')[1]))
  await expect.poll(() => Math.max(...indices()), POLL).toBeGreaterThanOrEqual(appliedIndex)
  await Promise.all(nodes.map((node) => node.close()))
  expect(await read(await (await embedded(1)).start('n1', { restoreFrom: to }))).toBe('a')
})

it.for([true, false])(
  'begins a cluster that joins by itself from its empty archive',
  async (hasStore) => {
    const { root, start } = await embedded(1, 'raft', hasStore)
    const [archive, clusterSecretFile] = [join(root, 'archive'), join(root, 'secret')]
    writeFileSync(clusterSecretFile, 'ab'.repeat(32), { mode: 0o600 })
    const joining = { autoJoin: true, bootstrap: true, clusterSecretFile }
    const node = await start('n1', { ...joining, archive, restoreFrom: archive, log: QUIET })
    await expect
      .poll(() => node.metrics(), POLL)
      .toMatch(/^quorate_archive_backup_timestamp_seconds [1-9]/m)
    await (hasStore ? node.client.put('a', '1') : write(node, 'a'))
    expect(await (hasStore ? keysOf(node) : read(node))).toBe(hasStore ? 'a=1' : 'a')
  },
)
