/** What a member reserves for a write's response, and when it rejects the write. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { finish, type Steps } from '../../../src/base/steps.js'
import { decodeCommand } from '../../../src/machine/kv/commands.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { PagedVersions } from '../../../src/machine/kv/paged-versions.js'
import { LargeWrites } from '../../../src/node/requests/large-writes.js'
import { Code } from '../../../src/rpc/status.js'
import type { Reservation } from '../../../src/rpc/types.js'
import { WorkQueue } from '../../../src/rpc/work-queue.js'
import { TestCaller } from '../../support/caller.js'
import { command, compare, del, op, speak, txn } from '../machine/helpers.js'

const deletion = (key: string) =>
  decodeCommand(command.del(del({ key, rangeEnd: `${key}~`, prevKv: true })))

/** `jobs` has 140 KB, most of it in its first key. `pods` has 2 MB. */
function rig(freeBytes = Number.POSITIVE_INFINITY) {
  const store = new KvMachine()
  const { put } = speak(store)
  const value = 'x'.repeat(100_000)
  put({ key: 'jobs/index', value })
  for (let i = 0; i < 2_000; i++) put({ key: `jobs/x${i}` })
  for (let i = 0; i < 20; i++) put({ key: `pods/${i}`, value })
  const queue = new WorkQueue({ width: 1, waitersMax: 9, responseBytesMax: 6e6, heldBytesMax: 99 })
  const measure = vi.fn(async (steps: Steps<number>) => finish(steps))
  const writes = new LargeWrites({
    store,
    queue,
    reads: { measure },
    refusal: (_, bytes) => (bytes > freeBytes ? 'too little memory' : null),
  })
  return { store, queue, writes, measure, put }
}

it('reserves two copies of a large response without yielding, and nothing for a small one', () => {
  const { queue, writes } = rig()
  expect(writes.reserve(deletion('jobs/x'), 1, new TestCaller())).toBeNull()
  const reservation = writes.reserve(deletion('pods'), 1, new TestCaller()) as Reservation
  expect(queue.reservedBytes / 1e6).toBeCloseTo(4)
  reservation.release()
  expect(queue.reservedBytes).toBe(0)
})

it('reserves for a transaction that only reads, which `Client` sends through the log', () => {
  const { queue, writes } = rig()
  const listing = txn({ success: [op.range({ key: 'pods', rangeEnd: 'pods~' })] })
  writes.reserve(decodeCommand(command.txn(listing)), 1, new TestCaller())
  expect(queue.reservedBytes / 1e6).toBeCloseTo(4)
})

it('reserves the stored response of a retry, after the responses before it', async () => {
  const { queue, writes } = rig()
  const request = { session: 1, seq: 1, ackedThrough: 0, command: new Uint8Array(1) }
  const retry = (bytes: number) => writes.reserveStored(bytes, request, new TestCaller(), 5_000)
  expect(retry(1_000)).toBeNull()
  const first = retry(9e6) as Reservation
  const second = retry(8e6)
  expect(queue.reservedBytes).toBe(9e6)
  first.release()
  await second
  expect(queue.reservedBytes).toBe(8e6)
})

it('samples few keys of a small range', () => {
  const { store, put } = rig()
  for (let i = 0; i < 128; i++) put({ key: `list/${1_000 + i}`, value: 'x'.repeat(1_000) })
  const samples = vi.spyOn(PagedVersions.prototype, 'keyAt')
  onTestFinished(() => samples.mockRestore())
  expect(store.space.responseBytes(deletion('list')) / 128_000).toBeCloseTo(1, 1)
  expect(samples).toHaveBeenCalledTimes(12)
})

it('measures a response before it rejects the write', async () => {
  const { store, queue, writes } = rig(1e6)
  expect(store.space.responseBytes(deletion('jobs'))).toBeGreaterThan(1e6)
  await expect(writes.reserve(deletion('pods'), 1, new TestCaller())).rejects.toMatchObject({
    code: Code.INVALID_ARGUMENT,
    message: 'quorate: too little memory',
  })
  await writes.reserve(deletion('jobs'), 1, new TestCaller())
  expect(queue.reservedBytes / 1e6).toBeCloseTo(0.28, 1)
})

it('visits no keys for a write that only waits', async () => {
  const { queue, writes, measure } = rig()
  const unread = writes.reserve(deletion('pods'), 1, new TestCaller()) as Reservation
  const waiting = writes.reserve(deletion('pods'), 1, new TestCaller())
  unread.release()
  await waiting
  expect(measure).not.toHaveBeenCalled()
  expect(queue.reservedBytes / 1e6).toBeCloseTo(4)
})

it('measures only as many responses at once as the budget holds', async () => {
  const { queue, writes, measure } = rig(1e6)
  const all = [1, 2, 3].map(() => writes.reserve(deletion('pods'), 1, new TestCaller()))
  expect(measure).toHaveBeenCalledTimes(1)
  const ends = await Promise.allSettled(all)
  expect(ends.map(({ status }) => status)).toEqual(Array(3).fill('rejected'))
  expect(queue.reservedBytes).toBe(0)
})

it('measures in steps, and stops at the limit of a range and of a response', () => {
  const { space } = rig().store
  const measure = (...success: ReturnType<typeof op.put>[]) => {
    const writing = txn({ success: [op.put({ key: 'a' }), ...success] })
    const steps = space.measureResponse(decodeCommand(command.txn(writing)))
    for (let count = 0; ; count++) {
      const { done, value } = steps.next()
      if (done) return { count, mb: Math.round(value / 1e6) }
    }
  }
  const pods = { key: 'pods', rangeEnd: 'pods~' }
  expect(measure(op.range({ key: 'jobs', rangeEnd: 'jobs~' })).count).toBeGreaterThan(99)
  expect(measure(op.range({ ...pods, limit: 10 })).mb).toBe(1)
  const half = op.txn({ success: Array.from({ length: 100 }, () => op.range(pods)) })
  const [two, four] = [measure(half, half), measure(half, half, half, half)]
  expect([two.mb, four]).toEqual([268, two])
})

it("lets no large write pass an earlier one of its client's session", async () => {
  const { writes } = rig()
  const unread = writes.reserve(deletion('pods'), 1, new TestCaller()) as Reservation
  const admitted: string[] = []
  const send = async (prefix: string, session: number) => {
    const request = { session, seq: 1, ackedThrough: 0, command: Uint8Array.of(1) }
    const reserved = writes.reserveInSession(deletion(prefix), request, new TestCaller(), 60_000)
    const reservation = await reserved
    admitted.push(`${prefix} ${session}`)
    reservation?.release()
  }
  const ofFirst = [send('pods', 1), send('pods/2', 1)]
  await send('pods/2', 2)
  unread.release()
  await Promise.all(ofFirst)
  expect(admitted).toEqual(['pods/2 2', 'pods 1', 'pods/2 1'])
})

describe('a transaction that creates a key, or else lists', () => {
  /** `pods/2` has 100 KB. `pods` exceeds an eighth of the budget. */
  const createOrList = (key: string, listed = 'pods/2', compared = key) =>
    decodeCommand(
      command.txn(
        txn({
          compare: [compare({ key: compared })],
          success: [op.put({ key })],
          failure: [op.range({ key: listed, rangeEnd: `${listed}~` })],
        }),
      ),
    )
  const reserves = (writes: LargeWrites, ...of: Parameters<typeof createOrList>) =>
    writes.reserve(createOrList(...of), 1, new TestCaller()) !== null

  it('reserves only if it should list, or the list is very large', () => {
    const { writes } = rig()
    expect(reserves(writes, 'new')).toBe(false)
    expect(reserves(writes, 'jobs/index')).toBe(true)
    expect(reserves(writes, 'other', 'pods')).toBe(true)
  })

  it('reserves while an earlier transaction is about to change the compared key', () => {
    const { store, writes, put } = rig()
    expect([1, 2, 3].map(() => reserves(writes, 'hot'))).toEqual([false, true, true])
    expect(['a', 'b'].map((key) => reserves(writes, key, 'pods/2', 'guard'))).toEqual([
      false,
      false,
    ])
    put({ key: 'hot' })
    const update = txn({
      compare: [compare({ key: 'hot', targetUnion: { $case: 'version', value: 1 } })],
      success: [op.put({ key: 'hot' })],
      failure: [op.range({ key: 'pods', rangeEnd: 'pods~' })],
    })
    expect(store.space.likelyResponseBytes(decodeCommand(command.txn(update)), 3e6)).toBe(0)
  })

  it("does not pass a large write that waits in its client's session", async () => {
    const { writes } = rig()
    const unread = writes.reserve(deletion('pods'), 1, new TestCaller()) as Reservation
    const request = { session: 1, seq: 1, ackedThrough: 0, command: Uint8Array.of(1) }
    const all = [deletion('pods'), createOrList('new')].map((one) =>
      writes.reserveInSession(one, request, new TestCaller(), 60_000),
    )
    unread.release()
    expect(await Promise.all(all)).not.toContain(null)
  })
})
