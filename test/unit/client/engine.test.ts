/** Commands and connections of a client under unusual conditions. */
import { setImmediate as turn } from 'node:timers/promises'
import { expect, it, vi } from 'vitest'
import type { Attempts } from '../../../src/client/attempts.js'
import { Channels } from '../../../src/client/channels.js'
import { Engine } from '../../../src/client/engine.js'
import { Client, EtcdClient } from '../../../src/client/index.js'
import { settingsOf } from '../../../src/client/options.js'
import { CommandStream } from '../../../src/client/stream.js'
import type { Verdict } from '../../../src/client/verdict.js'
import { encodeAnswer, encodeOk } from '../../../src/machine/answers.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import type { CallOptions, Channel, UnaryMethod } from '../../../src/rpc/types.js'

it('does not report a waiting command as not executed and then execute it', async () => {
  const sent: { seq: number; settle: (verdict: Verdict) => void }[] = []
  const attempts = {
    channels: new Channels(() => expect.unreachable(), 1),
    command: (
      _: string,
      { seq, session }: { seq: number; session: number },
      __: unknown,
      settle,
    ) =>
      session === 0
        ? settle({ type: 'Answer', bytes: encodeAnswer({ type: 'SessionOpened', session: 5 }) })
        : sent.push({ seq, settle }),
  } as Pick<Attempts, 'channels' | 'command'>
  const settings = settingsOf({ endpoints: ['a'], failFast: true, inflightMax: 1 })
  const engine = new Engine(['a'], settings, attempts as Attempts)
  const first = engine.run('command', new Uint8Array(1), 10_000)
  const second = engine.run('command', new Uint8Array(2), 10_000)
  // The first attempt has an unknown outcome. Then no node can be reached, so the client tries again.
  for (const type of ['Indeterminate', 'Unreachable'] as const) {
    await expect.poll(() => sent.length).toBe(1)
    sent.shift()?.settle({ type, reason: 'as told', code: null })
  }
  for (const result of [1, 2]) {
    await expect.poll(() => sent.length).toBe(1)
    sent.shift()?.settle({ type: 'Answer', bytes: encodeOk(Uint8Array.of(result)) })
  }
  expect([await first, await second].map((bytes) => bytes.at(-1))).toEqual([1, 2])
  engine.close()
})

it('finds a leader that returned under new addresses several times', async () => {
  let leader = 0
  const forget = vi.fn()
  const attempts = {
    channels: new Channels(() => expect.unreachable(), 1),
    command: (to: string, { session }: { session: number }, _: unknown, settle) => {
      const opened = encodeAnswer({ type: 'SessionOpened', session: 5 })
      if (to === 'given') settle({ type: 'NotLeader', leader: `10.0.0.${leader}:1` })
      else if (to !== `10.0.0.${leader}:1`) settle({ type: 'Unreachable', reason: 'gone' })
      else settle({ type: 'Answer', bytes: session === 0 ? opened : encodeOk(Uint8Array.of(1)) })
    },
    forget,
  } as Pick<Attempts, 'channels' | 'command' | 'forget'>
  const engine = new Engine(['given'], settingsOf({ endpoints: [] }), attempts as Attempts)
  for (leader = 1; leader <= 20; leader++) await engine.run('command', new Uint8Array(1), 5_000)
  expect(engine.nodes).toHaveLength(17)
  expect(forget.mock.calls.flat()).toEqual([1, 2, 3, 4].map((n) => `10.0.0.${n}:1`))
  engine.close()
})

it('a stream that is closed in the same turn as its first command does not connect', async () => {
  const open = vi.fn()
  const stream = new CommandStream({ stream: open } as unknown as Channel)
  const request = { session: 1, seq: 1, ackedThrough: 0, command: new Uint8Array(1) }
  stream.send(request, 1_000, () => {})
  stream.close()
  await turn()
  await turn()
  expect(open).not.toHaveBeenCalled()
})

it.each([
  [false, 'Rejected'],
  // 1. A proxy passes the command on. 2. The client's stream to the proxy ends. 3. The answer cannot be delivered.
  [true, 'Indeterminate'],
])(
  'a stream that is rejected: answered before: %s, so the command is %s',
  async (answered, type) => {
    let hear: (message: { results: object[] }) => void = () => {}
    let close: (error: RpcError) => void = () => {}
    const stream = {
      onMessage: (callback: typeof hear) => {
        hear = callback
      },
      onDrain: () => {},
      onEnd: () => {},
      onClose: (callback: typeof close) => {
        close = callback
      },
      write: () => true,
    }
    const commands = new CommandStream({ stream: () => stream } as unknown as Channel)
    const verdicts: Verdict[] = []
    for (const seq of [1, 2]) {
      const request = { session: 1, seq, ackedThrough: 0, command: new Uint8Array(1) }
      commands.send(request, 1_000, (verdict) => verdicts.push(verdict))
    }
    await turn()
    const outcome = { $case: 'answer', value: new Uint8Array(1) }
    if (answered) hear({ results: [{ session: 1, seq: 1, outcome }] })
    close(new RpcError(Code.UNAUTHENTICATED, 'expired'))
    expect(verdicts.at(-1)?.type).toBe(type)
  },
)

it('the time that a command waits for a congested stream counts against its timeout', async () => {
  using clock = vi.spyOn(performance, 'now').mockReturnValue(0)
  const [write, onDrain] = [vi.fn().mockReturnValue(false), vi.fn()]
  const stream = { write, onDrain, onMessage() {}, onEnd() {}, onClose() {} }
  const commands = new CommandStream({ stream: () => stream } as unknown as Channel)
  for (const [seq, timeoutMs] of [5_000, 5_000, 1_000].entries()) {
    const request = { session: 1, seq, ackedThrough: 0, command: new Uint8Array(1) }
    commands.send(request, timeoutMs, () => {})
    await turn()
  }
  clock.mockReturnValue(2_000)
  onDrain.mock.calls[0]![0]()
  expect(write.mock.calls.flatMap(([message]) => message.commands)).toMatchObject(
    [5_000, 3_000, 1].map((timeoutMs) => ({ timeoutMs })),
  )
})

it('a closed client does not connect', async () => {
  const closed = expect.objectContaining({ kind: 'Closed' })
  const client = new Client({ endpoints: ['127.0.0.1:1'] })
  client.close()
  await expect(client.status('127.0.0.1:1')).rejects.toEqual(closed)
  await expect(client.get('k', { consistency: 'stale' })).rejects.toEqual(closed)
  const etcd = new EtcdClient({ endpoints: ['127.0.0.1:1'] })
  etcd.close()
  await expect(etcd.status('127.0.0.1:1')).rejects.toEqual(closed)
})

it('the time to connect does not shorten the first call', async () => {
  const asked: number[] = []
  const channel = {
    state: 'idle' as Channel['state'],
    connected: async () => {
      channel.state = 'ready'
    },
    unary: async (_: unknown, __: unknown, { timeoutMs = 0 }: CallOptions) => {
      asked.push(timeoutMs)
    },
  }
  const channels = new Channels(() => channel as unknown as Channel, 2_000)
  const method = {} as UnaryMethod<object, void>
  await channels.call(channel as unknown as Channel, method, {}, { timeoutMs: 60_000 })
  channel.state = 'failed'
  channel.connected = async () => {}
  await channels.call(channel as unknown as Channel, method, {}, { timeoutMs: 60_000 })
  expect(asked.map((ms) => Math.round(ms / 1_000))).toEqual([60, 2])
})

it('a leadership transfer without an answer is not reported as an unknown leader', async () => {
  const answers: Record<string, RpcError> = {
    'a:1': new RpcError(Code.DEADLINE_EXCEEDED, 'Deadline exceeded'),
    'b:1': new RpcError(Code.FAILED_PRECONDITION, 'not leader', {
      'quorate-leader-endpoint': 'a:1',
    }),
  }
  const dial = (endpoint: string) =>
    ({
      state: 'ready',
      unary: () => Promise.reject(answers[endpoint]),
      close() {},
    }) as unknown as Channel
  const client = new Client({ endpoints: ['a:1', 'b:1'], dial })
  const unanswered = { kind: 'Indeterminate', code: Code.DEADLINE_EXCEEDED }
  await expect(client.transferLeadership('n2')).rejects.toMatchObject(unanswered)
  client.close()
})

it.each([
  ['command', 'a survivor', 'NoLeader'],
  ['query', 'a survivor', 'NoLeader'],
  ['command', 'a node that fails too', 'Unavailable'],
  ['query', 'a node that fails too', 'Unavailable'],
  ['command', 'a node on a slow link', 'NoLeader'],
  ['query', 'a node on a slow link', 'NoLeader'],
] as const)('a %s that %s rejects fails as %s', async (type, node, kind) => {
  // The first node rejects the call. The last attempt before the deadline gets no connection.
  const refused = { type: 'Unreachable', reason: 'connection refused' } as const
  const verdicts: Verdict[] = [{ type: 'NotLeader', leader: null }, refused]
  if (node === 'a node that fails too') verdicts.push(refused)
  if (node === 'a node on a slow link')
    verdicts.push({ ...refused, reason: 'no connection in time' })
  const send = (_: string, __: unknown, ___: unknown, settle: (verdict: Verdict) => void) => {
    const verdict = verdicts.shift()
    if (verdict !== undefined) settle(verdict)
  }
  const channels = new Channels(() => expect.unreachable(), 1)
  const attempts = { channels, command: send, query: send, timedOut() {} } as unknown as Attempts
  const engine = new Engine(['a', 'b'], settingsOf({ endpoints: [] }), attempts)
  const aborter = new AbortController()
  const result = engine.run(type, new Uint8Array(1), 60_000, aborter.signal)
  await expect.poll(() => verdicts.length).toBe(0)
  aborter.abort()
  await expect(result).rejects.toMatchObject({ kind })
  engine.close()
})

it('reports the unreachable leader, not the follower that names it', async () => {
  const errors: Record<string, RpcError> = {
    'a:1': new RpcError(Code.FAILED_PRECONDITION, 'not leader', {
      'quorate-leader-endpoint': 'b:1',
    }),
    'b:1': new RpcError(Code.UNAVAILABLE, 'connection refused', {}, 'unsent'),
  }
  const dial = (endpoint: string) =>
    ({
      state: 'ready',
      unary: () => Promise.reject(errors[endpoint]),
      close() {},
    }) as unknown as Channel
  const client = new Client({ endpoints: ['a:1'], dial })
  await expect(client.transferLeadership('n2')).rejects.toMatchObject({
    kind: 'Unavailable',
    message: 'b:1: connection refused',
  })
  client.close()
})

it('does not explain a failure with a rejection from before the call', async () => {
  // The first node rejects the session once, and then never responds.
  const verdicts: Record<string, Verdict[]> = { a: [{ type: 'NotLeader', leader: null }], b: [] }
  const command = (to: string, _: unknown, __: unknown, settle: (verdict: Verdict) => void) => {
    const verdict = verdicts[to]?.shift()
    if (verdict !== undefined) settle(verdict)
  }
  const channels = new Channels(() => expect.unreachable(), 1)
  const attempts = { channels, command, timedOut() {} } as unknown as Attempts
  const settings = settingsOf({ endpoints: [], attemptTimeoutMs: 20 })
  const engine = new Engine(['a', 'b'], settings, attempts)
  const failure = async () => {
    const aborter = new AbortController()
    const result = engine.run('command', new Uint8Array(1), 60_000, aborter.signal)
    verdicts['b']?.push({ type: 'Unreachable', reason: 'connection refused' })
    await expect.poll(() => Object.values(verdicts).flat()).toEqual([])
    aborter.abort()
    return result.catch((error: unknown) => error)
  }
  expect(await failure()).toMatchObject({ kind: 'NoLeader' })
  expect(await failure()).toMatchObject({ kind: 'Unavailable', message: 'connection refused' })
  engine.close()
})

it("does not hide a stale read's missing permission behind another node's overload", async () => {
  const errors = [
    new RpcError(Code.RESOURCE_EXHAUSTED, 'overloaded: too many pending reads'),
    new RpcError(Code.PERMISSION_DENIED, 'etcdserver: permission denied'),
  ]
  const channel = { state: 'ready', unary: () => Promise.reject(errors.shift()), close() {} }
  const dial = () => channel as unknown as Channel
  const client = new Client({ endpoints: ['a:1', 'b:1'], dial })
  await expect(client.get('k', { consistency: 'stale' })).rejects.toMatchObject({
    kind: 'NotPermitted',
  })
  client.close()
})
