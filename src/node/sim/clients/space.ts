/** Clients with large values: up to the store's quota, and faster than snapshots are written. */
import type { EtcdClient } from '../../../client/etcd/client.js'
import { check } from '../../../sim/checkers/violation.js'
import { attempt, type Cluster, QUOTA_BYTES } from '../cluster.js'
import { write } from './keys.js'

/** Longer than a member waits before it clears its alarm. */
const WATCHED_MS = 13_000
const BULK_BYTES = 32 * 1024
/** Enough to fill the log while the second snapshot is written. */
const BULK_WRITES = 400
/** The second snapshot takes some 8 s, longer than a write waits. */
const SNAPSHOT_BYTES_PER_MS = 1_000

/** The alarm stays as long as the rejected write would be rejected again, and ends after that. */
export async function fillStore(cluster: Cluster, client: EtcdClient): Promise<void> {
  const { history, world } = cluster
  const put = () =>
    write(cluster, '/large', (value) => client.put('/large', padded(value, 0.4 * QUOTA_BYTES)))
  const isRaised = async () => (await client.alarms()).alarms.length > 0
  await cluster.until('the store is full', async () => {
    const error = await put()
    return error?.message.includes('space exceeded') === true && (await isRaised())
  })
  cluster.mark('no-space')
  for (const end = world.now + WATCHED_MS; world.now < end; await cluster.sleep(500)) {
    const stays = await attempt(isRaised)
    check(stays !== false, 'no-space', () => 'the alarm has ended, and nothing was freed')
  }
  await cluster.until('the store has space again', async () => {
    await client.delete('/large')
    await attempt(() => client.compact(history.revision))
    return !(await isRaised())
  })
}

/** Writes are slowed down while a snapshot is written, but none fails. */
export async function writeInBulk(cluster: Cluster): Promise<void> {
  const { world } = cluster
  for (const { disk } of cluster.members) disk.snapshotBytesPerMs = SNAPSHOT_BYTES_PER_MS
  const client = cluster.etcd('bulk')
  await cluster.until('the cluster serves', () => client.put('/bulk', 'first'))
  for (let n = 0; n < BULK_WRITES; n++) {
    const [key, sentAt] = [`/bulk/${n}`, world.now]
    const error = await write(cluster, key, (value) => client.put(key, padded(value, BULK_BYTES)))
    check(error === null, 'keeps-writing', () => `write ${n} fails: ${error?.message}`)
    if (world.now - sentAt > 500) cluster.mark('slowed-down')
  }
}

function padded(value: string, length: number): Buffer {
  const bytes = Buffer.alloc(length, ' ')
  bytes.write(value)
  return bytes
}
