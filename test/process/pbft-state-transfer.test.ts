/**
 * A replica that was down until the log no longer reached back to it fetches a verified state, although one
 * source sends wrong parts.
 */
import { createHash } from 'node:crypto'
import { expect, it } from 'vitest'
import type { LocalCluster } from '../../src/cli/local/cluster.js'
import { counterOf, testCluster } from './support/cluster.js'

const OTHERS = ['n1', 'n2', 'n3']

/**
 * Text that differs for each key. Snapshots are cut into parts at positions that their content determines: with
 * repetitive values, n4's own snapshot might have no part in common with the one that it fetches.
 */
function contentOf(key: string): string {
  // The first 20 keys alone give its snapshot a dozen parts.
  const outputLength = key.startsWith('k20-') ? 15_000 : 5_000
  return createHash('shake256', { outputLength }).update(key).digest('hex')
}

/** Writes until each of these nodes has a snapshot at `index` or later. */
async function writeUntil(cluster: LocalCluster, names: string[], index: number): Promise<void> {
  let key = -1
  await cluster.until(`snapshots at ${index} on ${names.join(', ')}`, async () => {
    // As many as the pipeline holds: nearly every write has its own index.
    const asked = Array.from({ length: 8 }, () => {
      const name = `k${index}-${++key}`
      return cluster.client.put(name, contentOf(name))
    })
    await Promise.all(asked)
    const all = await cluster.status(names)
    const ready = all.filter((one) => one.snapshotIndex >= index)
    return ready.length === names.length ? true : null
  })
}

async function textAt(cluster: LocalCluster, key: string): Promise<string> {
  return Buffer.from((await cluster.client.get(key))?.value ?? []).toString()
}

it('a lagging replica catches up by verified state transfer while one source sends wrong parts and clients write', {
  tags: 'long',
}, async () => {
  const cluster = await testCluster({
    nodes: 4,
    protocol: 'pbft',
    electionTimeoutMs: 2_000,
    flags: ['--snapshot-count', '20'],
  })
  try {
    await writeUntil(cluster, ['n1', 'n2', 'n3', 'n4'], 20)
    await cluster.node('n4').stop('SIGKILL')
    await writeUntil(cluster, OTHERS, 60)

    // At first n4 receives only the wrong parts of n1, and nothing from n2 and n3.
    await cluster.client.setByzantine(cluster.endpoint('n1'), ['wrong-parts'])
    for (const name of ['n2', 'n3'])
      await cluster.client.setPartition(cluster.endpoint(name), ['n4'])
    cluster.node('n4').start()
    await cluster.until('n4 detecting a wrong part', async () =>
      counterOf(await cluster.statusOf('n4'), 'state_lies_seen') > 0 ? true : null,
    )
    const [told] = await cluster.client.byzantine(cluster.endpoint('n1'))
    expect(told?.kind).toBe('wrong-parts')
    expect(told?.acted).toBeGreaterThan(0)
    const before = await cluster.statusOf('n4')
    expect(before?.snapshotIndex).toBeLessThan(60)

    // n1 keeps sending wrong parts.
    for (const name of ['n2', 'n3']) await cluster.client.setPartition(cluster.endpoint(name), [])
    const keys = Array.from({ length: 10 }, (_, i) => `meanwhile-${i}`)
    for (const key of keys) await cluster.client.put(key, contentOf(key))
    for (const key of keys) expect(await textAt(cluster, key)).toBe(contentOf(key))
    await cluster.converged()
    const after = await cluster.statusOf('n4')
    expect(after?.snapshotIndex).toBeGreaterThanOrEqual(60)
    // Parts that its own snapshot contains were not fetched.
    expect(counterOf(after, 'state_parts_fetched')).toBeGreaterThan(0)
    expect(counterOf(after, 'state_parts_own')).toBeGreaterThan(0)

    // It restarts from the state that it fetched.
    await cluster.node('n4').stop('SIGKILL')
    cluster.node('n4').start()
    await cluster.client.put('last', 'one')
    await cluster.converged()
    expect(await textAt(cluster, 'k20-0')).toBe(contentOf('k20-0'))
  } finally {
    await cluster.close()
  }
})
