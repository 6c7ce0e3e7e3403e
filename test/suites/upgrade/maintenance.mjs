// Once its upgrade is finished, a PBFT cluster has a quota, compaction and confirmed backups without any client key.
import { equal, match, ok, rejects } from 'node:assert/strict'
import { join } from 'node:path'
import { annFlags, programOf, quorate, TIMEOUT_MS } from '../../released/clusters.mjs'

const QUOTA_BYTES = 8_000_000
const LARGE = 'x'.repeat(QUOTA_BYTES / 40)
export const MAINTENANCE_FLAGS = [
  ...['--auto-compaction-retention', '2s'],
  ...['--quota-backend-bytes', String(QUOTA_BYTES), '--enable-fault-injection'],
]
const CALL = { timeoutMs: TIMEOUT_MS }

export async function checkMaintenance(cluster, builds) {
  await checkConfirmed(cluster, builds)
  await checkCompaction(cluster)
  await checkQuota(cluster)
}

async function checkConfirmed(cluster, { before, now }) {
  await cluster.client.setByzantine(cluster.endpoint('n1'), ['wrong-backups'])
  const { header } = await cluster.client.put('before', 'the backup', CALL)
  const file = join(cluster.root, 'backup.db')
  const saving = cluster.spawn(process.execPath, [
    ...[programOf(now), 'snapshot', 'save', file, ...annFlags(cluster)],
    ...['--endpoints', cluster.endpoints.join(), '--command-timeout', `${TIMEOUT_MS}ms`],
  ])
  equal(await saving.exited(), 0, saving.log)
  match(saving.log, /n1 .* has a false backup/)
  match(saving.log, /confirmed by n[23], n[34]/)
  const { revision } = JSON.parse(await quorate(before, 'snapshot', 'status', file, '-w', 'json'))
  ok(revision >= header.revision)
}

async function checkCompaction(cluster) {
  const { revision } = (await cluster.client.put('old', 'history', CALL)).header
  // A compaction keeps the newest revision.
  await cluster.client.put('old', 'value', CALL)
  await cluster.until('a compaction', () =>
    cluster.client.range('old', { revision }).then(
      () => null,
      (error) => /compacted/.test(error.message) || null,
    ),
  )
}

/** The store fills, and takes writes again after a deletion. */
async function checkQuota(cluster) {
  const { client } = cluster
  await rejects(async () => {
    for (let i = 0; i * LARGE.length < 2 * QUOTA_BYTES; i++)
      await client.put(`large/${i}`, LARGE, CALL)
  }, /space exceeded/)
  await client.del('large/', { prefix: true, ...CALL })
  await cluster.until('space', () => client.put('large/again', LARGE).catch(() => null))
}
