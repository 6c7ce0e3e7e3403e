import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { ANSWER_NOT_BUFFERED, Code } from '../../../src/rpc/status.js'
import { type JobNeeds, type WorkLimits, WorkQueue } from '../../../src/rpc/work-queue.js'
import { TestCaller } from '../../support/caller.js'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'performance'] }))
afterEach(() => void vi.useRealTimers())

const JOB_MS = 100

/** Each job takes JOB_MS. `ended` has the name of each, with its error if it has failed. */
function rig(limits: Partial<WorkLimits> = {}) {
  const memory = { isShort: false, reserve: () => {}, release: () => {} }
  const all = { width: 1, waitersMax: 99, responseBytesMax: 100, heldBytesMax: 100, ...limits }
  const queue = new WorkQueue(all, memory)
  const ended: string[] = []
  const start = (name: string, need: Partial<JobNeeds> = {}, caller = new TestCaller()) => {
    const work = () => new Promise((resolve) => setTimeout(resolve, JOB_MS))
    queue.run(caller, { slot: true, responseBytes: 0, heldBytes: 0, ...need }, work).then(
      () => ended.push(name),
      ({ code, message }) => ended.push(`${name}: ${code} ${message}`),
    )
    return caller
  }
  const respond = (name: string, responseBytes: number) =>
    start(name, { slot: false, responseBytes })
  return {
    queue,
    memory,
    ended,
    start,
    respond,
    pass: (ms = 1_000) => vi.advanceTimersByTimeAsync(ms),
  }
}

test('serves the oldest waiter with enough time left, or else the newest', async () => {
  const { ended, start, pass } = rig()
  for (const [name, leftMs] of Object.entries({ a: 1, b: 150, c: 500, d: 150, e: 500, f: 150 }))
    start(name, {}, new TestCaller(leftMs))
  await pass()
  expect(ended).toEqual(['a', 'c', 'e', 'f', 'd', 'b'])
})

test('assumes that callers without a deadline stay as long as the last one that left', async () => {
  const { ended, start, pass } = rig()
  const [, leaving] = ['a', 'b', 'c', 'd'].map((name) => start(name))
  await pass(50)
  leaving!.cancel()
  await pass()
  expect(ended.slice(1)).toEqual(['a', 'd', 'c'])
})

test('serves a caller without a deadline that stays much longer than the last one that left', async () => {
  const { ended, start, pass } = rig()
  const [, leaving] = ['a', 'b', 'patient'].map((name) => start(name))
  await pass(10)
  leaving!.cancel()
  for (let i = 0; i < 5; i++) {
    start(`newer ${i}`)
    await pass(JOB_MS)
  }
  expect(ended).toContain('patient')
})

test('drops a waiter that is cancelled or late, and counts it', async () => {
  const { queue, ended, start, pass } = rig()
  const [, cancelled, late] = ['a', 'b', 'c'].map((name) => start(name))
  cancelled!.cancel()
  expect(queue.waiting).toBe(1)
  late!.leftMs = 0
  await pass()
  expect(ended.toSorted()).toEqual([
    'a',
    `b: ${Code.CANCELLED} the caller has disconnected`,
    `c: ${Code.DEADLINE_EXCEEDED} context deadline exceeded`,
  ])
  expect(queue.counts).toEqual({ abandoned: 2, rejected: 0 })
})

test('lets a half-closed client wait for a second only', async () => {
  const { queue, ended, start, pass } = rig()
  start('holder', { responseBytes: 70 })
  start('soon').halfClose()
  start('late', { responseBytes: 70 }).halfClose()
  await pass(1_001)
  expect(ended).toEqual(['holder', 'soon', 'late: 8 etcdserver: too many requests'])
  expect(queue.counts).toEqual({ abandoned: 1, rejected: 0 })
})

test.each([
  ['their number', { waitersMax: 2 }],
  ['the bytes that they hold', { heldBytesMax: 20 }],
])('limits waiters by %s', async (_, limits) => {
  const { queue, ended, start, pass } = rig(limits)
  for (const name of 'abcd') start(name, { heldBytes: 10 })
  start('e', { isExecuted: true })
  await pass()
  const rejected = ['d: 8 etcdserver: too many requests', `e: 8 ${ANSWER_NOT_BUFFERED}`]
  expect(ended).toEqual([...rejected, 'a', 'b', 'c'])
  expect(queue.counts.rejected).toBe(2)
})

test('serves the response of an executed request first', async () => {
  const { ended, start, pass } = rig()
  for (const name of 'ab') start(name)
  start('c', { isExecuted: true })
  await pass()
  expect(ended).toEqual(['a', 'c', 'b'])
})

test('serves a response above the budget alone, and lets smaller ones pass it unread', async () => {
  const { queue, ended, respond, pass } = rig()
  const first = respond('huge', 250)
  respond('second', 250)
  const page = respond('page', 20)
  await pass()
  expect([ended, queue.reservedBytes]).toEqual([['huge', 'page'], 270])
  expect(first.reservation!.isContended()).toBe(true)
  for (const { reservation } of [first, page, first]) reservation!.release()
  await pass()
  expect([ended.at(-1), queue.reservedBytes]).toEqual(['second', 250])
})

test('holds large responses back while memory is short', async () => {
  const { memory, ended, respond, pass } = rig()
  memory.isShort = true
  const first = respond('a', 40)
  respond('b', 40)
  await pass()
  expect(ended).toEqual(['a'])
  first.reservation!.release()
  await pass()
  expect(ended).toEqual(['a', 'b'])
})

test('frees the slot and the bytes of work that fails', async () => {
  const { queue, ended, start, pass } = rig()
  const need = { slot: true, responseBytes: 70, heldBytes: 0 }
  const failing = queue.run(new TestCaller(), need, () => Promise.reject(new Error('a bug')))
  start('next', need)
  await expect(failing).rejects.toThrow('a bug')
  await pass()
  expect(ended).toEqual(['next'])
})

test.each([false, true])(
  'gives the oldest waiter its turn among ever new smaller responses (memory is short: %s)',
  async (isShort) => {
    const { queue, memory, ended, respond, pass } = rig()
    memory.isShort = isShort
    const readers = Array.from({ length: isShort ? 2 : 9 }, () => respond('small', 10))
    respond('large', 70)
    for (let i = 0; i < 20 && !ended.includes('large'); i++) {
      readers.push(respond('small', 10))
      await pass()
      expect(queue.reservedBytes).toBeLessThanOrEqual(100)
      const sent = readers.findIndex(({ reservation }) => reservation !== null)
      readers.splice(sent, 1)[0]!.reservation!.release()
    }
    expect(ended).toContain('large')
  },
)

test('keeps no space for a waiter that has left', async () => {
  const { ended, respond, pass } = rig()
  respond('unread', 40)
  const large = respond('large', 70)
  respond('medium', 50)
  await pass()
  expect(ended).toEqual(['unread'])
  large.cancel()
  await pass()
  expect(ended).toContain('medium')
})

test('serves a page that fits, however many larger responses wait before it', async () => {
  const { ended, respond, pass } = rig({ waitersMax: 999 })
  respond('unread', 75)
  const page = respond('page', 20)
  for (let i = 0; i < 500; i++) respond('large', 70)
  respond('next page', 20)
  await pass()
  page.reservation!.release()
  await pass()
  expect(ended).toEqual(['unread', 'page', 'next page'])
})

test('alternates between writes and the oldest waiter', async () => {
  const { ended, start, respond, pass } = rig()
  const callers = ['unread', 'read 1', 'read 2'].map((name) => respond(name, 70))
  await pass()
  for (const name of ['write 1', 'write 2', 'write 3'])
    callers.push(start(name, { slot: false, responseBytes: 70, isWrite: true }))
  for (let i = 0; i < 5; i++) {
    for (const { reservation } of callers) reservation?.release()
    await pass()
  }
  expect(ended).toEqual(['unread', 'write 1', 'read 1', 'write 2', 'read 2', 'write 3'])
})

test.each([
  ['a slot', { slot: true }, Number.POSITIVE_INFINITY],
  ['bytes', { slot: false, responseBytes: 70 }, Number.POSITIVE_INFINITY],
  ['a slot, with too little time left', { slot: true }, 1],
])('looks at few of the jobs that wait for %s', async (_, need, leftMs) => {
  const { ended, start, pass } = rig({ waitersMax: 10_000 })
  let looks = 0
  const callers = Array.from({ length: 5_000 }, () => {
    const caller = new TestCaller()
    caller.remainingMs = () => {
      looks++
      return leftMs
    }
    caller.holdUntilSent = ({ release }) => release()
    return caller
  })
  for (const caller of callers) start('job', need, caller)
  looks = 0
  await pass(10 * JOB_MS)
  expect(ended).toHaveLength(10)
  expect(looks / ended.length).toBeLessThan(500)
})

test('splits a reservation into parts that are released separately', () => {
  const { queue } = rig()
  const job = queue.open(new TestCaller())
  queue.resize(job, 90)
  const whole = queue.reservationOf(job)
  const part = whole.split(30)!
  expect([whole.split(61), queue.reservedBytes]).toEqual([null, 90])
  whole.release()
  expect(queue.reservedBytes).toBe(30)
  expect(queue.tryReserve(queue.open(new TestCaller()), 71)).toBe(false)
  part.release()
  expect(queue.reservedBytes).toBe(0)
})
