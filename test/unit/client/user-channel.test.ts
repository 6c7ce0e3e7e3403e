/** A login at a node that has no leader. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { Login } from '../../../src/client/etcd/login.js'
import { AUTHENTICATE } from '../../../src/client/etcd/methods.js'
import { QUERY, SUBMIT_COMMAND } from '../../../src/client/methods.js'
import { asUser } from '../../../src/client/user-channel.js'
import { Consistency } from '../../../src/gen/quorate/v1/quorate.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import type { CallOptions, Channel, UnaryMethod } from '../../../src/rpc/types.js'
import { noLeader } from '../../../src/server/etcd/streams.js'

const TIMEOUT = new RpcError(Code.DEADLINE_EXCEEDED, 'Deadline exceeded')
const STALE = { query: new Uint8Array(1), consistency: Consistency.STALE }

/** `waited` is the result of a login that waits for a leader, and `called` that of the call. */
function leaderless(waited: object, called: object = {}) {
  const calls: string[] = []
  const unary = async (
    { path }: UnaryMethod<unknown, unknown>,
    _: unknown,
    options: CallOptions,
  ) => {
    const waits = options.metadata?.['hasleader'] === undefined
    const name = path !== AUTHENTICATE.path ? 'call' : waits ? 'waiting login' : 'login'
    calls.push(name)
    const result = { login: noLeader(), 'waiting login': waited, call: called }[name]
    if (result instanceof RpcError) throw result
    return result
  }
  const login = new Login({ name: 'root', password: 'secret' })
  return { calls, channel: asUser({ endpoint: 'n1', unary } as unknown as Channel, login) }
}

it('fails at once for a command, which the client retries', async () => {
  const { calls, channel } = leaderless(TIMEOUT)
  await expect(channel.unary(SUBMIT_COMMAND, {})).rejects.toThrow('no leader')
  expect(calls).toEqual(['login'])
})

it('waits for an election if the call is not retried', async () => {
  const { calls, channel } = leaderless({ token: 't' })
  await channel.unary(QUERY, STALE)
  expect(calls).toEqual(['login', 'waiting login', 'call'])
})

it('reports the missing leader instead of its own timeout', async () => {
  await expect(leaderless(TIMEOUT).channel.unary(QUERY, STALE)).rejects.toThrow('no leader')
})

it('does not hide the timeout of a call that was sent', async () => {
  const { channel } = leaderless({ token: 't' }, TIMEOUT)
  await expect(channel.unary(QUERY, STALE)).rejects.toBe(TIMEOUT)
})

it('gives the waiting login only the rest of the timeout', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const timeouts: unknown[] = []
  const unary = async (_: unknown, __: unknown, { timeoutMs }: CallOptions) => {
    timeouts.push(timeoutMs)
    vi.advanceTimersByTime(4_000)
    throw noLeader()
  }
  const login = new Login({ name: 'root', password: 'secret' })
  const channel = asUser({ endpoint: 'n1', unary } as unknown as Channel, login)
  await expect(channel.unary(QUERY, STALE, { timeoutMs: 5_000 })).rejects.toThrow('no leader')
  expect(timeouts).toEqual([5_000, 1_000])
})
