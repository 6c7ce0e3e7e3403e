import { expect, it } from 'vitest'
import { Readiness } from '../../../src/node/status/readiness.js'

/** Returns which promises have resolved after each tick. */
async function play(...ticks: [now: number, isCaughtUp: boolean, orders: boolean][]) {
  const readiness = new Readiness()
  const reached: string[] = []
  for (const name of ['caughtUp', 'started', 'connectable'] as const)
    void readiness[name].then(() => reached.push(name))
  readiness.begins(1_000)
  const seen: string[] = []
  for (const [now, isCaughtUp, orders] of ticks) {
    readiness.note(now, { isCaughtUp, orders, isReady: isCaughtUp && orders, leader: null })
    await new Promise(setImmediate)
    seen.push(reached.splice(0).join(' '))
  }
  return seen
}

it('clients may connect once the node has caught up and can have requests ordered', async () => {
  const seen = await play([1_000, false, false], [9_000, false, true], [9_020, true, true])
  expect(seen).toEqual(['', '', 'caughtUp started connectable'])
})

it('clients may connect for stale reads if a node that has caught up finds no leader for 5 s', async () => {
  const seen = await play([2_000, true, false], [6_000, true, false], [7_000, true, true])
  expect(seen).toEqual(['caughtUp', 'connectable', 'started'])
})

it('clients may not connect before the node has caught up, however long there is no leader', async () => {
  const seen = await play([60_000, false, false], [60_020, true, false])
  expect(seen).toEqual(['', 'caughtUp connectable'])
})

it('the 5 s without a leader count from the last one', async () => {
  const seen = await play([4_000, false, true], [8_999, true, false], [9_000, true, false])
  expect(seen).toEqual(['', 'caughtUp', 'connectable'])
})
