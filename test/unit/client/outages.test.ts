/** An endpoint whose proxy has no backend. */
import { afterEach, expect, it, vi } from 'vitest'
import { Attempts } from '../../../src/client/attempts.js'
import { Channels } from '../../../src/client/channels.js'
import { EtcdClient } from '../../../src/client/index.js'
import { PROBE } from '../../../src/client/liveness.js'
import { OpenAttempt, UPLOAD_BYTES_MIN } from '../../../src/client/open-attempt.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import type { CallOptions, Channel } from '../../../src/rpc/types.js'

afterEach(() => void vi.useRealTimers())

it('an unavailable endpoint fails one write, and gets no other until it responds to a probe', async () => {
  vi.useFakeTimers()
  let isDown = true
  const served: string[] = []
  const dial = (endpoint: string) => {
    const unary = async ({ path }: { path: string }) => {
      if (isDown && endpoint === 'b:1') throw new RpcError(Code.UNAVAILABLE, 'HTTP 502')
      if (path !== PROBE.path) served.push(endpoint)
    }
    return { endpoint, state: 'ready', unary, close: () => {} } as unknown as Channel
  }
  const client = new EtcdClient({ endpoints: ['a:1', 'b:1'], dial })
  const failures: string[] = []
  const putFor = async (seconds: number) => {
    for (let i = 0; i < seconds; i++, await vi.advanceTimersByTimeAsync(1_000))
      await client.put('key', '').catch(({ kind }) => failures.push(kind))
  }
  await putFor(60)
  expect(failures).toEqual(['Indeterminate'])
  isDown = false
  await putFor(6)
  expect(served).toContain('b:1')
})

/** A client whose one connection receives bytes all the time, as it does with a busy watch. */
function busy(
  respond: (request: { serializable?: boolean }, timeoutMs: number) => Promise<unknown>,
) {
  vi.useFakeTimers()
  const redials: number[] = []
  const startedAt = performance.now()
  const channel = {
    endpoint: 'a:1',
    state: 'ready',
    get heardAt() {
      return performance.now()
    },
    unary: (_: unknown, request: object, options: CallOptions) =>
      respond(request, options.timeoutMs!),
    redial: () => redials.push(Math.floor((performance.now() - startedAt) / 1_000)),
    close: () => {},
  }
  const client = new EtcdClient({ endpoints: ['a:1'], dial: () => channel as unknown as Channel })
  const repeat = async (everyMs: number, call: () => Promise<unknown>) => {
    const timer = setInterval(() => call().catch(() => {}), everyMs)
    await vi.advanceTimersByTimeAsync(100_000)
    clearInterval(timer)
    client.close()
  }
  return { client, redials, repeat }
}

const after = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms, { kvs: [] }))
const expire = (ms: number) =>
  after(ms).then(() => Promise.reject(new RpcError(Code.DEADLINE_EXCEEDED, 'Deadline exceeded')))

it('a connection that serves only serializable reads is redialled, with backoff', async () => {
  const { client, redials, repeat } = busy(({ serializable }, ms) =>
    serializable ? after(1) : expire(ms),
  )
  await repeat(100, () =>
    Promise.all([client.get('k', { serializable: true }), client.put('k', '', { timeoutMs: 500 })]),
  )
  expect(redials).toEqual([3, 12, 42, 72])
})

it('a connection is not redialled while some writes succeed', async () => {
  let calls = 0
  const { client, redials, repeat } = busy((_, ms) => (++calls % 10 === 0 ? after(1) : expire(ms)))
  await repeat(100, () => client.put('k', '', { timeoutMs: 500 }))
  expect(redials).toEqual([])
})

it('a member that responds to every read late is redialled only once', async () => {
  const { client, redials, repeat } = busy(() => after(4_000))
  await repeat(9_000, () => client.get('k'))
  expect(redials).toHaveLength(1)
})

it('a silent new connection ends no call that still moves on the replaced one', async () => {
  vi.useFakeTimers()
  const channelTo = (endpoint: string) => {
    const unary = () => (endpoint === 'a:1' ? new Promise(() => {}) : after(1))
    return { endpoint, state: 'ready', heardAt: -1, unary } as unknown as Channel
  }
  const channels = new Channels(channelTo, 1_000)
  channels.liveness.endpoints = () => ['a:1', 'b:1']
  const [moving, stuck] = [new OpenAttempt('a:1'), new OpenAttempt('a:1')]
  const ended: string[] = []
  moving.began(() => {}, UPLOAD_BYTES_MIN)
  moving.waitAt(channels, () => ended.push('moving'))
  stuck.waitAt(channels, () => ended.push('stuck'))
  const upload = setInterval(() => moving.uploaded(), 100)
  await vi.advanceTimersByTimeAsync(3_000)
  expect(ended).toEqual(['stuck'])
  clearInterval(upload)
  await vi.advanceTimersByTimeAsync(1_500)
  expect(ended).toEqual(['stuck', 'moving'])
})

it('a silent new connection ends no command whose replaced stream still uploads', async () => {
  vi.useFakeTimers()
  let observer: CallOptions['observer']
  const stream = (_: unknown, options: CallOptions) => {
    observer = options.observer
    return new Proxy({}, { get: () => () => true })
  }
  const channelTo = (endpoint: string) => {
    const unary = () => (endpoint === 'a:1' ? new Promise(() => {}) : after(1))
    const redial = () => {}
    return { endpoint, state: 'ready', heardAt: -1, unary, stream, redial } as unknown as Channel
  }
  const channels = new Channels(channelTo, 1_000)
  channels.liveness.endpoints = () => ['a:1', 'b:1']
  const [attempt, onSilent] = [new OpenAttempt('a:1'), vi.fn()]
  const command = new Uint8Array(UPLOAD_BYTES_MIN)
  const request = { session: 1, seq: 1, ackedThrough: 0, command }
  const options = { timeoutMs: 60_000, observer: attempt }
  new Attempts(channels, 'stream').command('a:1', request, options, () => {})
  attempt.waitAt(channels, onSilent)
  const upload = setInterval(() => observer?.uploaded?.(), 100)
  await vi.advanceTimersByTimeAsync(150)
  // A stream in use may be uploading later commands, which must not delay a retry.
  expect(attempt.hasProgress(1_000)).toBe(false)
  channels.outages.redial(channels.to('a:1'))
  await vi.advanceTimersByTimeAsync(3_000)
  expect(onSilent).not.toHaveBeenCalled()
  clearInterval(upload)
  await vi.advanceTimersByTimeAsync(1_500)
  expect(onSilent).toHaveBeenCalledOnce()
})
