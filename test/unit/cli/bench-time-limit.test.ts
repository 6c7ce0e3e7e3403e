import { afterEach, expect, it, vi } from 'vitest'
import { startTimeLimit } from '../../../src/cli/bench/time-limit.js'
import { EXIT } from '../../../src/cli/errors.js'

afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

it('gives each measurement its own time, and prints the results before it exits', () => {
  vi.useFakeTimers()
  const events: unknown[] = []
  vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  vi.spyOn(process, 'exit').mockImplementation((code) => events.push(code) as never)
  const limit = startTimeLimit(600_000, () => events.push('results'))
  for (let measured = 0; measured < 18; measured++) {
    vi.advanceTimersByTime(610_000)
    limit.refresh()
  }
  expect(events).toEqual([])
  vi.advanceTimersByTime(720_000)
  expect(events).toEqual(['results', EXIT.unknown])
})
