/** A second HolderFile on one path stands for a process that the kernel's lock does not exclude. */
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createNode } from '../../../src/index.js'
import { TAKEOVER_FILE } from '../../../src/node/directory/files.js'
import { HolderFile } from '../../../src/node/directory/holder-file.js'
import { DirectoryLock } from '../../../src/node/directory/lock.js'
import { LockedDisk } from '../../../src/node/directory/locked-disk.js'
import { realDisk } from '../../../src/node/host/disk.js'
import { folderWith } from '../../support/disk-steps.js'

async function locked(dir: string): Promise<DirectoryLock> {
  const lock = await DirectoryLock.take(dir)
  onTestFinished(() => lock.release())
  return lock
}

async function acquired(dir: string): Promise<HolderFile> {
  const file = new HolderFile(dir, undefined)
  await file.acquire()
  return file
}

function moveToOtherMount(dir: string): void {
  const path = join(dir, 'lock')
  writeFileSync(path, readFileSync(path, 'utf8').replaceAll('"directory":"', '"directory":"9'))
}

it('refuses a directory whose holder is alive on another mount', async () => {
  const dir = folderWith()
  const lock = await locked(dir)
  moveToOtherMount(dir)
  await expect(acquired(dir)).rejects.toThrow(`in use by process ${process.pid}`)
  expect(lock.isTakenOver()).toBe(false)
})

it('replaces a killed holder on the same mount without a probe', async () => {
  const dir = folderWith()
  await acquired(dir)
  await locked(dir)
  expect(existsSync(join(dir, TAKEOVER_FILE))).toBe(false)
})

it('opens a copy of a directory that is in use', { tags: 'slow' }, async () => {
  const [dir, copy] = [folderWith(), folderWith()]
  const original = await locked(dir)
  cpSync(join(dir, 'lock'), join(copy, 'lock'))
  expect([(await locked(copy)).isTakenOver(), original.isTakenOver()]).toEqual([false, false])
})

it('shows a frozen holder a takeover by a process that has exited', { tags: 'slow' }, async () => {
  const dir = folderWith()
  const frozen = await acquired(dir)
  moveToOtherMount(dir)
  const newcomer = await acquired(dir)
  newcomer.remove()
  frozen.refresh()
  expect(frozen.isTakenOver()).toBe(true)
})

it('repeats a probe that was interrupted', { tags: 'slow' }, async () => {
  const [dir, interrupted] = [folderWith(), folderWith()]
  await acquired(dir)
  moveToOtherMount(dir)
  const probing = acquired(dir)
  cpSync(dir, interrupted, { recursive: true })
  await Promise.all([probing, acquired(interrupted)])
  expect(readdirSync(interrupted).sort()).toEqual(['lock', TAKEOVER_FILE])
})

it('checks the lock once for a batch, and again after a slow sync', async () => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => now.mockRestore())
  const dir = folderWith('log')
  const isTakenOver = vi.fn(() => false)
  const { files } = new LockedDisk(realDisk, dir, { release: async () => {}, isTakenOver })
  const file = (await promisify(files.open)(join(dir, 'log'), 'existing'))!
  await promisify(file.write)(0, Uint8Array.of(1))
  await promisify(file.datasync)()
  file.writeNow(0, Uint8Array.of(1))
  expect(isTakenOver).toHaveBeenCalledTimes(1)
  const syncing = promisify(file.datasync)()
  isTakenOver.mockReturnValue(true)
  now.mockReturnValue(2_000)
  await expect(syncing).rejects.toMatchObject({ code: 'DIRECTORY_LOST' })
  await promisify(file.close)()
})

it("fails writes and syncs after a takeover, and leaves the new holder's file", async () => {
  const dir = folderWith('log')
  const lock = await locked(dir)
  const { files } = new LockedDisk(realDisk, dir, lock)
  const file = (await promisify(files.open)(join(dir, 'log'), 'existing'))!
  rmSync(join(dir, 'lock'))
  await promisify(file.datasync)()
  const newcomer = await acquired(dir)
  const lost = { code: 'DIRECTORY_LOST' }
  await expect(promisify(file.write)(0, Uint8Array.of(1))).rejects.toMatchObject(lost)
  expect(file.writeNow(0, Uint8Array.of(1))).toMatchObject(lost)
  await expect(promisify(file.datasync)()).rejects.toMatchObject(lost)
  await promisify(file.close)()
  lock.publish({})
  await lock.release()
  expect(readFileSync(join(dir, 'log'), 'utf8')).toBe('log')
  expect([existsSync(join(dir, 'lock')), newcomer.isTakenOver()]).toEqual([true, false])
})

it.each(['idle', 'writing'])('stops a node that is taken over while it is %s', async (state) => {
  const dataDir = folderWith()
  const node = await createNode({ dataDir, limits: { segmentBytes: 65_536 } })
  onTestFinished(() => node.close())
  const failed = new Promise((resolve) => node.on('failed', resolve))
  await node.client.put('before', '')
  await acquired(dataDir)
  if (state === 'writing') await expect(node.client.put('after', '')).rejects.toThrow()
  expect(String(await failed)).toContain('taken over')
})
