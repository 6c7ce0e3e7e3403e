/** Whatever a killed restore leaves is either refused, restored again, or complete. */
import fs, {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  promises,
  readdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, expect, it, vi } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { readContents } from '../../../src/node/directory/directory-contents.js'
import { soleConfig } from '../../../src/node/sole-node.js'
import { restoreMember } from '../../../src/node/start/restore-member.js'
import { planStart } from '../../../src/node/start-plan.js'
import { openTables } from '../../../src/tables/index.js'
import { backupOf } from '../backup/helpers.js'

/** Calls `listener` after each removal, and each move into `dir`, until the result is called. */
function afterEachChange(dir: string, listener: () => void): () => void {
  const [{ rm }, { rename }] = [promises, fs]
  const spies = [
    vi.spyOn(promises, 'rm').mockImplementation((...args) => rm(...args).finally(listener)),
    vi.spyOn(fs, 'rename').mockImplementation((from, to, done) =>
      rename(from, to, (error) => {
        if (dirname(String(to)) === dir) listener()
        done(error)
      }),
    ),
  ]
  syncBuiltinESMExports()
  return () => {
    for (const spy of spies) spy.mockRestore()
    syncBuiltinESMExports()
  }
}

const root = mkdtempSync(join(tmpdir(), 'quorate-interrupted-'))
afterAll(() => rmSync(root, { recursive: true }))
const file = join(root, 'backup.db')
writeFileSync(file, backupOf(new KvMachine()))

function restore(dataDir: string, check = (): void => {}): Promise<unknown> {
  const owner = { clusterId: 'c', nodeId: 'n1', protocol: 'raft' } as const
  const options = { skipHashCheck: true, warn: () => {}, check }
  return restoreMember(file, { dataDir, owner, members: ['n1'] }, options)
}

/** Restores, and returns copies of the directory as a kill at each step would leave it. */
async function killedCopies(dataDir: string): Promise<string[]> {
  const copies: string[] = []
  const copy = (): void => {
    const to = join(mkdtempSync(join(root, 'killed-')), 'data')
    cpSync(dataDir, to, { recursive: true })
    copies.push(to)
  }
  let stop = (): void => {}
  // Start with the reading of the backup. A kill before that is one before the restore.
  await restore(dataDir, () => {
    stop = afterEachChange(dataDir, copy)
    copy()
  }).finally(() => stop())
  return copies
}

it.each([
  ['a first restore', []],
  ['a repeated restore', ['restoring/node.json', 'snap/old']],
])('no node starts empty after %s was killed', async (name, leftovers) => {
  const first = join(root, name)
  for (const path of leftovers) {
    mkdirSync(join(first, path, '..'), { recursive: true })
    writeFileSync(join(first, path), '')
  }
  const copies = await killedCopies(first)
  const unfinished = copies.filter((copy) => readContents(copy).type !== 'Member')
  expect(unfinished.length).toBeGreaterThanOrEqual(3)
  for (const dataDir of unfinished) {
    expect(() => soleConfig({ dataDir, log: SILENT })).toThrow('has not finished')
    const config = soleConfig({ dataDir, log: SILENT, restoreFrom: file })
    expect(planStart(config, readContents(dataDir)).type).toBe('Restore')
    await restore(dataDir)
    expect(readContents(dataDir).type).toBe('Member')
  }
})

it('tables reject an unfinished restore, and leave its directory unchanged', async () => {
  const dataDir = join(root, 'tables')
  mkdirSync(join(dataDir, 'restoring'), { recursive: true })
  const db = openTables({ dataDir }, {}, { onError: () => {} })
  await expect(db.open()).rejects.toMatchObject({ kind: 'Refused' })
  await db.close()
  expect(readdirSync(dataDir)).toEqual(['restoring'])
})

it('a rejected backup leaves no directory', async () => {
  const rejected = restore(join(root, 'new', 'data'), () => {
    throw new Error('another machine')
  })
  await expect(rejected).rejects.toThrow('another machine')
  expect(existsSync(join(root, 'new'))).toBe(false)
})
