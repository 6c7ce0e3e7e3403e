import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { GatewayMetrics } from '../../../src/node/gateway/metrics.js'

it('the metrics of a closed gateway do not keep it in memory', async () => {
  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  const create = () => {
    const sources = { memberId: '1' }
    new GatewayMetrics(sources as never)
    return new WeakRef(sources)
  }
  const gateways = Array.from({ length: 4 }, create)
  const kept = () => {
    collect()
    return gateways.filter((one) => one.deref() !== undefined).length
  }
  // The engine may still refer to one of them.
  await expect.poll(kept, { timeout: 10_000 }).toBeLessThanOrEqual(1)
})
