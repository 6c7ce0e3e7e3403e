/** Injected network faults, partitions and a paused process between real nodes. */
import { expect, it } from 'vitest'
import { LocalCluster } from '../../src/cli/local/cluster.js'
import { Client, ClientError, type TargetFaults } from '../../src/client/index.js'
import { runHere } from '../unit/cli/run.js'
import { sharedCluster } from './support/shared.js'

const shared = sharedCluster()

const BAD_LINKS: TargetFaults = {
  nodeId: '',
  loss: 0.1,
  duplication: 0.3,
  reorder: 0.3,
  delayMinMs: 0,
  delayMaxMs: 15,
}

/** Drops all traffic between `name` and the other nodes. */
async function isolate(cluster: LocalCluster, name: string): Promise<void> {
  const others = cluster.names.filter((other) => other !== name)
  for (const other of others) await cluster.client.setPartition(cluster.endpoint(other), [name])
  await cluster.client.setPartition(cluster.endpoint(name), others)
}

async function heal(cluster: LocalCluster): Promise<void> {
  for (const node of cluster.nodes) await cluster.client.setPartition(node.endpoint, [])
}

it('every command is executed once although links lose, delay, duplicate and reorder messages', async () => {
  const { cluster } = shared
  for (const node of cluster.nodes) await cluster.client.setFaults(node.endpoint, [BAD_LINKS])
  expect((await cluster.status()).map((status) => status.faults)).toEqual([
    [BAD_LINKS],
    [BAD_LINKS],
    [BAD_LINKS],
  ])
  for (let i = 0; i < 100; i++) await cluster.client.put('k', `${i}`)
  for (const kind of ['peer_dropped_lost', 'peer_duplicated', 'peer_delayed']) {
    const counts = (await cluster.status()).map(
      (status) => status.counters.find(({ name }) => name === kind)?.value ?? 0,
    )
    expect(Math.max(...counts), kind).toBeGreaterThan(0)
  }
  for (const node of cluster.nodes) await cluster.client.setFaults(node.endpoint, [])
  await cluster.converged()
  const value = await cluster.client.get('k')
  expect(Buffer.from(value!.value).toString()).toBe('99')
  expect(value!.version).toBe(100)
})

it('a leader whose messages are all lost is replaced, and faults with a time to live end by themselves', async () => {
  const { cluster } = shared
  await cluster.client.put('y', 'before')
  const old = await cluster.leader()
  const rest = cluster.names.filter((name) => name !== old)
  const lose = ['network', old, '--to', rest.join(','), '--loss', '1']
  const fault = (...args: string[]) =>
    runHere(['fault', ...args, '--endpoints', cluster.endpoints.join(',')])
  const set = await fault(...lose)
  expect(set).toMatchObject({ code: 0, stdout: expect.stringContaining(`${old}: to`) })
  await cluster.until('a successor', async () => {
    const all = await cluster.status(rest)
    return all.find((one) => one.role === 'leader')?.name ?? null
  })
  expect((await cluster.statusOf(old))?.faults.map((one) => one.nodeId)).toEqual(rest)
  await cluster.client.put('y', 'after')
  expect((await fault(...lose, '--ttl', '500ms')).code).toBe(0)
  await cluster.until('the end of the faults', async () => {
    const status = await cluster.statusOf(old)
    return status !== null && status.faults.length === 0 ? true : null
  })
  await cluster.converged()
  expect((await cluster.statusOf(old))?.role).toBe('follower')
})

it('a leader that is cut off acknowledges no writes, and its uncommitted entries are discarded afterwards', async () => {
  const { cluster } = shared
  const others: Client[] = []
  try {
    await cluster.client.put('x', 'before')
    const old = await cluster.leader()
    const majority = cluster.names.filter((name) => name !== old)
    const minority = new Client({ endpoints: [cluster.endpoint(old)], commandTimeoutMs: 3_000 })
    others.push(minority)
    await minority.put('warm', 'session') // opens the session before the partition
    await isolate(cluster, old)
    const lost = minority.put('x', 'lost').then(
      () => 'acknowledged',
      (error: unknown) => (error instanceof ClientError ? error.kind : String(error)),
    )
    const successor = await cluster.until('a successor', async () => {
      const all = await cluster.status(majority)
      return all.find((one) => one.role === 'leader')?.name ?? null
    })
    expect(successor).not.toBe(old)
    const client = new Client({
      endpoints: majority.map((name) => cluster.endpoint(name)),
      commandTimeoutMs: 10_000,
    })
    others.push(client)
    await client.put('x', 'after')
    expect(await lost).toBe('Indeterminate')
    await cluster.until('the old leader stepping down', async () => {
      const status = await cluster.statusOf(old)
      return status !== null && status.role !== 'leader' ? true : null
    })
    await heal(cluster)
    await cluster.converged()
    const value = await cluster.client.get('x')
    expect(Buffer.from(value!.value).toString()).toBe('after')
    expect(value!.version).toBe(2)
  } finally {
    for (const client of others) client.close()
  }
})

it('a follower that receives but cannot send does not disturb the leader and does not count as replicated', async () => {
  const { cluster } = shared
  const leader = await cluster.leader()
  const before = await cluster.statusOf(leader)
  const mute = cluster.names.find((name) => name !== leader)!
  const rest = cluster.names.filter((name) => name !== mute)
  // The leader sends no entries to a follower whose log it does not know yet.
  await cluster.until(`${leader} knowing how far ${mute} is`, async () => {
    const status = await cluster.statusOf(leader)
    const match = status?.peers.find((peer) => peer.name === mute)?.matchIndex
    return status !== null && match === status.lastIndex ? true : null
  })
  await cluster.client.setPartition(cluster.endpoint(mute), rest)
  for (let i = 0; i < 50; i++) await cluster.client.put(`k${i}`, 'v')
  const after = await cluster.statusOf(leader)
  expect(after?.role).toBe('leader')
  expect(after?.term).toBe(before?.term)
  // A one-way partition: the follower receives every message, and its own are dropped.
  await cluster.until('the mute node following', async () => {
    const status = await cluster.statusOf(mute)
    return status !== null && status.appliedIndex >= after!.commitIndex ? true : null
  })
  const match = after?.peers.find((peer) => peer.name === mute)?.matchIndex ?? 0
  expect(match).toBeLessThan(after!.commitIndex)
  await heal(cluster)
  await cluster.converged()
})

it('a paused leader that resumes returns the new value or an error, never the old value', async () => {
  const { cluster } = shared
  const others: Client[] = []
  try {
    await cluster.client.put('z', 'old')
    const old = await cluster.leader()
    const rest = cluster.names.filter((name) => name !== old)
    cluster.node(old).process.pause()
    const successor = new Client({
      endpoints: rest.map((name) => cluster.endpoint(name)),
      commandTimeoutMs: 10_000,
    })
    others.push(successor)
    await successor.put('z', 'new')
    const asleep = new Client({ endpoints: [cluster.endpoint(old)], commandTimeoutMs: 5_000 })
    others.push(asleep)
    const reads = Array.from({ length: 20 }, () => asleep.get('z').catch(() => null))
    cluster.node(old).process.resume()
    for (const read of await Promise.all(reads))
      if (read !== null) expect(Buffer.from(read.value).toString()).toBe('new')
    await cluster.converged()
  } finally {
    for (const client of others) client.close()
  }
})

it('a node started without fault injection rejects faults and partitions', async () => {
  const cluster = await LocalCluster.start({ nodes: 1 })
  try {
    const endpoint = cluster.endpoint('n1')
    await expect(cluster.client.setFaults(endpoint, [])).rejects.toThrow(
      expect.objectContaining({ kind: 'NotPermitted' }),
    )
    await expect(cluster.client.setPartition(endpoint, [])).rejects.toThrow(
      expect.objectContaining({ kind: 'NotPermitted' }),
    )
  } finally {
    await cluster.close()
  }
})
