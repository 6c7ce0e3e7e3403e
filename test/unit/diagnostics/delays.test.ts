import { describe, expect, it } from 'vitest'
import { Delays } from '../../../src/diagnostics/delays.js'

/** A sync begins at 0, and timers fire on time until `punctualMs`. */
function syncing(punctualMs: number): Delays {
  const delays = new Delays()
  delays.syncBegan(0)
  for (let now = 0; now <= punctualMs; now += 20) delays.timerSet(now, now + 20)
  return delays
}

describe('a long sync', () => {
  it('counts for the disk if timers fire on time, also before it has ended', () => {
    const delays = syncing(500)
    expect(delays.takeLongest(500)).toEqual({ loopMs: 0, diskMs: 500 })
    delays.syncEnded(510)
    expect(delays.takeLongest(515)).toEqual({ loopMs: 0, diskMs: 510 })
    expect(delays.takeLongest(520)).toEqual({ loopMs: 0, diskMs: 0 })
  })

  it.each(['before', 'after'])('counts for the event loop if it ends %s a late timer', (order) => {
    const delays = syncing(0)
    if (order === 'before') delays.syncEnded(500)
    delays.timerSet(500, 520)
    if (order === 'after') delays.syncEnded(500)
    expect(delays.takeLongest(500)).toEqual({ loopMs: 480, diskMs: 20 })
    expect(delays.loopMsTotal(510)).toBe(480)
  })
})
