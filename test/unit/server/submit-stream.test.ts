import { beforeEach, expect, it, vi } from 'vitest'
import type {
  Command,
  SubmitCommandsRequest,
  SubmitCommandsResponse,
} from '../../../src/gen/quorate/v1/quorate.js'
import type { SubmitOutcome } from '../../../src/replica/driver/outcomes.js'
import { Code, type RpcError } from '../../../src/rpc/status.js'
import type { ServerStream } from '../../../src/rpc/types.js'
import type { ReplySink, SignedSubmissions } from '../../../src/server/signed-submissions.js'
import { serveSubmitStream } from '../../../src/server/submit-stream.js'
import { nodeOf, type ServedParts } from '../../support/fake-node.js'

/** The client's end of the stream, controlled by the test. */
class Caller {
  readonly written: SubmitCommandsResponse[] = []
  failed: RpcError | null = null
  ask: (message: SubmitCommandsRequest) => void = () => {}
  end: () => void = () => {}
  drained: () => void = () => {}
  /** True: the client does not read. */
  full = false
  #ended: () => void = () => {}
  readonly over = new Promise<void>((resolve) => {
    this.#ended = resolve
  })

  constructor(replica: Partial<ServedParts>) {
    const stream = {
      onMessage: (callback: Caller['ask']) => {
        this.ask = callback
      },
      onEnd: (callback: () => void) => {
        this.end = callback
      },
      onDrain: (callback: () => void) => {
        this.drained = callback
      },
      onClose: () => {},
      write: (message: SubmitCommandsResponse) => this.written.push(message) > 0 && !this.full,
      pause: () => {},
      resume: () => {},
      end: () => this.#ended(),
      fail: (error: RpcError) => {
        this.failed = error
      },
    } as unknown as ServerStream<SubmitCommandsRequest, SubmitCommandsResponse>
    const common = { unavailable: () => null, commandBytesMax: 1024, commandTimeoutMs: 1_000 }
    serveSubmitStream(stream, nodeOf({ ...common, ...replica }))
  }
}

const commandsOf = (count: number): Command[] =>
  Array.from({ length: count }, (_, i) => ({
    session: 7,
    seq: i + 1,
    ackedThrough: 0,
    command: Uint8Array.of(1),
    timeoutMs: 2 ** 32 - 1,
  }))

// On a busy machine, the real clock would defer messages to a later turn.
beforeEach(() => {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0)
  return () => clock.mockRestore()
})

it('sends large answers in order, in messages of limited size', async () => {
  // The same answer to every request.
  const bytes = new Uint8Array(300 * 1024)
  const caller = new Caller({
    submit: (_request: unknown, timeoutMs: number, done: (outcome: SubmitOutcome) => void) => {
      // The limit holds whatever timeout the client requests.
      expect(timeoutMs).toBe(1_000)
      done({ type: 'Answer', bytes })
    },
  })
  const commands = commandsOf(40)
  caller.ask({ commands, listen: [] })
  caller.end()
  await caller.over
  const sizes = caller.written.map(({ results }) => results.length)
  expect(Math.max(...sizes)).toBe(3)
  expect(caller.written.flatMap(({ results }) => results.map(({ seq }) => seq))).toEqual(
    commands.map(({ seq }) => seq),
  )
})

it.each([
  [1, [1, 2, 3, 4, 5]],
  [10, [1]],
])('verifies a few signed messages of %i ms in each turn, in order', async (ms, firstTurn) => {
  const verified: number[] = []
  vi.mocked(performance.now).mockImplementation(() => ms * verified.length)
  const refusal = ({ seq }: { seq: number }) => {
    verified.push(seq)
    return 'not good'
  }
  const caller = new Caller({ signed: { refusal } as unknown as SignedSubmissions })
  const commands = commandsOf(10)
  for (const command of commands) caller.ask({ commands: [command], listen: [] })
  caller.end()
  expect(verified).toEqual(firstTurn)
  await caller.over
  expect(verified).toEqual(commands.map(({ seq }) => seq))
  expect(caller.written.flatMap(({ results }) => results)).toHaveLength(10)
})

it('rejects a message with too many signatures', () => {
  let verified = 0
  const caller = new Caller({
    signed: {
      refusal: () => {
        verified++
        return 'not good'
      },
      listen: () => {
        verified++
        return null
      },
      stored: () => false,
      read: () => {},
      expect: () => ({ callOff: () => true }),
    },
  })
  caller.ask({ commands: commandsOf(976), listen: Array(48).fill(new Uint8Array(96)) })
  expect([verified, caller.failed]).toEqual([1_024, null])
  caller.ask({ commands: commandsOf(976), listen: Array(49).fill(new Uint8Array(96)) })
  expect(verified).toBe(1_024)
  expect(caller.failed).toMatchObject({
    code: Code.INVALID_ARGUMENT,
    message: 'a message may have at most 1024 signed commands and subscriptions',
  })
})

it('reports a rejected subscription by its key, and keeps the others', async () => {
  const good = new Uint8Array(96).fill(2)
  let ended = 0
  const caller = new Caller({
    signed: {
      refusal: () => null,
      listen: (wish) =>
        wish[0] === 2 ? { principal: '\x02'.repeat(32), end: () => ended++ } : null,
      stored: () => false,
      read: () => {},
      expect: () => ({ callOff: () => true }),
    },
  })
  caller.ask({ commands: [], listen: [new Uint8Array(96).fill(1), good, new Uint8Array(5)] })
  await new Promise((done) => setImmediate(done))
  const refused = caller.written.flatMap((message) => message.refused.map((key) => [...key]))
  expect(refused).toEqual([Array(32).fill(1), []])
  expect([caller.failed, ended]).toEqual([null, 0])
  // A key alone ends the subscription.
  caller.ask({ commands: [], listen: [new Uint8Array(32).fill(1)] })
  expect(ended).toBe(0)
  caller.ask({ commands: [], listen: [new Uint8Array(32).fill(2)] })
  expect(ended).toBe(1)
})

it('uses the manifest of the previous command in the message by default', () => {
  const seen: (number | undefined)[] = []
  const caller = new Caller({
    signed: {
      refusal: ({ manifest }) => {
        seen.push(manifest?.[0])
        return null
      },
      listen: () => null,
      stored: () => true,
      read: () => {},
      expect: () => ({ callOff: () => true }),
    },
  })
  const [first, ...others] = commandsOf(5)
  const manifests = [undefined, Uint8Array.of(1), undefined, Uint8Array.of(2), undefined]
  const commands = [first!, ...others].map((one, i) => ({ ...one, manifest: manifests[i] }))
  caller.ask({ commands, listen: [] })
  caller.ask({ commands: [first!], listen: [] })
  expect(seen).toEqual([undefined, 1, 1, 2, 2, undefined])
})

it('copies small parts of a message, so that they do not keep all of it', () => {
  const kept: Uint8Array[] = []
  const caller = new Caller({
    submit: ({ command }: { command: Uint8Array }) => kept.push(command),
  })
  const message = new Uint8Array(1024 * 1024)
  const [small, junk] = commandsOf(2)
  const of = (from: number, to: number) => message.subarray(from, to)
  caller.ask({
    commands: [
      { ...small!, command: of(0, 10) },
      { ...junk!, command: of(10, 900_000) },
    ],
    listen: [],
  })
  expect(kept.map(({ buffer }) => buffer.byteLength)).toEqual([10])
  const page = new Uint8Array(12_000)
  const commands = commandsOf(12).map((one, i) => ({
    ...one,
    command: page.subarray(1_000 * i, 1_000 * i + 900),
  }))
  caller.ask({ commands, listen: [] })
  expect(kept.slice(1).every(({ buffer }) => buffer === page.buffer)).toBe(true)
})

it('limits the memory for a listener that does not read', async () => {
  let hear: ReplySink = () => {}
  const signed = {
    listen: (_: Uint8Array, told: ReplySink) => {
      hear = told
      return { principal: 'p', end() {} }
    },
  } as unknown as SignedSubmissions
  const caller = new Caller({ signed })
  caller.full = true
  caller.ask({ commands: [], listen: [new Uint8Array(96)] })
  const answer = new Uint8Array(1024 * 1024)
  const one = { session: 1, seq: 1, request: new Uint8Array(32), answer }
  const voucher = { replica: 'n1', view: 0, seal: new Uint8Array(0) }
  for (let i = 0; i < 1_000; i++) hear({ voucher, answers: [one] }, 1)
  expect(caller.written).toHaveLength(1)
  caller.full = false
  caller.drained()
  await expect.poll(() => caller.written.length).toBeGreaterThan(60)
  // 64 MiB, and what was already being sent.
  expect(caller.written.length).toBeLessThan(70)
})

it('limits the memory also if that listener sends requests under another key', async () => {
  const hears: ReplySink[] = []
  const signed: SignedSubmissions = {
    refusal: () => null,
    listen: () => ({ principal: 'p', end() {} }),
    stored: () => false,
    read: () => {},
    expect: (_, { hear }) => {
      if (hear !== null) hears.push(hear)
      return { callOff: () => true }
    },
  }
  const caller = new Caller({ signed, submit: () => {} })
  caller.full = true
  caller.ask({ commands: commandsOf(1_000), listen: [new Uint8Array(96)] })
  expect(hears).toHaveLength(1_000)
  const answer = new Uint8Array(1024 * 1024)
  const one = { session: 7, seq: 1, request: new Uint8Array(32), answer }
  const voucher = { replica: 'n1', view: 0, seal: new Uint8Array(0) }
  for (const hear of hears) hear({ voucher, answers: [one] }, 1)
  expect(caller.written).toHaveLength(1)
  caller.full = false
  caller.end()
  caller.drained()
  await caller.over
  expect(caller.written.length).toBeLessThan(70)
})
