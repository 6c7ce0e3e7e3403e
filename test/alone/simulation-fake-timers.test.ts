/** In a shared worker, timers that other files have left running would be counted too. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, vi } from 'vitest'
import { simulate } from '../unit/tables-sim/support.js'

const realSleep = sleep

it('a simulation leaves the fake timers of Vitest as they are', async () => {
  const expected = await simulate({})
  vi.useFakeTimers({ now: 5_000 })
  const fired = vi.fn()
  setTimeout(fired, 10)
  expect(await simulate({})).toEqual(expected)
  expect([Date.now(), vi.getTimerCount()]).toEqual([5_000, 1])
  vi.advanceTimersByTime(10)
  expect(fired).toHaveBeenCalledOnce()
  vi.useRealTimers()
  expect(sleep).toBe(realSleep)
})
