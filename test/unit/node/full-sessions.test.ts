/** The node's own sessions when large responses fill them. The test orders each request. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { Request } from '../../../src/consensus/contract.js'
import { featureSet } from '../../../src/consensus/features.js'
import { requestProblem } from '../../../src/consensus/request-validation.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { CommandTag } from '../../../src/machine/kv/commands.js'
import { MACHINE_LIMITS } from '../../../src/machine/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { RequestSigner } from '../../../src/node/protocols/request-signer.js'
import { SessionClient } from '../../../src/node/requests/session-client.js'
import type { SubmitDone } from '../../../src/replica/driver/outcomes.js'
import { nodeOf } from '../../support/fake-node.js'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'setImmediate', 'performance'] }))
afterEach(() => void vi.useRealTimers())

const { PUT, DELETE_RANGE, ALARM } = CommandTag
const FILLING = new Uint8Array(MACHINE_LIMITS.sessionAnswerBytesMax)
const TIMED_OUT = { type: 'Indeterminate', reason: 'the deadline passed' } as const

/** A command is its tag. A deletion's response fills the session. */
async function rig(isStore = false, requestSigner: RequestSigner | null = null) {
  const executed: number[] = []
  const inner = {
    apply: ([tag]: Uint8Array) => {
      executed.push(tag!)
      return tag === DELETE_RANGE ? FILLING : Uint8Array.of(0)
    },
  }
  const features = featureSet(['oldestCommands'])
  const machine = new SessionMachine(inner as never, MACHINE_LIMITS, features)
  const sent: { request: Request; done: SubmitDone }[] = []
  const apply = (request: Request, time = 0) =>
    machine.applyEntry({ index: machine.appliedIndex + 1, time, requests: [request] })[0]!
  const submit = (request: Request, _: number, done: SubmitDone) => {
    expect(requestProblem(request)).toBeNull()
    if (request.session === 0) done({ type: 'Answer', bytes: apply(request) })
    else sent.push({ request, done })
  }
  const node = nodeOf({ submit, commandTimeoutMs: 5_000, unavailable: () => null, features })
  const client = new SessionClient(node, { forward: true, isStore, requestSigner })
  const outcomes: string[] = []
  const pass = (ms = 20) => vi.advanceTimersByTimeAsync(ms)
  const send = async (tag: number) => {
    void client.submit(Uint8Array.of(tag), 5_000).then(({ type }) => outcomes.push(type))
    await pass(0)
  }
  /** Applies the waiting request at this position, and returns it. */
  const order = async (at = 0, time = 0) => {
    const { request, done } = sent.splice(at, 1)[0]!
    done({ type: 'Answer', bytes: apply(request, time) })
    await pass()
    return request
  }
  return { machine, executed, sent, outcomes, apply, pass, send, order }
}

/** Returns a rig in which a put was rejected, and its retry waits to be ordered. */
async function retrying() {
  const parts = await rig()
  await parts.send(DELETE_RANGE)
  await parts.send(PUT)
  await parts.order()
  const first = await parts.order()
  // Another request carries the acknowledgement, and a forwarded duplicate then finds space.
  parts.apply({ ...first, seq: 1, ackedThrough: 1 })
  parts.apply(first)
  return parts
}

it('executes a retried command once, although a duplicate of its first attempt arrives', async () => {
  const { executed, outcomes, order } = await retrying()
  await order()
  expect([outcomes, executed]).toEqual([
    ['Result', 'Result'],
    [DELETE_RANGE, PUT],
  ])
})

it('does not start a command again whose retry finds its session expired', async () => {
  const { sent, outcomes, order } = await retrying()
  await order(0, MACHINE_LIMITS.sessionIdleMsMax)
  expect([outcomes, sent]).toEqual([['Result', 'Indeterminate'], []])
})

it('does not report a command as rejected if only its retry was', async () => {
  const { sent, outcomes, pass } = await retrying()
  sent.shift()!.done({ type: 'NotLeader', leader: null })
  await pass()
  expect(outcomes).toEqual(['Result', 'Indeterminate'])
})

it('moves a command to a new seq if a later one has filled the session', async () => {
  const { executed, outcomes, apply, send, order } = await rig()
  await send(PUT)
  await send(DELETE_RANGE)
  await order(1)
  const first = await order()
  apply(first)
  await order()
  apply(first)
  expect([outcomes, executed]).toEqual([
    ['Result', 'Result'],
    [DELETE_RANGE, PUT],
  ])
})

it('keeps the seq of a signed command that a later one has overtaken', async () => {
  const signer = nodeSuite.signer(new Uint8Array(32))
  const voice = { suite: nodeSuite, clusterId: 'cluster', epoch: 0, signer }
  const { executed, outcomes, apply, pass, send, order } = await rig(
    false,
    new RequestSigner(voice),
  )
  for (const tag of [ALARM, PUT, DELETE_RANGE]) await send(tag)
  await pass()
  await order(2)
  const rejected = await order(1)
  await order()
  // A faulty replica has the put executed as soon as it is the oldest.
  apply({ ...rejected, ackedThrough: 1 })
  await order()
  expect([outcomes, executed]).toEqual([Array(3).fill('Result'), [DELETE_RANGE, ALARM, PUT]])
})

it('retries with growing pauses, and only until the deadline', async () => {
  const { sent, outcomes, pass, send, order } = await rig()
  for (const tag of [PUT, DELETE_RANGE, PUT]) await send(tag)
  // The first put is lost, so the deletion cannot be acknowledged.
  await order(1)
  let attempts = 0
  for (let ms = 0; ms < 5_000; ms += 20)
    if (sent.length === 1) await pass()
    else if (await order(1)) attempts++
  expect(outcomes).toEqual(['Result', 'Indeterminate'])
  expect(attempts).toBeLessThan(20)
})

it('acknowledges a large response without a further command, until that succeeds', async () => {
  const { machine, executed, sent, pass, send, order } = await rig(true)
  await send(DELETE_RANGE)
  const deletion = await order()
  sent.shift()!.done(TIMED_OUT)
  await pass(1_000)
  expect(machine.storedAnswer(deletion)).not.toBeNull()
  await order()
  await pass(10_000)
  expect([machine.storedAnswer(deletion), executed, sent]).toEqual([
    null,
    [DELETE_RANGE, ALARM],
    [],
  ])
})

it('acknowledges a deletion that was executed after its caller timed out', async () => {
  const { machine, sent, apply, pass, send, order } = await rig(true)
  await send(DELETE_RANGE)
  const { request, done } = sent.shift()!
  done(TIMED_OUT)
  await pass()
  apply(request)
  await order()
  expect(machine.storedAnswer(request)).toBeNull()
})

it('sends no command of its own after a small response, or to a custom machine', async () => {
  for (const [isStore, tag] of [
    [true, PUT],
    [false, DELETE_RANGE],
  ] as const) {
    const { sent, send, order } = await rig(isStore)
    await send(tag)
    await order()
    expect(sent).toEqual([])
  }
})
