import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { nodeFileSystem } from '../../../src/node/host/file-system.js'
import type { Done, File } from '../../../src/wal/file-system.js'

const outcome = <T>(act: (done: Done<T>) => void) =>
  new Promise<T>((resolve, reject) =>
    act((error, value) => (error ? reject(error) : resolve(value!))),
  )

test.each([0, 8_192, 10_000])('reads past the cache return any range of %i bytes', async (size) => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  const content = randomBytes(size)
  writeFileSync(join(dir, 'file'), content)
  const file = await outcome<File>((done) => nodeFileSystem.openUncached?.(join(dir, 'file'), done))
  for (const at of [0, 96, 4_096, 9_999, 20_000])
    for (const length of [0, 1, 4_096, 30_000]) {
      const bytes = await outcome<Uint8Array>((done) => file.read(at, length, done))
      expect(content.subarray(at, at + length).equals(bytes), `${length} at ${at}`).toBe(true)
    }
  await outcome((done) => file.close(done))
})
