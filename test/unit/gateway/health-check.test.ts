import { expect, it } from 'vitest'
import { HealthCheck } from '../../../src/node/gateway/health-check.js'

/** A health check with a simulated clock and simulated answers. */
function world(request: () => Promise<void>) {
  const reports: [boolean, string | null][] = []
  const clock = { now: 0 }
  const check = new HealthCheck({
    now: () => clock.now,
    request,
    changed: (answers, why) => reports.push([answers, why]),
  })
  const checkAt = async (ms: number) => {
    clock.now = ms
    check.check()
    // A failed request is handled in a later microtask.
    await new Promise(setImmediate)
  }
  return { check, reports, clock, checkAt }
}

it('reports an unavailable cluster with the error of the last request', async () => {
  const { reports, checkAt } = world(() => Promise.reject(new Error('n1: refused; n2: refused')))
  await checkAt(0)
  await checkAt(2_900)
  expect(reports).toEqual([])
  await checkAt(3_000)
  expect(reports).toEqual([[false, 'n1: refused; n2: refused']])
})

it('sends its own request also while requests of clients are answered', async () => {
  let requests = 0
  const { check, checkAt } = world(async () => {
    requests++
  })
  for (let ms = 0; ms <= 6_000; ms += 500) {
    await checkAt(ms)
    check.answered()
  }
  expect(requests).toBe(3)
})

it('sends one request at a time, at most every three seconds', async () => {
  let requests = 0
  let answer = () => {}
  const { check, reports, clock, checkAt } = world(() => {
    requests++
    return new Promise((resolve) => {
      answer = () => {
        check.answered()
        resolve()
      }
    })
  })
  await checkAt(0)
  await checkAt(500)
  expect(requests).toBe(1)
  answer()
  await checkAt(2_000)
  expect([requests, reports]).toEqual([1, [[true, null]]])
  await checkAt(4_000)
  expect(requests).toBe(2)
  // This request is not answered: after ten seconds the cluster counts as unavailable, without a reason.
  await checkAt(10_600)
  expect([check.answers, reports.at(-1)]).toEqual([false, [false, null]])
  clock.now = 11_000
  answer()
  expect([check.answers, reports.at(-1)]).toEqual([true, [true, null]])
})
