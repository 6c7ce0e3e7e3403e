/** A real node with an archive in a folder, whose uploads fail on demand. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { AssertionError } from '../../../src/base/assert.js'
import { SILENT } from '../../../src/base/log.js'
import { Folder } from '../../../src/node/archive/folder.js'
import { ObjectError } from '../../../src/node/archive/objects.js'
import { Replica } from '../../../src/replica/replica.js'
import { openTables, table } from '../../../src/tables/index.js'
import { folderWith } from '../../support/disk-steps.js'

const OUTAGE = new ObjectError('archive', { why: 'SlowDown', next: 'wait', isPermanent: false })
const DENIED = new ObjectError('archive', { why: 'AccessDenied', next: 'allow it' })

function application(options: object) {
  const db = openTables(
    { dataDir: folderWith(), log: { ...SILENT }, ...options },
    { rows: table() },
  )
  onTestFinished(() => db.close())
  return {
    db,
    add: (key: string) => db.open().then(() => db.write(({ rows }) => rows.set(key, 1))),
    count: () => db.open().then(() => db.read(({ rows }) => rows.count())),
  }
}

function site() {
  const options = { dataDir: folderWith(), archive: folderWith() }
  const put = vi.spyOn(Folder.prototype, 'put')
  onTestFinished(() => put.mockRestore())
  return {
    put,
    start: () => application(options),
    onNewDisk: () => application({ archive: options.archive }),
    archivedRows: () => application({ restoreFrom: options.archive }).count(),
  }
}

it('close retries a transient failure', { tags: 'slow' }, async () => {
  const { put, start, archivedRows } = site()
  for (let i = 0; i < 6; i++) put.mockRejectedValueOnce(OUTAGE)
  const { db, add } = start()
  await add('a')
  await db.close()
  expect(await archivedRows()).toBe(1)
})

it('close uploads a write that another process makes meanwhile', { tags: 'slow' }, async () => {
  const { start, archivedRows } = site()
  const [holder, client] = [start(), start()]
  await holder.add('a')
  await client.add('b')
  const scrub = vi.spyOn(Replica.prototype, 'scrub').mockImplementationOnce(async (_, done) => {
    await client.add('c')
    await client.db.close()
    done(false)
  })
  onTestFinished(() => scrub.mockRestore())
  await holder.db.close()
  expect(await archivedRows()).toBe(3)
})

describe('close with archived', { tags: 'slow' }, () => {
  const ARCHIVED = { archived: true }

  it.each([OUTAGE, DENIED])('rejects after it has closed: $why', async (error) => {
    const { put, start, archivedRows } = site()
    const { db, add } = start()
    await add('a')
    put.mockRejectedValue(error)
    await add('b')
    const rejection = { kind: 'Unavailable', message: expect.stringContaining(error.why) }
    await expect(db.close(ARCHIVED)).rejects.toMatchObject(rejection)
    await expect(db.close(ARCHIVED)).rejects.toMatchObject(rejection)
    await expect(add('c')).rejects.toMatchObject({ kind: 'Closed' })
    put.mockRestore()
    const next = start()
    await next.db.open()
    await next.db.close(ARCHIVED)
    expect(await archivedRows()).toBe(2)
  })

  it.each(['keeps running', 'closes too'])('waits for a holder that %s', async (state) => {
    const { start, archivedRows } = site()
    const [holder, client] = [start(), start()]
    await holder.add('a')
    await client.add('b')
    await Promise.all([
      state === 'closes too' && holder.db.close(ARCHIVED),
      client.db.close(ARCHIVED),
    ])
    expect(await archivedRows()).toBe(2)
  })

  it('rejects if the holder cannot upload', async () => {
    const { put, start } = site()
    const [holder, client] = [start(), start()]
    await holder.add('a')
    put.mockRejectedValue(DENIED)
    await client.add('b')
    await expect(client.db.close(ARCHIVED)).rejects.toMatchObject({ kind: 'Unavailable' })
  })

  it('rejects on a fork', async () => {
    const { start, onNewDisk } = site()
    const first = start()
    await first.add('a')
    await first.db.close(ARCHIVED)
    const stranger = onNewDisk()
    await stranger.add('b')
    const rejection = { kind: 'Unavailable', message: expect.stringContaining('several stores') }
    await expect(stranger.db.close(ARCHIVED)).rejects.toMatchObject(rejection)
    const [holder, client] = [start(), start()]
    await holder.add('c')
    await client.add('d')
    await expect(client.db.close(ARCHIVED)).rejects.toMatchObject(rejection)
    await expect(holder.db.close(ARCHIVED)).rejects.toMatchObject(rejection)
  })

  it('rejects without an archive', async () => {
    await expect(application({}).db.close(ARCHIVED)).rejects.toMatchObject({ kind: 'Invalid' })
  })

  it('starts no node for tables that were never used', async () => {
    const { put, start } = site()
    await start().db.close(ARCHIVED)
    expect(put).not.toHaveBeenCalled()
  })
})

it('a failed assertion stops archiving, but not the node', async () => {
  const { put, start } = site()
  put.mockRejectedValueOnce(new AssertionError('broken invariant'))
  const { db, add } = start()
  await expect
    .poll(() => db.metrics(), { timeout: 30_000 })
    .toContain('quorate_problem{kind="archive-behind"} 1')
  await add('a')
  await expect(db.close({ archived: true })).rejects.toThrow('broken invariant')
  expect(put).toHaveBeenCalledOnce()
})
