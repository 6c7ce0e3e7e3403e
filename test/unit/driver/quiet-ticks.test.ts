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

it.each(['request', 'message'])(
  'a busy node reads its clock after a stall, before a %s',
  (input) => {
    let now = 0
    const h = harness({ limits: { tickMs: 20, quietTicks: 5 }, readClocks: () => [now, now] })
    h.driver.tick(now)
    h.run()
    expect(h.driver.nextTickAt).toBe(30)
    now = 900
    if (input === 'request') h.driver.submit(request(1, 1), { deadline: 1e6 }, () => {})
    else h.driver.receive('n2', bytes('forwarded'))
    h.run()
    expect(h.core.inputs.filter(({ type }) => type !== 'Read').slice(-2)).toMatchObject([
      { type: 'Tick', now: 900 },
      { type: input === 'request' ? 'Propose' : 'Receive' },
    ])
  },
)

it('a replica that was suspended reads the wall clock before any message', () => {
  let wall = 1_000
  const h = harness({ wallClock: true, readClocks: () => [0, wall] })
  h.driver.tick(0, wall)
  h.run()
  wall += 60_000
  h.driver.receive('n2', bytes('proposal'))
  h.run()
  expect(h.core.inputs.filter(({ type }) => type !== 'Read').slice(-2)).toMatchObject([
    { type: 'Tick', now: wall },
    { type: 'Receive' },
  ])
})
