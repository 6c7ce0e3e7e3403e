import { cp, rename, rm } from 'node:fs/promises'
import { expect, it } from 'vitest'
import { utf8Decode } from '../../src/base/utf8.js'
import type { LocalCluster } from '../../src/cli/local/cluster.js'
import { Client, ClientError } from '../../src/client/index.js'
import { encodePut, putRequest } from '../../src/client/kv.js'
import { decodeAnswer } from '../../src/machine/answers.js'
import { connect } from '../../src/rpc/channel.js'
import { quorate } from '../../src/rpc/services.js'
import { sharedCluster } from './support/shared.js'

const keyOf = (prefix: string, i: number) => `${prefix}${String(i).padStart(5, '0')}`

/** All keys with a prefix and their values, in the order in which they were written. */
async function written(
  client: Client,
  prefix: string,
): Promise<{ key: string; value: string; version: number }[]> {
  const { kvs } = await client.range(prefix, { prefix: true, timeoutMs: 10_000 })
  return kvs
    .sort((a, b) => a.modRevision - b.modRevision)
    .map((kv) => ({ key: utf8Decode(kv.key), value: utf8Decode(kv.value), version: kv.version }))
}

/** One attempt, at the current leader. */
async function attempt(
  cluster: LocalCluster,
  request: { session: number; seq: number; command: Uint8Array },
): Promise<Uint8Array> {
  const channel = connect(cluster.endpoint(await cluster.leader()))
  try {
    const command = { ...request, ackedThrough: 0, timeoutMs: 0 }
    const { answer } = await channel.unary(quorate.submitCommand, { command }, { timeoutMs: 5_000 })
    return answer
  } finally {
    channel.close()
  }
}

/** So that the log is compacted in between. */
const SNAPSHOT_COUNT = 20
const shared = sharedCluster({ flags: ['--snapshot-count', String(SNAPSHOT_COUNT)] })

it('keeps 180 acknowledged writes, once and in order, when its leader is killed twice', async () => {
  const { cluster } = shared
  const client = new Client({ endpoints: cluster.endpoints, commandTimeoutMs: 15_000 })
  try {
    const unknown = new Set<number>()
    const acknowledged: number[] = []
    for (let i = 0; i < 180; i++) {
      if (i === 60 || i === 120) {
        const leader = await cluster.leader()
        await cluster.node(leader).stop('SIGKILL')
        cluster.node(leader).start()
      }
      try {
        await client.put(keyOf('kills/', i), String(i))
        acknowledged.push(i)
      } catch (error) {
        if (!(error instanceof ClientError) || error.kind !== 'Indeterminate') throw error
        unknown.add(i)
      }
    }
    await cluster.converged()
    const found = await written(client, 'kills/')
    const order = found.map((one) => Number(one.key.slice(6)))
    expect(order).toEqual([...order].sort((a, b) => a - b))
    expect(
      found.every((one) => one.version === 1 && Number(one.value) === Number(one.key.slice(6))),
    ).toBe(true)
    const missing = acknowledged.filter((i) => !order.includes(i))
    expect(missing).toEqual([])
    expect(order.filter((i) => !unknown.has(i))).toEqual(acknowledged)
  } finally {
    client.close()
  }
})

it('keeps every acknowledged write when all nodes are killed at once under load', async () => {
  const { cluster } = shared
  const client = new Client({ endpoints: cluster.endpoints, transport: 'stream' })
  try {
    const acknowledged = new Set<number>()
    let next = 0
    let stop = false
    const writers = Array.from({ length: 32 }, async () => {
      while (!stop) {
        const i = next++
        try {
          await client.put(keyOf('death/', i), String(i))
          acknowledged.add(i)
        } catch (error) {
          if (!(error instanceof ClientError)) throw error
        }
      }
    })
    await cluster.until('200 acknowledged writes', async () =>
      acknowledged.size > 200 ? true : null,
    )
    await Promise.all(cluster.nodes.map((node) => node.stop('SIGKILL')))
    stop = true
    for (const node of cluster.nodes) node.start()
    await Promise.all(writers)
    await cluster.leader()
    await cluster.converged()
    const found = new Map((await written(cluster.client, 'death/')).map((one) => [one.key, one]))
    for (const i of acknowledged) expect(found.get(keyOf('death/', i))?.value).toBe(String(i))
    expect([...found.values()].every((one) => one.version === 1)).toBe(true)
  } finally {
    client.close()
  }
})

/** A client that lost an answer sends its command again: it gets the first answer. */
it('a repeated command is executed once over a leader change, a snapshot and a restart of all nodes', async () => {
  const { cluster } = shared
  const opening = { session: 0, seq: 4711, command: new Uint8Array(0) }
  const opened = decodeAnswer(await attempt(cluster, opening))
  if (opened?.type !== 'SessionOpened') throw new Error('no session')
  const command = encodePut(putRequest('counter', 'once'))
  const request = { session: opened.session, seq: 1, command }

  const first = await attempt(cluster, request)
  expect(decodeAnswer(first)?.type).toBe('Ok')
  expect(await attempt(cluster, request)).toEqual(first)

  const old = await cluster.leader()
  await cluster.node(old).stop('SIGKILL')
  const rest = cluster.names.filter((name) => name !== old)
  await cluster.leader(rest)
  cluster.node(old).start()
  expect(await attempt(cluster, request)).toEqual(first)

  const { appliedIndex } = (await cluster.statusOf(await cluster.leader()))!
  await cluster.until('a snapshot of it on every node', async () => {
    for (let i = 0; i < SNAPSHOT_COUNT; i++) await cluster.client.put('filler', 'x')
    const all = await cluster.status()
    return all.length === 3 && all.every((one) => one.snapshotIndex >= appliedIndex) ? true : null
  })
  await Promise.all(cluster.nodes.map((node) => node.stop('SIGKILL')))
  for (const node of cluster.nodes) node.start()
  expect(await attempt(cluster, request)).toEqual(first)

  const { kvs } = await cluster.client.range('counter')
  expect(kvs[0]?.version).toBe(1)
  // A different command with the same sequence number is not executed either: the first one counts.
  const other = { ...request, command: encodePut(putRequest('counter', 'twice')) }
  expect(await attempt(cluster, other)).toEqual(first)
  expect((await cluster.client.range('counter')).kvs[0]?.version).toBe(1)
})

it('a follower whose missing entries were compacted catches up from a snapshot', async () => {
  const { cluster } = shared
  const leader = await cluster.leader()
  const lagging = cluster.nodes.find((node) => node.name !== leader)!.name
  const { lastIndex } = (await cluster.statusOf(lagging))!
  await cluster.node(lagging).stop('SIGKILL')
  const before = await cluster.until('a compacted log', async () => {
    for (let i = 0; i < SNAPSHOT_COUNT; i++) await cluster.client.put('compacted', String(i))
    const status = await cluster.statusOf(leader)
    return status !== null && status.firstIndex > lastIndex + 1 ? status : null
  })
  cluster.node(lagging).start()
  await cluster.converged()
  const after = await cluster.statusOf(lagging)
  expect(after?.snapshotIndex).toBeGreaterThanOrEqual(before.firstIndex - 1)
  expect(after?.stateHash).toBe((await cluster.statusOf(leader))?.stateHash)
})

it('rejects a member whose data directory was wiped, or is older than a start that another member has seen', async () => {
  const { cluster } = shared
  const { dataDir } = cluster.node('n3')
  await cluster.client.put('key', '1')
  await cluster.node('n3').stop('SIGKILL')
  await cp(dataDir, `${dataDir}.copy`, { recursive: true })
  await rename(dataDir, `${dataDir}.away`)
  cluster.node('n3').start()
  expect(await cluster.node('n3').process.exited()).toBe(7)
  expect(cluster.node('n3').log).toContain('wiped')
  expect(await cluster.client.get('key')).not.toBeNull()
  await rm(dataDir, { recursive: true, force: true })
  await rename(`${dataDir}.away`, dataDir)

  cluster.node('n3').start()
  await cluster.converged()
  await cluster.client.put('key', '2')
  // The other members must remember that start after a restart of their own.
  await Promise.all(cluster.nodes.map(({ name }) => cluster.node(name).stop('SIGKILL')))
  await rm(dataDir, { recursive: true })
  await rename(`${dataDir}.copy`, dataDir)
  for (const { name } of cluster.nodes) cluster.node(name).start()
  expect(await cluster.node('n3').process.exited()).toBe(7)
  expect(cluster.node('n3').log).toContain('old copy')
  // A supervisor restarts whatever ends. This start has a higher number than any that the others have seen.
  cluster.node('n3').start()
  expect(await cluster.node('n3').process.exited()).toBe(7)
  expect((await cluster.client.get('key'))?.version).toBe(2)
})
