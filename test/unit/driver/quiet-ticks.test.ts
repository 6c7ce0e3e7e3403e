import { expect, it } from 'vitest'
import { bytes, harness, request } from './scripted.js'

it('an idle leader reads its clock before it proposes a request', () => {
  let now = 0
  const h = harness({ limits: { tickMs: 20, quietTicks: 5 }, readClocks: () => [now, now] })
  h.core.leader = 'n1'
  h.driver.receive('n2', bytes('acknowledged'))
  h.run()
  now = 20
  h.driver.tick(now)
  h.run()
  expect(h.driver.nextTickAt).toBeGreaterThan(90)
  now = 90
  h.driver.submit(request(1, 1), { deadline: 1e6 }, () => {})
  h.run()
  expect(h.core.inputs.slice(-2)).toMatchObject([{ type: 'Tick', now: 90 }, { type: 'Propose' }])
})
