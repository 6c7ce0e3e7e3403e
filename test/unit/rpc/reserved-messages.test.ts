/** A stream whose reader is too slow for a large message. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { ByteBudget } from '../../../src/rpc/byte-budget.js'
import { GrpcStream } from '../../../src/rpc/grpc-stream.js'
import { THIS_NODE, WorkQueue } from '../../../src/rpc/work-queue.js'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] }))
afterEach(() => void vi.useRealTimers())

const BYTES = 100_000

/** Returns a stream whose message stays unsent until `sent` is called. */
function unread(budget: ByteBudget) {
  const write = vi.fn((_: unknown, _written: () => void) => {})
  const sent = () => write.mock.calls[0]![1]()
  const abort = vi.fn(sent)
  const codec = { encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes }
  const stream = new GrpcStream(
    { on() {}, once() {}, pause() {}, resume() {}, write },
    {
      ...{ incoming: codec, outgoing: codec, joins: false, budget, abort, finish() {} },
      ...{ highWaterBytes: 1, queuedBytesMax: BYTES },
    },
  )
  return { stream, abort, sent }
}

/** Returns after a minute without waiters, when another job begins to wait for the memory. */
async function contended(budgetBytes: number) {
  const budget = new ByteBudget(budgetBytes)
  const limits = { width: 1, waitersMax: 9, responseBytesMax: BYTES, heldBytesMax: 9 }
  const queue = new WorkQueue(limits)
  const { stream, abort, sent } = unread(budget)
  const job = queue.open(THIS_NODE)
  queue.resize(job, BYTES)
  stream.writeReserved(new Uint8Array(BYTES), queue.reservationOf(job))
  await vi.advanceTimersByTimeAsync(60_000)
  expect([queue.reservedBytes, budget.left]).toEqual([BYTES, budgetBytes])
  void queue.wait(queue.open(THIS_NODE), { slot: false, responseBytes: BYTES, heldBytes: 0 })
  return { budget, queue, abort, sent }
}

it("moves the message to the streams' budget when others wait for its reservation", async () => {
  const { budget, queue, abort, sent } = await contended(2 * BYTES)
  await vi.advanceTimersByTimeAsync(1_000)
  expect(queue.waiting).toBe(0)
  expect(budget.left).toBeLessThanOrEqual(BYTES)
  sent()
  expect([budget.left, abort.mock.calls, vi.getTimerCount()]).toEqual([2 * BYTES, [], 0])
})

it('fails after 4 s if that budget has no space for the message', async () => {
  const { budget, queue, abort } = await contended(BYTES / 2)
  await vi.advanceTimersByTimeAsync(3_000)
  expect([queue.waiting, abort.mock.calls]).toEqual([1, []])
  await vi.advanceTimersByTimeAsync(1_000)
  expect([queue.waiting, budget.left, vi.getTimerCount()]).toEqual([0, BYTES / 2, 0])
  expect(abort).toHaveBeenCalledOnce()
})

it('counts a message once, until the last of the streams that share it has sent it', async () => {
  const budget = new ByteBudget(1.5 * BYTES)
  const [first, second, other] = [unread(budget), unread(budget), unread(budget)]
  const shared = new Uint8Array(BYTES)
  first.stream.write(shared)
  second.stream.write(shared)
  other.abort.mockImplementation(() => {})
  other.stream.write(new Uint8Array(BYTES))
  await vi.advanceTimersByTimeAsync(0)
  expect([first, second, other].map(({ abort }) => abort.mock.calls.length)).toEqual([0, 0, 1])
  first.sent()
  expect(budget.left).toBe(BYTES / 2)
  second.sent()
  expect(budget.left).toBe(1.5 * BYTES)
})
