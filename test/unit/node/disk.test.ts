import { mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { availableBytes, type Disk, realDisk } from '../../../src/node/host/disk.js'
import { MachineDisk } from '../../../src/self-test/nodes/disk.js'
import { Runtime } from '../../../src/self-test/nodes/runtime.js'
import { World } from '../../../src/sim/world.js'

async function moveAside(disk: Disk, root: string, afterwards = () => {}): Promise<void> {
  for (const folder of ['wal', 'aside']) await disk.makeDirectory(`${root}/${folder}`)
  for (const file of ['wal/1', 'wall', 'id']) await disk.replace(`${root}/${file}`, file)
  for (const name of ['wal', 'id']) await disk.rename(`${root}/${name}`, `${root}/aside/${name}`)
  afterwards()
  expect((await disk.list(root)).sort()).toEqual(['aside', 'wall'])
  for (const file of ['wal/1', 'id']) expect(await disk.read(`${root}/aside/${file}`)).toBe(file)
  await expect(disk.rename(`${root}/wal`, `${root}/x`)).rejects.toMatchObject({ code: 'ENOENT' })
}

it('the real disk renames files and folders', async () => {
  const root = mkdtempSync(join(tmpdir(), 'quorate-disk-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  await moveAside(realDisk, root)
})

it.each([
  [{ bsize: 1_048_576, frsize: 4_096 }, 40_960],
  [{ bsize: 512, frsize: 0 }, 5_120],
  [{ bsize: 512 }, 5_120],
])('ten free blocks with %o are %i bytes', (sizes, bytes) => {
  const { type, blocks, bfree, files, ffree } = statfsSync(tmpdir())
  expect(availableBytes({ type, blocks, bfree, files, ffree, bavail: 10, ...sizes })).toBe(bytes)
})

it('the simulated disk renames files and folders, and a power loss keeps that', async () => {
  const world = new World(1, null)
  const runtime = new Runtime(world)
  const disk = new MachineDisk(world, 1)
  disk.process = runtime.outside
  await runtime.run(() => moveAside(disk, '/data', () => disk.files.crash(world.random)))
  expect(runtime.failure).toBeNull()
})
