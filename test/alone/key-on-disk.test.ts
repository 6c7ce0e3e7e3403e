import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { writeKeyFile } from '../../src/cli/new-file.js'
import { lacks } from '../support/facilities.js'

const { synced } = vi.hoisted(() => ({ synced: new Set<string>() }))

vi.mock('node:fs', async (original) => {
  const fs = await original<typeof import('node:fs')>()
  const opened = new Map<number, string>()
  const openSync = (...args: Parameters<typeof fs.openSync>) => {
    const fd = fs.openSync(...args)
    opened.set(fd, String(args[0]))
    return fd
  }
  const fsyncSync = (fd: number) => {
    fs.fsyncSync(fd)
    synced.add(opened.get(fd) ?? '')
  }
  return { ...fs, openSync, fsyncSync }
})

it.skipIf(lacks('directory syncs'))('a new key file and its name are on disk', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-key-'))
  const file = join(folder, 'new.key')
  writeKeyFile(file, 'a key')
  rmSync(folder, { recursive: true })
  expect(synced).toEqual(new Set([file, folder]))
})
