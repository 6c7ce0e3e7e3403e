/** Clients that write, read, watch and compact a few keys. */
import { isDeepStrictEqual } from 'node:util'
import type { Client } from '../../../client/client.js'
import { ClientError, CompactedError } from '../../../client/errors.js'
import type { EtcdClient } from '../../../client/etcd/client.js'
import { compare, op } from '../../../client/etcd/txn.js'
import type { RangeResponse } from '../../../gen/etcd/api/etcdserverpb/rpc.js'
import { check } from '../../../sim/checkers/violation.js'
import { attempt, type Cluster } from '../cluster.js'
import { changeOf, withoutPadding } from '../history.js'

const KEYS = ['/k/a', '/k/b', '/k/c']

interface Answer {
  readonly header: { readonly revision: number } | undefined
}

const revisionOf = ({ header }: Answer): number => header?.revision ?? 0

/** Writes a unique value with `send`, which returns null if it wrote nothing. Returns any error. */
export async function write(
  { history, world }: Cluster,
  key: string,
  send: (value: string) => Promise<Answer | null>,
): Promise<Error | null> {
  const [floor, value] = [history.highest, history.newValue()]
  world.tell(() => `client writes ${key}=${value}`)
  const answer = await attempt(() => send(value))
  const told = answer instanceof Error ? answer.message : `revision ${answer?.header?.revision}`
  world.tell(() => `client is told of ${value}: ${told}`)
  if (answer === null) history.rejected(value)
  else if (!(answer instanceof Error))
    history.wrote({ key, value, revision: revisionOf(answer) }, floor)
  else if (answer instanceof ClientError && answer.kind !== 'Indeterminate') {
    history.operations.failed++
    history.rejected(value)
  } else history.operations.unknown++
  return answer instanceof Error ? answer : null
}

/**
 * Reads and checks a key. Returns its revision, or null if the read fails. `floor` is the oldest
 * revision that the read may see.
 */
async function read(
  { history }: Cluster,
  key: string,
  floor: number,
  send: () => Promise<RangeResponse>,
): Promise<number | null> {
  const answer = await attempt(send)
  if (answer instanceof Error) {
    history.operations.failed++
    return null
  }
  const [found] = answer.kvs
  const value = found === undefined ? null : withoutPadding(found.value)
  history.read({ key, value, revision: revisionOf(answer) }, floor)
  return found?.modRevision ?? 0
}

export async function useKeys(cluster: Cluster, client: EtcdClient | Client): Promise<void> {
  const { history, world } = cluster
  while (await cluster.pause(cluster.plan.load === 'sparse' ? 400 : 150)) {
    const key = cluster.one(...KEYS)
    const padding = ' '.repeat(world.chance(0.05) ? world.int(1, 5_000) : 0)
    const kind = world.int(1, 10)
    if (kind <= 4) await write(cluster, key, (value) => client.put(key, value + padding))
    else if (kind <= 7 || !('watch' in client))
      await read(cluster, key, history.highest, () => client.range(key))
    else if (kind === 8)
      await read(cluster, key, 0, () => client.range(key, { serializable: true }))
    else if (kind === 9) await swap(cluster, client, key)
    else await remove(cluster, client, key)
  }
}

async function swap(cluster: Cluster, client: EtcdClient, key: string): Promise<void> {
  const { history } = cluster
  const expected = await read(cluster, key, history.highest, () => client.range(key))
  if (expected === null) return
  await write(cluster, key, async (value) => {
    const same = client.txn().if(compare.modRevision(key, '=', expected))
    const answer = await same.success(op.put(key, value)).commit()
    const comparedAt = revisionOf(answer) - (answer.succeeded ? 1 : 0)
    history.at(comparedAt, () => {
      const last = history.lastOf(key, comparedAt)
      const found = last === null || last.value === null ? 0 : last.revision
      check(
        answer.succeeded === (found === expected),
        'compare',
        () => `${key} has revision ${found}, and comparing with ${expected} is ${answer.succeeded}`,
      )
    })
    return answer.succeeded ? answer : null
  })
}

async function remove({ history }: Cluster, client: EtcdClient, key: string): Promise<void> {
  const floor = history.highest
  const answer = await attempt(() => client.delete(key))
  if (answer instanceof Error) return
  const change = { key, value: null, revision: revisionOf(answer) }
  if (answer.deleted === 0) history.read(change, floor)
  else history.wrote(change, floor)
}

/** Watches all keys for the history, until the run ends. */
export async function recordHistory(cluster: Cluster, client: EtcdClient): Promise<void> {
  const { history } = cluster
  const onDisconnect = ({ message }: Error): void => {
    cluster.world.tell(() => `the watch is interrupted after ${history.revision}: ${message}`)
    cluster.mark('watch-resumed')
  }
  for (;;) {
    const ended = await attempt(async () => {
      const options = { prefix: true, startRevision: history.revision + 1, onDisconnect }
      for await (const { events } of client.watch('/', options)) history.add(events.map(changeOf))
    })
    check(!(ended instanceof CompactedError), 'watch', () => 'what nobody compacted is compacted')
    await cluster.sleep(200)
  }
}

/** Slowly reads a watch that starts at an earlier revision. No event may be lost or repeated. */
export async function watchKey(cluster: Cluster, client: EtcdClient): Promise<void> {
  const { history, world } = cluster
  while (await cluster.pause(1_000)) {
    const key = cluster.one(...KEYS)
    let after = world.int(Math.max(1, history.revision - 30), history.revision)
    const watch = client.watch(key, { startRevision: after + 1 })
    void cluster.sleep(world.int(100, 5_000)).then(() => watch.close())
    await attempt(async () => {
      for await (const { revision, events } of watch) {
        const from = after
        after = revision
        history.at(revision, () => {
          const wanted = history.changes.filter(
            (one) => one.key === key && one.revision > from && one.revision <= revision,
          )
          check(
            isDeepStrictEqual(events.map(changeOf), wanted),
            'watch',
            () => `${key} after ${from} up to ${revision}: ${events.length} of ${wanted.length}`,
          )
        })
        await cluster.pause(100)
      }
    })
  }
}

/** Periodically compacts the revisions that the observer has recorded, and downloads backups. */
export async function compactAndBackUp(cluster: Cluster, client: EtcdClient): Promise<void> {
  while (await cluster.pause(4_000)) {
    const compacted = await attempt(() => client.compact(cluster.history.revision))
    if (!(compacted instanceof Error)) cluster.mark('compacted')
    if (cluster.world.chance(0.7)) continue
    // Just read the backup, since the client verifies its checksum.
    const saving = attempt(async () => {
      for await (const _ of client.snapshot(cluster.one(...cluster.members).endpoint));
      cluster.mark('backup-saved')
    })
    await Promise.race([saving, cluster.sleep(5_000)])
  }
}
