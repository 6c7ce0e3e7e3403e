/** A busy node lets requests wait for more. */
import { expect, it } from 'vitest'
import { bytes, harness, request } from './scripted.js'

/** A node that has proposed so many requests, none of which is answered. */
function withPending(count: number) {
  const timers: { ms: number; task: () => void }[] = []
  const h = harness({ after: (ms, task) => void timers.push({ ms, task }) })
  let seq = 0
  const outcomes: string[] = []
  const submit = (more: number, text = 'c') => {
    for (let i = 0; i < more; i++)
      h.driver.submit(request(1, ++seq, text), { deadline: 1e6 }, ({ type }) => outcomes.push(type))
    h.run()
  }
  const proposals = () => h.core.inputs.flatMap((one) => (one.type === 'Propose' ? [one] : []))
  const answerAll = () => {
    const requests = proposals().flatMap((one) => one.requests)
    h.core.on('Receive', () => [{ type: 'Apply', entries: [{ index: 1, time: 0, requests }] }])
    h.driver.receive('n2', bytes('commit'))
    h.run()
    h.applies[0]?.done([requests.map(() => bytes('done'))])
  }
  const fire = (timer: number) => {
    timers[timer]?.task()
    h.run()
  }
  h.driver.tick(0)
  submit(count)
  const sizes = () => proposals().map(({ requests }) => requests.length)
  return { h, timers, outcomes, submit, answerAll, fire, sizes }
}

it('few callers never wait', () => {
  const { submit, sizes, timers } = withPending(14)
  submit(1)
  expect([sizes(), timers]).toEqual([[14, 1], []])
})

it('callers that were answered together wait until most of them are back', () => {
  const { submit, answerAll, sizes } = withPending(20)
  answerAll()
  for (let i = 0; i < 15; i++) submit(1)
  expect(sizes()).toEqual([20])
  submit(1)
  expect(sizes()).toEqual([20, 16])
})

it.each([
  [15, 2],
  [400, 4],
])('beside %i others a request waits %i ms at most, whatever follows it', (others, ms) => {
  const { submit, fire, sizes, timers } = withPending(others)
  submit(1)
  submit(1)
  expect(timers).toMatchObject([{ ms }])
  fire(0)
  expect(sizes()).toEqual([others, 2])
})

it('many or long requests do not wait', () => {
  const { submit, sizes } = withPending(400)
  submit(128)
  submit(1, 'c'.repeat(64 * 1024))
  expect(sizes()).toEqual([400, 128, 1])
})

it('the timer of an earlier wait does not end the next', () => {
  const { submit, fire, sizes } = withPending(400)
  for (const count of [1, 127, 1]) submit(count)
  fire(0)
  submit(1)
  expect(sizes()).toEqual([400, 128])
  fire(1)
  expect(sizes()).toEqual([400, 128, 2])
})

it('a burst is forgotten after two ticks', () => {
  const { h, submit, answerAll, sizes } = withPending(100)
  answerAll()
  for (const now of [20, 40]) {
    h.driver.tick(now)
    h.run()
  }
  submit(1)
  expect(sizes()).toEqual([100, 1])
})

it('a request that waits when the node stops is known not to be executed', () => {
  const { h, submit, fire, sizes, outcomes } = withPending(20)
  submit(1)
  h.driver.stop()
  fire(0)
  expect(outcomes.filter((type) => type === 'Overloaded')).toHaveLength(1)
  expect(sizes()).toEqual([20])
})
