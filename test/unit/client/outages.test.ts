/** An endpoint whose proxy has no backend. */
import { afterEach, expect, it, vi } from 'vitest'
import { EtcdClient } from '../../../src/client/index.js'
import { PROBE } from '../../../src/client/liveness.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import type { Channel } from '../../../src/rpc/types.js'

afterEach(() => void vi.useRealTimers())

it('an unavailable endpoint fails one write, and gets no other until it responds to a probe', async () => {
  vi.useFakeTimers()
  let isDown = true
  const served: string[] = []
  const dial = (endpoint: string) => {
    const unary = async ({ path }: { path: string }) => {
      if (isDown && endpoint === 'b:1') throw new RpcError(Code.UNAVAILABLE, 'HTTP 502')
      if (path !== PROBE.path) served.push(endpoint)
    }
    return { endpoint, state: 'ready', unary, close: () => {} } as unknown as Channel
  }
  const client = new EtcdClient({ endpoints: ['a:1', 'b:1'], dial })
  const failures: string[] = []
  const putFor = async (seconds: number) => {
    for (let i = 0; i < seconds; i++, await vi.advanceTimersByTimeAsync(1_000))
      await client.put('key', '').catch(({ kind }) => failures.push(kind))
  }
  await putFor(60)
  expect(failures).toEqual(['Indeterminate'])
  isDown = false
  await putFor(6)
  expect(served).toContain('b:1')
})
