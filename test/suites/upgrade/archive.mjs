// A cluster with tables under load has an archive. Each build continues what the other has written, and restores it.
import { deepEqual, ok } from 'node:assert/strict'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { command, quorate, startAll, TIMEOUT_MS } from '../../released/clusters.mjs'
import { restartAll } from './rolling.mjs'
import { whileInstancesWork } from './tables.mjs'

const CALL = { timeoutMs: TIMEOUT_MS }

/** Over PBFT, only a backup takes a write to the archive. */
export function archiveFlags({ root, protocol }) {
  const interval = protocol === 'pbft' ? ['--archive-backup-interval', '5s'] : []
  return ['--archive', join(root, 'archive'), ...interval]
}

export async function upgradeArchived(cluster, { before, now }) {
  const archive = join(cluster.root, 'archive')
  const revisions = []
  await startAll(cluster)
  await whileInstancesWork(cluster, [before, now], async () => {
    for (const build of [now, before, now]) {
      revisions.push(await archiveWrite(cluster, now, archive))
      await restartAll(cluster, build)
    }
    await command(cluster, now, 'upgrade', 'finish')
    revisions.push(await archiveWrite(cluster, now, archive))
  })
  for (const build of [before, now]) {
    await quorate(build, 'snapshot', 'list', archive, '--verify')
    for (const revision of revisions) await checkRestore(cluster, build, archive, revision)
  }
}

/** Returns a revision that the archive can restore, and that has this write. */
async function archiveWrite(cluster, build, archive) {
  const { header } = await cluster.client.put('/mark', '', CALL)
  return await cluster.until(`revision ${header.revision} in the archive`, async () => {
    const list = await quorate(build, 'snapshot', 'list', archive, '--json').catch(() => '[]')
    const spans = JSON.parse(list)
    ok(new Set(spans.map(({ branch }) => branch)).size <= 1, list)
    return spans.find(({ to }) => to.revision >= header.revision)?.to.revision ?? null
  })
}

async function checkRestore(cluster, build, restoreFrom, revision) {
  const { createNode } = await import(join(build, 'dist/index.js'))
  const dataDir = mkdtempSync(join(cluster.root, 'restored-'))
  const node = await createNode({ dataDir, restoreFrom, restoreRevision: revision })
  const restored = await node.client.range('/', { prefix: true }).finally(() => node.close())
  const original = await cluster.client.range('/', { prefix: true, revision, ...CALL })
  ok(original.kvs.some(({ key }) => String(key) === '/mark'))
  deepEqual(restored.kvs.map(contentOf), original.kvs.map(contentOf))
}

function contentOf({ key, value, modRevision }) {
  return [Buffer.from(key).toString('hex'), Buffer.from(value).toString('hex'), modRevision]
}
