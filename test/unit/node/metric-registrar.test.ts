import { Registry } from 'prom-client'
import { expect, it } from 'vitest'
import { MetricRegistrar } from '../../../src/node/status/metrics/register.js'

it('leaves out a gauge that has no value', async () => {
  const registry = new Registry()
  let value: number | null = null
  new MetricRegistrar(registry).gauges('age_seconds', 'Age.', [], () =>
    value === null ? [] : [{ labels: {}, value }],
  )
  expect(await registry.metrics()).not.toMatch(/^age_seconds/m)
  value = 7
  expect(await registry.metrics()).toMatch(/^age_seconds 7$/m)
  value = null
  expect(await registry.metrics()).not.toMatch(/^age_seconds/m)
})
