// A PBFT cluster of 0.5.0 keeps its files and flags. It is upgraded under load and goes back. Once the upgrade is
// finished it has a quota, compaction and confirmed backups, whether or not its replicas have a client key.
import { deepEqual, equal, match, ok, rejects } from 'node:assert/strict'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { VERSION } from '../../../dist/base/version.js'
import {
  command,
  formatsOf,
  pkiFile,
  programOf,
  quorate,
  startAll,
  TIMEOUT_MS,
} from '../../released/clusters.mjs'
import { checkWayBack, restartAll } from './rolling.mjs'
import { whileClientsWrite } from './writer.mjs'

const QUOTA_BYTES = 8_000_000
const LARGE = 'x'.repeat(QUOTA_BYTES / 40)
const FLAGS = [
  ...['--snapshot-count', '300', '--auto-compaction-retention', '2s'],
  ...['--quota-backend-bytes', String(QUOTA_BYTES), '--enable-fault-injection'],
]
const CALL = { timeoutMs: TIMEOUT_MS }

export const MAINTAINED = [false, true].map((isKeyless) => ({
  name: `maintenance-${isKeyless ? 'without' : 'with'}-client-keys`,
  options: { isKeyless, flags: FLAGS },
  work: (cluster, builds) => upgradeMaintained(cluster, builds, isKeyless),
}))

async function upgradeMaintained(cluster, builds, isKeyless) {
  const { before, now } = builds
  const upgrade = async () => {
    // Both releases execute the command of this backup, and must keep the same answer.
    await restartAll({ nodes: cluster.nodes.slice(0, 2) }, now)
    await checkUnconfirmed(cluster, now, isKeyless)
    await restartAll({ nodes: cluster.nodes.slice(2) }, now)
    await checkUnconfirmed(cluster, now, isKeyless)
    if (isKeyless) await untilUnfinished(cluster, true)
    await restartAll(cluster, before)
    await restartAll(cluster, now)
    await command(cluster, now, 'upgrade', 'finish', ...keysOf(cluster))
    await untilUnfinished(cluster, false)
    await checkConfirmed(cluster, builds)
    await checkCompaction(cluster)
  }
  await startAll(cluster)
  await whileClientsWrite(cluster, before, upgrade, { hasEtcd: !isKeyless })
  await checkQuota(cluster)
  await checkWayBack(cluster, builds, formatsOf(VERSION))
  await cluster.converged()
  const diverged = (await cluster.status()).map(({ pbft }) => pbft.diverged)
  deepEqual(diverged, [false, false, false, false])
}

function keysOf(cluster) {
  return [
    '--cluster-file',
    pkiFile(cluster, 'cluster.json'),
    '--signing-key',
    pkiFile(cluster, 'ann.key'),
  ]
}

function untilUnfinished(cluster, isReported) {
  return cluster.until(`the problem upgrade-unfinished to be ${isReported}`, async () => {
    const status = await cluster.statusOf('n1')
    const problems = status && (status.advisories?.problems ?? [])
    return problems?.some(({ kind }) => kind === 'upgrade-unfinished') === isReported || null
  })
}

async function save(cluster, build) {
  const file = join(cluster.root, 'backup.db')
  rmSync(file, { force: true })
  const saving = cluster.spawn(process.execPath, [
    ...[programOf(build), 'snapshot', 'save', file, ...keysOf(cluster)],
    ...['--endpoints', cluster.endpoints.join(), '--command-timeout', `${TIMEOUT_MS}ms`],
  ])
  const isSaved = (await saving.exited()) === 0
  equal(existsSync(file), isSaved, saving.log)
  return { file, isSaved, log: saving.log }
}

/** As in 0.5.0, only a replica with a client key gives a backup. */
async function checkUnconfirmed(cluster, build, isKeyless) {
  const { isSaved, log } = await save(cluster, build)
  match(log, /one replica and is unconfirmed.*upgrade finish/)
  equal(isSaved, !isKeyless, log)
}

async function checkConfirmed(cluster, { before, now }) {
  await cluster.client.setByzantine(cluster.endpoint('n1'), ['wrong-backups'])
  const { header } = await cluster.client.put('before', 'the backup', CALL)
  const { file, log } = await save(cluster, now)
  match(log, /n1 .* has a false backup/)
  match(log, /confirmed by n[23], n[34]/)
  const { revision } = JSON.parse(await quorate(before, 'snapshot', 'status', file, '-w', 'json'))
  ok(revision >= header.revision)
}

async function checkCompaction(cluster) {
  const { revision } = (await cluster.client.put('old', 'history', CALL)).header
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
