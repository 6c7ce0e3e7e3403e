/** A large signed reply on its way to the streams of several instances that share a client key. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { signRequests, signSubscription } from '../../../src/consensus/authentication/sealed.js'
import { nodeSuite as suite } from '../../../src/crypto/node.js'
import type {
  SubmitCommandsRequest,
  SubmitCommandsResponse,
} from '../../../src/gen/quorate/v1/quorate.js'
import { SignedReplies } from '../../../src/node/requests/signed-replies.js'
import { resultBatchCodec } from '../../../src/rpc/result-codec.js'
import type { Reservation } from '../../../src/rpc/types.js'
import { THIS_NODE, WorkQueue } from '../../../src/rpc/work-queue.js'
import { serveSubmitStream } from '../../../src/server/submit-stream.js'
import { nodeOf } from '../../support/fake-node.js'

beforeEach(
  () =>
    void vi.useFakeTimers({
      toFake: ['setInterval', 'clearInterval', 'setImmediate', 'performance'],
    }),
)
afterEach(() => void vi.useRealTimers())

const BYTES = 100_000
const realm = { suite, clusterId: 'c', epoch: 0 }
const voiceOf = (n: number) => ({ ...realm, signer: suite.signer(new Uint8Array(32).fill(n)) })
const [replica, client] = [voiceOf(1), voiceOf(2)]
const read = (seq: number) =>
  signRequests(client, [
    { session: 1, seq, ackedThrough: 0, command: Uint8Array.of(1), readOnly: true },
  ])[0]!

function rig() {
  const keyring = new Keyring({
    ...realm,
    replicas: [{ name: 'n1', publicKey: replica.signer.publicKey }],
    clients: [],
    allowAnonymousClients: true,
  })
  const signed = new SignedReplies({
    ...{ replica: 'n1', voice: replica, keyring, view: () => 0 },
    machine: { storedAnswer: () => null },
    later: (task) => void setImmediate(task),
  })
  const limits = { commandBytesMax: 99, commandTimeoutMs: 5_000 }
  const node = nodeOf({ ...limits, signed, unavailable: () => null, submit: () => {} })
  const queue = new WorkQueue({ width: 1, waitersMax: 9, responseBytesMax: 1e6, heldBytesMax: 9 })
  /** Opens a subscribed stream, which is full after each message. */
  const subscribe = () => {
    const written: { message: SubmitCommandsResponse; reservation?: Reservation }[] = []
    const on = { message: (_: SubmitCommandsRequest) => {}, drain: () => {}, close: () => {} }
    const write = (message: SubmitCommandsResponse, reservation: Reservation) =>
      written.push({ message, reservation }) < 0
    const stream = {
      ...{ write, writeReserved: write, onEnd() {}, pause() {}, resume() {} },
      onMessage: (message: never) => Object.assign(on, { message }),
      onDrain: (drain: never) => Object.assign(on, { drain }),
      onClose: (close: never) => Object.assign(on, { close }),
    }
    serveSubmitStream(stream as never, node)
    on.message({ commands: [], listen: [signSubscription(client, 'n1')] })
    const seqs = () => written.map(({ message }) => message.vouched[0]!.answers[0]!.seq)
    return { written, on, seqs }
  }
  const reply = async (seq: number) => {
    const job = queue.open(THIS_NODE)
    queue.resize(job, 3 * BYTES)
    signed.reply(read(seq), new Uint8Array(BYTES).fill(seq), queue.reservationOf(job))
    await vi.advanceTimersByTimeAsync(0)
  }
  return { keyring, queue, subscribe, reply }
}

it('is encoded once, and stays reserved until the last stream has sent it', async () => {
  const { keyring, queue, subscribe, reply } = rig()
  const streams = [subscribe(), subscribe(), subscribe()]
  await reply(1)
  const sent = streams.map(({ written }) => written[0]!)
  const copies = new Set(sent.map(({ message }) => resultBatchCodec.encode(message)))
  expect(copies.size).toBe(1)
  const { voucher, answers } = resultBatchCodec.decode([...copies][0]!).vouched[0]!
  expect(keyring.verifyReplies({ ...voucher!, answers }, voucher!.seal)).toBe(true)
  for (const { reservation } of sent) {
    expect(queue.reservedBytes).toBe(BYTES)
    reservation!.release()
    reservation!.release()
  }
  expect(queue.reservedBytes).toBe(0)
})

it('is released if nobody listens, or if a stream closes before its turn', async () => {
  const { queue, subscribe, reply } = rig()
  await reply(1)
  expect(queue.reservedBytes).toBe(0)
  const { written, on } = subscribe()
  for (const seq of [2, 3]) await reply(seq)
  written[0]!.reservation!.release()
  // Compare the counts within one turn, because other code in this process may start timers too.
  const timers = vi.getTimerCount()
  on.close()
  expect([queue.reservedBytes, timers - vi.getTimerCount()]).toEqual([0, 1])
})

it('waits for a slow subscriber, unless others need its memory and it was not asked for', async () => {
  const { queue, subscribe, reply } = rig()
  const { on, seqs } = subscribe()
  on.message({ commands: [{ ...read(4), timeoutMs: 0 }], listen: [] })
  for (const seq of [1, 2, 3, 4]) await reply(seq)
  await vi.advanceTimersByTimeAsync(60_000)
  on.drain()
  expect([seqs(), queue.reservedBytes]).toEqual([[1, 4, 2], 4 * BYTES])
  void queue.wait(queue.open(THIS_NODE), { slot: false, responseBytes: 1e6, heldBytes: 0 })
  await vi.advanceTimersByTimeAsync(1_000)
  on.drain()
  expect([seqs(), queue.reservedBytes]).toEqual([[1, 4, 2], 3 * BYTES])
})
