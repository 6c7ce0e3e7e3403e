import { describe, expect, it } from 'vitest'
import { align, MessageSamples } from '../../../../src/diagnostics/incident/clocks.js'

const AHEAD_MS = 5_000
const KEYS = [1, 2, 3, 4]

/** `b` has started again, with a clock that is ahead. The times are those of `a`. */
function afterRestart(play: (a: MessageSamples, b: MessageSamples) => void) {
  const [a, b] = [new MessageSamples(), new MessageSamples()]
  play(a, b)
  const clock = { incarnation: 1, trustedFromMs: 0, wallOffsetMs: 0 }
  return align([
    { ...clock, node: 'a', exchange: a },
    { ...clock, node: 'b', exchange: b },
  ])[1]
}

describe('the clock of a node that has started again', () => {
  it('is not set by messages that its earlier start sent as well', () => {
    const alignment = afterRestart((a, b) => {
      for (const key of KEYS) a.received('b', key, 100)
      a.connection('b', false, 200)
      for (const key of [...KEYS, 5, 6, 7]) {
        b.sent('a', key, AHEAD_MS + 2_000)
        a.received('b', key, 2_001)
      }
    })
    expect(alignment).toEqual({ offsetMs: 1 - AHEAD_MS, by: 'messages' })
  })

  it.each([
    ['before', 100],
    ['after', 300],
  ])('is not set by messages that were first sent %s it ended', (_, firstMs) => {
    const alignment = afterRestart((a, b) => {
      if (firstMs > 200) a.connection('b', false, 200)
      for (const key of KEYS) a.sent('b', key, firstMs)
      a.connection('b', false, 200)
      a.connection('b', true, 1_900)
      for (const key of KEYS) {
        a.sent('b', key, 2_000)
        b.received('a', key, AHEAD_MS + 2_001)
      }
    })
    expect(alignment).toEqual({ offsetMs: 0, by: 'wall' })
  })
})
