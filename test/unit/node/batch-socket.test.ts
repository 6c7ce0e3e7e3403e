/** The connection over which tables read the store of their holder. */
import { Duplex } from 'node:stream'
import fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { decodeAnswer, encodeAnswer, encodeBatch } from '../../../src/node/shared/batch-codec.js'
import { BATCHES_MAX, holderStoreOn, serveBatches } from '../../../src/node/shared/batch-socket.js'
import { ByteBudget } from '../../../src/rpc/byte-budget.js'
import type {
  BatchResponse,
  HolderStore,
  ReadBatch,
} from '../../../src/tables/store/holder-store.js'
import { never, nextTurn } from '../../../src/tables/store/waiting.js'

const BATCH: ReadBatch = {
  ...{ prefix: '/tables/', queries: [], revision: 0, isStale: false },
  ...{ revisionMin: Number.POSITIVE_INFINITY, timeoutMs: 3_600_000 },
}
const answerOf = (text: string): BatchResponse => ({
  revision: 2,
  isConfirmed: true,
  results: [[{ path: 'a', text, revision: 2 }]],
})

/** It keeps what is written. While it is corked, the other end reads nothing. */
class End extends Duplex {
  readonly written: Buffer[] = []

  override _read(): void {}

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    this.written.push(bytes)
    done()
  }

  get answers() {
    return this.written.map((message) => decodeAnswer(message.subarray(5)).answer)
  }

  passTo(other: End, pieceBytes: number): Promise<void> {
    const bytes = Buffer.concat(this.written.splice(0))
    for (let at = 0; at < bytes.length; at += pieceBytes)
      other.push(bytes.subarray(at, at + pieceBytes))
    return nextTurn()
  }
}

function holderWith(read: HolderStore['read'], first: Buffer[] = [], unreadBytes = 1e9) {
  const [socket, unread, onError] = [new End(), new ByteBudget(unreadBytes), vi.fn()]
  serveBatches(socket, Buffer.concat(first), { store: { read }, unread, onError })
  return { socket, unread, onError }
}

const batches = (length: number) => Array.from({ length }, (_, id) => encodeBatch(id, BATCH))

it('carries any batch and its answer, in pieces of any size', async () => {
  const path = fc.uint8Array().map((bytes) => Buffer.from(bytes).toString('latin1'))
  const text = fc.string({ unit: fc.constantFrom(...'a"\\\n\0ü€\ufeff😀') })
  const [span, revision] = [fc.record({ from: path, to: path }), fc.maxSafeNat()]
  const query = fc.oneof(
    fc.record({ type: fc.constant('Get' as const), path }),
    fc.record({ type: fc.constant('Count' as const), span }),
    fc.record({ type: fc.constant('Page' as const), span, limit: fc.nat(), reverse: fc.boolean() }),
  )
  const revisionMin = fc.oneof(revision, fc.constant(Number.POSITIVE_INFINITY))
  const asked = fc.record({
    prefix: path,
    queries: fc.array(query),
    revision,
    isStale: fc.boolean(),
    revisionMin,
  })
  const results = fc.array(fc.array(fc.record({ path, text, revision })))
  const answered = fc.option(fc.record({ revision, isConfirmed: fc.boolean(), results }))
  const property = fc.asyncProperty(
    asked,
    answered,
    fc.integer({ min: 1, max: 500 }),
    async (fields, answer, pieceBytes) => {
      const read = vi.fn(async () => answer)
      const [caller, holder, batch] = [new End(), holderWith(read).socket, { ...BATCH, ...fields }]
      const result = holderStoreOn(caller).read(batch)
      await caller.passTo(holder, pieceBytes)
      await holder.passTo(caller, pieceBytes)
      expect([read.mock.calls, await result]).toEqual([[[batch]], answer])
    },
  )
  await fc.assert(property, { seed: 1, numRuns: 50 })
})

describe('a second process', () => {
  it('gives up its batches when the connection ends', async () => {
    const socket = new End()
    const store = holderStoreOn(socket)
    const open = store.read(BATCH)
    socket.destroy()
    expect([await open, await store.read(BATCH)]).toEqual([null, null])
  })

  it('sends few batches to a frozen holder, and takes no late answer for a later batch', async () => {
    const socket = new End()
    const store = holderStoreOn(socket)
    for (let n = 0; n <= BATCHES_MAX; n++) void store.read(BATCH)
    expect(socket.written).toHaveLength(BATCHES_MAX)
    socket.push(encodeAnswer(1, null))
    await nextTurn()
    const next = store.read(BATCH)
    socket.push(encodeAnswer(2, answerOf('late')))
    socket.push(encodeAnswer(BATCHES_MAX + 1, answerOf('own')))
    expect(await next).toEqual(answerOf('own'))
  })

  it('sends no batch that is too large for the holder', async () => {
    expect(await holderStoreOn(new End()).read({ ...BATCH, prefix: 'x'.repeat(300_000) })).toBe(
      null,
    )
  })
})

describe('a holder', () => {
  it('works on few batches of a connection at a time', () => {
    const read = vi.fn(never)
    const { socket } = holderWith(read, batches(BATCHES_MAX + 1))
    expect([read.mock.calls.length, socket.answers]).toEqual([BATCHES_MAX, [null]])
  })

  it('keeps few bytes for a process that does not read, and then goes on', async () => {
    const { socket, unread } = holderWith(
      async () => answerOf('x'.repeat(100_000)),
      batches(3),
      250_000,
    )
    socket.cork()
    await nextTurn()
    expect(socket.isPaused()).toBe(true)
    socket.uncork()
    await nextTurn()
    expect(socket.answers.map(Boolean)).toEqual([true, true, false])
    expect([socket.isPaused(), unread.left]).toEqual([false, 250_000])
  })

  it('sends no answer that is too large for the other process', async () => {
    const { socket } = holderWith(async () => answerOf('€'.repeat(1_500_000)), batches(1))
    await nextTurn()
    expect(socket.answers).toEqual([null])
  })

  it('reports a read that fails, and leaves it to a request', async () => {
    const { socket, onError } = holderWith(() => Promise.reject('damaged'), batches(1))
    await nextTurn()
    expect([socket.answers, onError.mock.calls]).toEqual([[null], [['damaged']]])
  })

  it.each([
    ['too large', Buffer.of(0, 1, 0, 0, 0)],
    ['no JSON', Buffer.of(0, 0, 0, 0, 1, 0)],
    ['no batch', encodeAnswer(1, null)],
    ['for a negative revision', encodeBatch(1, { ...BATCH, revision: -1 })],
  ])('ends the connection after a message that is %s', (_, message) => {
    expect(holderWith(never, [message]).socket.destroyed).toBe(true)
  })
})
