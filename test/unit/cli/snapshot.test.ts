import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { status } from '../../../src/cli/commands/snapshot.js'
import { save } from '../../../src/cli/commands/snapshot-save.js'
import { command, put } from '../machine/helpers.js'
import { Member } from '../server/etcd/member.js'
import { run } from './run.js'

const member = new Member(null)
let dir: string
let file: string
let flags: { endpoints: string; commandTimeout: number; dialTimeout: number }
let close: () => Promise<void>
let printed = ''

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'quorate-save-'))
  file = join(dir, 'backup.db')
  for (let i = 0; i < 500; i++)
    member.apply(command.put(put({ key: `k${i}`, value: 'v'.repeat(900) })))
  const served = await member.serve()
  close = served.close
  flags = { endpoints: served.channel.endpoint, commandTimeout: 5_000, dialTimeout: 1_000 }
})

beforeEach(() => {
  printed = ''
  vi.spyOn(process.stdout, 'write').mockImplementation((text) => {
    printed += text
    return true
  })
  vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  return () => vi.restoreAllMocks()
})

afterAll(async () => {
  await close()
  rmSync(dir, { recursive: true, force: true })
})

test('saves a complete backup from the first endpoint that answers', async () => {
  await save(file, { ...flags, endpoints: `127.0.0.1:1,${flags.endpoints}` })
  expect(printed).toBe(`Snapshot saved at ${file}\n`)
  printed = ''
  status(file, { writeOut: 'json' })
  expect(JSON.parse(printed)).toMatchObject({ revision: 501, version: '3.6.0' })
})

test('keeps the old file if no member answers', async () => {
  writeFileSync(file, 'the old one')
  member.caughtUp = false
  await expect(save(file, flags)).rejects.toThrow(/no quorum since its start/)
  member.caughtUp = true
  expect(readFileSync(file, 'utf8')).toBe('the old one')
  expect(readdirSync(dir)).toEqual(['backup.db'])
})

test('names the directory that is missing', async () => {
  const nowhere = join(dir, 'none', 'backup.db')
  await expect(save(nowhere, flags)).rejects.toMatchObject({
    exitCode: 2,
    message: `${nowhere} cannot be written: there is no directory ${join(dir, 'none')}`,
  })
})

test('restores into the directory that serve would use, or warns', { tags: 'slow' }, async () => {
  await save(file, flags)
  const [served, other] = [join(dir, 'served'), join(dir, 'other')]
  const env = { ETCD_NAME: 'n7', ETCD_DATA_DIR: served }
  const found = await run(['snapshot', 'restore', file], { env })
  expect(found.stdout).toContain(`Restored n7 in ${served}`)
  expect(found.stderr).not.toContain('ETCD_DATA_DIR')
  const named = await run(['snapshot', 'restore', file, '--data-dir', other], { env })
  expect(named.stderr).toContain(`${served} (ETCD_DATA_DIR)`)
  const beside = await run(['serve', '--data-dir', join(dir, 'empty')], { env })
  expect([beside.code, beside.stderr]).toEqual([7, expect.stringContaining(served)])
})

test('does not restore for Raft by default if it is given a cluster file', async () => {
  await save(file, flags)
  const target = ['--data-dir', join(dir, 'replica'), '--cluster-file', 'cluster.json']
  const { code, stderr } = await run(['snapshot', 'restore', file, ...target])
  expect([code, stderr]).toEqual([2, expect.stringContaining('add --protocol pbft')])
  expect(readdirSync(dir)).not.toContain('replica')
})
