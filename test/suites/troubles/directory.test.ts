/** The alerts of a program that has only a directory, from `db.metrics()` of the holder and over its socket. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { type DirectoryOptions, openTables, table } from '../../../src/tables/index.js'
import { embedded } from '../../process/support/embedded-nodes.js'
import { alertsIn, POLL, scrapeOf } from './signs.js'

const log = { info() {}, warn() {}, error() {} }

function program(root: string, options: Partial<DirectoryOptions>) {
  const place = { dataDir: join(root, 'data'), ...options, log } as DirectoryOptions
  const both = ['/one/', '/other/'].map((prefix) =>
    openTables(place, { rows: table<string>() }, { prefix, onError() {} }),
  )
  onTestFinished(async () => void (await Promise.all(both.map((db) => db.close()))))
  const alerts = async (db: (typeof both)[number]) => {
    const text = await db.metrics()
    execFileSync('promtool', ['check', 'metrics'], { input: text })
    return alertsIn({ root }, [scrapeOf('program', text)])
  }
  const fires = async (...names: string[]) => {
    for (const db of both) await expect.poll(() => alerts(db), POLL).toEqual(names)
  }
  return { db: both[0]!, fires }
}

it('an archive that fails, until it is mended', async () => {
  const { root } = await embedded(1)
  const { fires } = program(root, { archive: join(root, 'volume/archive') })
  await fires('QuorateArchiveBehind')
  mkdirSync(join(root, 'volume'))
  await fires()
})

it('a full store', async () => {
  const { root } = await embedded(1)
  const { db, fires } = program(root, { limits: { quotaBytes: 1e6 } })
  await expect(async () => {
    for (let n = 0; n < 100; n++) await db.write(({ rows }) => rows.set(`${n}`, 'x'.repeat(30_000)))
  }).rejects.toThrow()
  await fires('QuorateStoreFull')
})

it('a full disk', async () => {
  const { root } = await embedded(1)
  await program(root, { limits: { diskReserveBytes: 2 ** 50 } }).fires(
    'QuorateDiskFull',
    'QuorateStoreFull',
  )
})

it('a node that cannot start', async () => {
  const { root } = await embedded(1)
  await program(root, { restoreFrom: join(root, 'missing.db') }).fires('QuorateStoreUnreachable')
})

it('a node that waits for its cluster', async () => {
  const { root, peers } = await embedded(3)
  const clusterSecretFile = join(root, 'secret')
  writeFileSync(clusterSecretFile, '0123456789abcdef'.repeat(4), { mode: 0o600 })
  const member = { name: 'n1', peers, listenPeer: peers.n1!, clusterSecretFile, autoJoin: true }
  await program(root, member).fires('QuorateNotJoined', 'QuorateStoreUnreachable')
})
