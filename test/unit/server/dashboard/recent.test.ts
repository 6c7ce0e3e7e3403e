/** The dashboard's throughput counts only requests that are executed now. */
import { expect, it } from 'vitest'
import { KvMachine } from '../../../../src/machine/kv/kv-machine.js'
import { SessionMachine } from '../../../../src/machine/machine.js'
import { RecentActivity } from '../../../../src/server/dashboard/recent.js'

it('does not count the requests that a node replays after a start', () => {
  const recent = new RecentActivity()
  const ticks = [
    [0, 0, false],
    [2_000, 50_000, false],
    [3_000, 90_000, true],
    [4_000, 90_010, true],
  ] as const
  for (const [now, executed, isCaughtUp] of ticks)
    recent.tick(now, { executed, timeMs: 0, isCaughtUp })
  expect(recent.samples.map(({ requestsPerSecond }) => requestsPerSecond)).toEqual([0, 5])
})

it('does not count the requests in a snapshot', () => {
  const open = { session: 0, seq: 1, ackedThrough: 0, command: new Uint8Array(0) }
  const source = new SessionMachine(new KvMachine())
  source.applyEntry({ index: 1, time: 0, requests: [open, open, open] })
  const restored = new SessionMachine(new KvMachine())
  restored.restore(source.snapshot())
  restored.applyEntry({ index: 2, time: 0, requests: [open] })
  expect([restored.ordinal, restored.executedHere]).toEqual([4, 1])
})
