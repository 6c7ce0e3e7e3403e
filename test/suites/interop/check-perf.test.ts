/** `etcdctl check perf`: a minute of load with etcdctl's own limits. */
import { expect, it } from 'vitest'
import { EtcdClient } from '../../../src/client/index.js'
import { etcdctl } from './support/etcdctl.js'
import { OURS } from './support/targets.js'

/** A new member is slow until Node has compiled its code (docs/reference/performance.md#pbft-beside-raft). */
async function warmUp(endpoint: string): Promise<void> {
  await using client = new EtcdClient({ endpoints: [endpoint] })
  for (let i = 0; i < 250; i++) await client.put('warm', 'up')
}

it.each(OURS)('etcdctl check perf passes on %s', { timeout: 140_000 }, async (_, start) => {
  const target = await start()
  try {
    await Promise.all(target.endpoints.map(warmUp))
    const { code, stdout } = await etcdctl(target, ['check', 'perf', '--auto-compact'])
    expect(stdout).toContain('PASS: Throughput is')
    // Shows the slowest request and the standard deviation.
    expect(stdout).not.toContain('FAIL')
    expect(stdout.trim().endsWith('PASS')).toBe(true)
    expect(code).toBe(0)
  } finally {
    await target.close()
  }
})
