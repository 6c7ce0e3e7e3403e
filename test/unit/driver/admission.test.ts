import { expect, it } from 'vitest'
import type { Request } from '../../../src/consensus/contract.js'
import { DEFAULT_LIMITS } from '../../../src/replica/driver/limits.js'
import { PendingRequests } from '../../../src/replica/driver/pending.js'

const TICK_MS = 20
const COMMAND = new Uint8Array(10_000)

/** A leader whose link commits so many requests in each tick. */
function leader(perTick = 1) {
  const pending = new PendingRequests(DEFAULT_LIMITS, () => true)
  const link = { perTick, queue: [] as Request[], sent: new Set<number>() }
  const ended: { type: string; ms: number; seq: number; client: number }[] = []
  let [now, last] = [0, 0]
  pending.expire(now)
  const submit = (count: number, { timeoutMs = 5_000, client = 0, command = COMMAND } = {}) => {
    for (let i = 0; i < count; i++) {
      const [seq, since] = [++last, now]
      const auth = client === 0 ? {} : { auth: new Uint8Array(64).fill(client) }
      pending.submit({ session: 1, seq, ackedThrough: 0, command, ...auth }, 1, {
        deadline: now + timeoutMs,
        done: ({ type }) => ended.push({ type, ms: now - since, seq, client }),
      })
    }
  }
  const run = (ms: number, eachTick = () => {}) => {
    for (const end = now + ms; now < end;) {
      eachTick()
      pending.admit()
      const { own } = pending.take(Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY)
      pending.proposed(1, { term: 1, ms: now })
      link.queue.push(...own)
      for (const { seq } of own) link.sent.add(seq)
      now += TICK_MS
      pending.expire(now)
      for (const request of link.queue.splice(0, link.perTick)) pending.answer(request, COMMAND)
    }
  }
  const of = (type: string) => ended.filter((one) => one.type === type)
  return { pending, link, ended, submit, run, of }
}

it('admits a burst that needs nearly the whole timeout, in its order', () => {
  const { submit, run, of } = leader()
  submit(245)
  run(5_000)
  expect(of('Answer').map(({ seq }) => seq)).toEqual(Array.from({ length: 245 }, (_, i) => i + 1))
})

it('admits a minimum window of small signed requests while large ones of other clients wait', () => {
  const { link, submit, run } = leader(0)
  const command = new Uint8Array(4_000)
  submit(8, { client: 1 })
  submit(1, { client: 1, command })
  submit(1, { command })
  submit(100, { client: 2, command })
  run(500)
  const sent = [...link.sent].filter((seq) => seq > 7)
  expect(sent).toEqual(Array.from({ length: 16 }, (_, i) => 11 + i))
})

it.each([5_000, 1_000])(
  'keeps its throughput at four times the capacity, with timeouts of %i ms',
  (timeoutMs) => {
    const { link, ended, submit, run, of } = leader()
    run(10_000, () => submit(4, { timeoutMs }))
    ended.length = 0
    run(10_000, () => submit(4, { timeoutMs }))
    expect(of('Answer').length).toBeGreaterThan(490)
    expect(of('Indeterminate')).toEqual([])
    // A rejection is quick, and no copy of its request can commit.
    expect(of('Overloaded').filter(({ ms, seq }) => ms > 100 || link.sent.has(seq))).toEqual([])
  },
)

it.each([0, 1])('does not take 3 s at %i requests a tick for the capacity', (perTick) => {
  const { link, submit, run, of } = leader(perTick)
  submit(2_000)
  run(3_000)
  link.perTick = 50
  run(2_000)
  expect(of('Answer').length).toBe(2_000)
})

it('does not take the rate during a dead connection for the capacity', () => {
  const { pending, link, submit, run, of } = leader()
  const runAt = (perTick: number, ms: number) => {
    link.perTick = perTick
    run(ms, () => submit(1))
  }
  runAt(1, 1_000)
  // Other backups relay what is in flight, before the connection is replaced.
  runAt(0, 2_200)
  runAt(100, TICK_MS)
  runAt(0, 2_200)
  pending.reconnected()
  runAt(100, 1_000)
  expect([of('Answer').length, of('Overloaded').length]).toEqual([321, 0])
})

it.each([2_000, 4_000])('keeps its throughput if its first response took %i ms', (stallMs) => {
  const { link, ended, submit, run, of } = leader(0)
  run(stallMs, () => submit(2))
  link.perTick = 1
  run(15_000, () => submit(2))
  ended.length = 0
  run(20_000, () => submit(2))
  expect(of('Answer').length).toBeGreaterThan(990)
})

it('rejects a request that has less time left than the minimum window takes', () => {
  const { link, submit, run, of } = leader()
  submit(1)
  run(TICK_MS)
  // At one request in 300 ms, the window takes 2 s. The last request's turn comes with 1.7 s left.
  submit(40, { timeoutMs: 60_000 })
  submit(1, { timeoutMs: 11_900 })
  let ticks = 0
  run(13_000, () => {
    link.perTick = ++ticks % 15 === 0 ? 1 : 0
  })
  expect(of('Overloaded').map(({ seq }) => seq)).toEqual([42])
  expect(link.sent.has(42)).toBe(false)
})

it('serves a client beside one that floods', () => {
  const { ended, submit, run } = leader()
  for (let i = 0; i < 20; i++) {
    run(500, () => submit(4, { client: 1 }))
    submit(1, { client: 2 })
  }
  run(1_500)
  const served = ended.filter(
    ({ client, type, ms }) => client === 2 && type === 'Answer' && ms <= 1_500,
  )
  expect(served.length).toBe(20)
})

it.each([
  [false, 58],
  [true, 7],
])(
  'widens its window after quick responses, unless the primary had the requests: %s',
  (isCopy, admitted) => {
    const pending = new PendingRequests(DEFAULT_LIMITS)
    pending.expire(0)
    for (let seq = 1; seq <= 100; seq++) {
      const request = { session: 1, seq, ackedThrough: 0, command: COMMAND }
      pending.submit(request, null, { deadline: 5_000, done() {} }, true, { isCopy })
    }
    while (pending.queued > 0)
      for (const request of pending.take(100, 1e9).toForward) pending.answer(request, COMMAND)
    pending.admit()
    expect(pending.queued).toBe(admitted)
  },
)

it('bounds the queue of the link if callers give up at once', () => {
  const { link, submit, run } = leader()
  run(20_000, () => submit(4, { timeoutMs: 40 }))
  expect(link.queue.length).toBeLessThan(100)
})
