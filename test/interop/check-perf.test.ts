/** `etcdctl check perf`: a minute of load with etcdctl's own limits. */
import { expect, it } from 'vitest'
import { etcdctl } from './support/etcdctl.js'
import { OURS } from './support/targets.js'

it.each(OURS)('etcdctl check perf passes on %s', { timeout: 110_000 }, async (_, start) => {
  const target = await start()
  try {
    // A member's first write opens its session and compiles its code (docs/performance.md#pbft-beside-raft).
    for (const endpoint of target.endpoints)
      await etcdctl({ ...target, endpoints: [endpoint] }, ['put', 'first', 'write'])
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
