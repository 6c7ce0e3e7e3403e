import { expect, it } from 'vitest'
import {
  afterFailure,
  afterRenewal,
  afterResponse,
  attemptMs,
  isLost,
  leftMs,
  waitMs,
} from '../../../../src/consensus/client/keep-alive.js'

it('is sent after a third of the TTL, counted from when the last answered one was sent', () => {
  const state = afterRenewal(9, 1_000)
  expect(state).toEqual({ ttlMs: 9_000, deadline: 9_550, nextAt: 4_000 })
  // The answer took 2 s, which shortens the remaining time.
  expect(waitMs(state, 3_000)).toBe(1_000)
  expect(afterResponse(9, 4_000)).toEqual(afterRenewal(9, 4_000))
})

it('is repeated soon after a failure, without extending the lease', () => {
  const state = afterFailure(afterRenewal(9, 0), 3_100)
  expect(state).toEqual({ ttlMs: 9_000, deadline: 8_550, nextAt: 4_000 })
  expect(afterFailure(afterRenewal(60, 0), 20_000).nextAt).toBe(21_000)
})

it('reports the lease as lost a little before the server may end it', () => {
  const state = afterFailure(afterRenewal(1, 0), 900)
  expect(waitMs(state, 910)).toBe(40)
  expect([isLost(state, 949), isLost(state, 950)]).toEqual([false, true])
  expect(waitMs(state, 2_000)).toBe(0)
})

it('reports the lease as lost if the cluster does not know it', () => {
  expect(afterResponse(0, 5)).toBeNull()
  expect(afterResponse(-1, 5)).toBeNull()
})

it('handles leases that are longer than the longest timer', () => {
  const state = afterRenewal(9_000_000, 0)
  expect(waitMs(state, 0)).toBe(2 ** 31 - 1)
  expect(leftMs(state, 0)).toBe(2 ** 31 - 1)
})

it.each([1, 2, 5, 10, 60])('of %i s survives a member that does not answer', (ttl) => {
  const state = afterRenewal(ttl, 0)
  const silentUntil = state.nextAt + attemptMs(state, 1_500)
  const next = afterFailure(state, silentUntil)
  expect(next.nextAt + attemptMs(next, 1_500)).toBeLessThan(state.deadline)
})
