/** Clients that fill the store to its quota, or write faster than snapshots are saved. */
import type { EtcdClient } from '../../../client/etcd/client.js'
import { DEFAULT_LIMITS } from '../../../node/config.js'
import { check } from '../../../sim/checkers/violation.js'
import { attempt, type Cluster, QUOTA_BYTES } from '../cluster.js'
import { write } from './keys.js'

/** How long the NOSPACE alarm is observed. It exceeds the delay after which a member clears it. */
const WATCHED_MS = 13_000
/** The capacity of a small disk, beyond the space that a node keeps in reserve. */
const DISK_BYTES = 448 * 1024
const BULK_BYTES = 32 * 1024
/** The number of bulk writes: enough to fill the log while the second snapshot is written. */
const BULK_WRITES = 400
/** At this rate the second snapshot takes about 8 s, which exceeds a write's timeout. */
const SNAPSHOT_BYTES_PER_MS = 1_000

/** Fills the store. The NOSPACE alarm must last until the rejected write fits, and then clear. */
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

/**
 * Fills the store with long keys, up to its quota or until the disks are full, and empties it by
 * etcd's recipe. Writes have to be accepted again, and the files have to shrink.
 */
export async function fillAndEmpty(cluster: Cluster, client: EtcdClient): Promise<void> {
  const { history, world, members } = cluster
  const hasSmallDisks = world.chance(0.5)
  const put = (key: string) => write(cluster, key, (value) => client.put(key, value))
  const keyBytes = cluster.one(1_500, 6_000)
  const free = async (): Promise<void> => {
    const revision = history.highest
    await cluster.until('the watch has seen the deletion', () => history.revision >= revision)
    await cluster.until('the history is compacted', async () => {
      const result = await attempt(() => client.compact(revision))
      return !(result instanceof Error) || result.message.includes('has been compacted')
    })
    for (const { label, endpoint } of members)
      await cluster.until(`${label} is defragmented`, () =>
        client.defragment(endpoint).then(() => true),
      )
  }
  if (hasSmallDisks)
    for (const { disk } of members)
      disk.capacityBytes = DEFAULT_LIMITS.diskReserveBytes + DISK_BYTES
  let keys = 0
  await cluster.until('the store is full', async () => {
    const next = () => put(`/long/${keys++}/`.padEnd(keyBytes, '.'))
    const errors = await Promise.all(Array.from({ length: 16 }, next))
    return errors.some((error) => error?.message.includes('space exceeded'))
  })
  for (const isLast of [false, true]) {
    // Delete twice: writes with an unknown outcome may commit after the first deletion.
    const { header } = await cluster.until('the keys are deleted', () =>
      client.delete('/long/', { prefix: true }),
    )
    history.told(header?.revision ?? 0)
    await free()
    await cluster.until('a write is accepted again', async () => {
      await client.disarm()
      return (await put(`/emptied/${isLast}`)) === null
    })
  }
  // Compact and defragment again if needed: a member that was cut off has missed the compaction.
  await cluster.until('the files are small again', async () => {
    if (members.every(({ disk }) => disk.bytesIn('snap') < QUOTA_BYTES / 2)) return true
    await free()
    return false
  })
  cluster.mark(hasSmallDisks ? 'disk-emptied' : 'store-emptied')
  for (const { disk } of members) disk.capacityBytes = null
}

/** Checks that writes may be throttled during a slow snapshot, but never fail. */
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
