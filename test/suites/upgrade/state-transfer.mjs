// PBFT replicas of a release and of this build fetch snapshots from each other before the upgrade is finished.
import { equal, ok } from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { snapshotName } from '../../../dist/wal/snapshot-file.js'
import { command, programOf, startAll } from '../../released/clusters.mjs'

export const TRANSFER_OPTIONS = { flags: ['--snapshot-count', '16'] }

export async function transferBetweenBuilds(cluster, { before, now }) {
  await startAll(cluster)
  await command(cluster, before, 'upgrade', 'finish')
  // Snapshots then have several frames of compacted keys, besides those of events.
  await command(cluster, before, 'compaction', String(await writeThroughSnapshots(cluster, 3)))
  await fetchState(cluster, now)
  for (const node of cluster.nodes.slice(0, -1)) await node.restart({ program: programOf(now) })
  await fetchState(cluster, before)
  await cluster.nodes.at(-1).restart({ program: programOf(now) })
  await command(cluster, now, 'upgrade', 'finish')
  await fetchState(cluster, now)
}

/** Leaves the last replica behind the log of the others, and restarts it with this build. */
async function fetchState(cluster, build) {
  const node = cluster.nodes.at(-1)
  await node.stop('SIGTERM')
  await writeThroughSnapshots(cluster, 3)
  await node.restart({ program: programOf(build) })
  await cluster.converged()
  const { counters } = await cluster.statusOf(node.name)
  const count = (name) => counters.find((one) => one.name === name)?.value ?? 0
  ok(count('state_parts_fetched') > 0, 'it has fetched no snapshot')
  equal(count('state_lies_seen'), 0)
  await writeThroughSnapshots(cluster, 1)
  await expectEqualSnapshots(cluster)
}

/** Writes until the first replica has taken so many snapshots. Returns the last revision. */
async function writeThroughSnapshots(cluster, count) {
  const indices = new Set()
  for (;;) {
    const { header } = await cluster.client.put(randomBytes(8).toString('hex'), randomBytes(5_000))
    const status = await cluster.until('a status', () => cluster.statusOf(cluster.names[0]))
    if (indices.add(status.snapshotIndex).size > count) return header.revision
  }
}

/** Replicas can certify each other's files only if both builds write the same bytes. */
async function expectEqualSnapshots(cluster) {
  const index = await cluster.until('snapshots of one index', async () => {
    const indices = new Set((await cluster.status()).map(({ snapshotIndex }) => snapshotIndex))
    if (indices.size === 1) return [...indices][0]
    await cluster.client.put('filler', '')
    return null
  })
  const [first, ...others] = cluster.nodes.map(({ dataDir }) =>
    readFileSync(join(dataDir, 'snap', snapshotName(index))),
  )
  for (const file of others) ok(file.equals(first), `the snapshots at ${index} differ`)
}
