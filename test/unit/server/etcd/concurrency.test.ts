/** Locks and elections, as clients of etcd use them. */
import { afterEach, describe, expect, it } from 'vitest'
import {
  AlarmRequest,
  AlarmType,
  RangeRequest,
  RangeResponse,
  TxnRequest,
} from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import type { LeaderResponse } from '../../../../src/gen/etcd/api/v3electionpb/v3election.js'
import { CommandTag, encodeCommand } from '../../../../src/machine/kv/commands.js'
import { etcdElection, etcdKv, etcdLock } from '../../../../src/rpc/etcd-services.js'
import { THIS_NODE } from '../../../../src/rpc/work-queue.js'
import { b, command, put, t } from '../../machine/helpers.js'
import { refusal } from './member.js'
import { servedMember } from './served.js'

const at = servedMember((member) => {
  for (const id of ['1', '2', '3', '-30']) member.apply(command.grant(id, 60))
})

const TIMEOUT = { timeoutMs: 5_000 }
const lock = (name: string, lease: string, options = TIMEOUT) =>
  at.channel.unary(etcdLock.lock, { name: b(name), lease }, options)
const unlock = (key: Uint8Array) => at.channel.unary(etcdLock.unlock, { key }, TIMEOUT)

/** A promise with a function that returns whether it has settled. */
function watched<T>(promise: Promise<T>): { promise: Promise<T>; ended: () => boolean } {
  let ended = false
  const done = () => {
    ended = true
  }
  promise.then(done, done)
  return { promise, ended: () => ended }
}

/** Waits until the lease's key exists: then its owner is in the queue. */
async function waits(key: string): Promise<void> {
  await expect.poll(() => at.member.kv.eventsSince(1, 999)?.some((e) => e.key === key)).toBe(true)
}

describe('locks', () => {
  it('have one holder at a time, in the order of requests', async () => {
    const first = await lock('l', '1')
    expect(t(first.key)).toBe('l/1')
    // The same lease again: it holds the lock already.
    expect(t((await lock('l', '1')).key)).toBe('l/1')
    const second = watched(lock('l', '2'))
    await waits('l/2')
    const third = watched(lock('l', '3'))
    await waits('l/3')
    expect([second.ended(), third.ended()]).toEqual([false, false])
    await unlock(first.key)
    expect(t((await second.promise).key)).toBe('l/2')
    expect(third.ended()).toBe(false)
    await unlock(b('l/2'))
    const { key, header } = await third.promise
    expect([t(key), header?.revision]).toEqual(['l/3', 7])
  })

  it('are acquired without a read if they are free', async () => {
    at.member.refusesReads = { type: 'Overloaded', reason: 'busy' }
    const { key, header } = await lock('l', '1')
    expect([t(key), header?.revision]).toEqual(['l/1', 2])
  })

  it('pass to the next client when a lease ends, and a waiting client is notified about its own lease', async () => {
    at.member.apply(command.grant('7', 5))
    at.member.apply(command.grant('8', 5))
    await lock('l', '7')
    const late = refusal(lock('l', '8'))
    await waits('l/8')
    const second = lock('l', '2')
    await waits('l/2')
    at.member.apply(command.revoke('8'))
    expect(await late).toBe('2 mutex: session is expired')
    at.member.at(5_000)
    expect(t((await second).key)).toBe('l/2')
  })

  it('leave nothing behind if a waiting client disconnects', async () => {
    await lock('l', '1')
    expect(await refusal(lock('l', '2', { timeoutMs: 50 }))).toMatch(/^4 /)
    const third = lock('l', '3')
    await waits('l/3')
    await unlock(b('l/1'))
    expect(t((await third).key)).toBe('l/3')
    const { revision } = at.member.kv
    const left = at.member.kv.eventsSince(2, 99)?.filter((e) => e.key === 'l/2')
    expect([left?.length, left?.at(-1)?.deleted, revision]).toEqual([2, true, 6])
  })

  it('stay with their holder when a client in the queue gives up', async () => {
    await lock('l', '1')
    const second = refusal(lock('l', '2'))
    await waits('l/2')
    const third = watched(lock('l', '3'))
    await waits('l/3')
    at.member.apply(command.revoke('2'))
    expect(await second).toBe('2 mutex: session is expired')
    // The third client was notified as well, and needs fewer requests than this to take the lock.
    for (let i = 0; i < 5; i++) await unlock((await lock('other', '1')).key)
    expect(third.ended()).toBe(false)
    await unlock(b('l/1'))
    expect(t((await third.promise).key)).toBe('l/3')
  })

  it('create a lease if there is none, and reject an unknown one', async () => {
    const { key } = await lock('l', '0')
    expect(t(key)).toMatch(/^l\/[0-9a-f]+$/)
    expect(await refusal(lock('m', '99'))).toBe('2 etcdserver: requested lease not found')
    expect(t((await lock('', '-30')).key)).toBe('/-1e')
    expect(await refusal(unlock(b('')))).toBe('2 etcdserver: key is not provided')
    at.member.at(60_000)
    expect(t((await lock('l', '0')).key)).not.toBe(t(key))
  })
})

describe('elections', () => {
  const campaign = (lease: string, value: string, name = 'e') =>
    at.channel.unary(etcdElection.campaign, { name: b(name), lease, value: b(value) }, TIMEOUT)
  const leader = (name = 'e') => at.channel.unary(etcdElection.leader, { name: b(name) }, TIMEOUT)
  const wordOf = ({ kv }: LeaderResponse) => t(kv?.value ?? b(''))

  it('have one leader, and the next after it resigns', async () => {
    expect(await refusal(leader())).toBe('2 election: no leader')
    const first = await campaign('1', 'a')
    expect([t(first.leader?.name ?? b('')), t(first.leader?.key ?? b(''))]).toEqual(['e', 'e/1'])
    expect(first.leader).toMatchObject({ rev: 2, lease: '1' })
    const second = watched(campaign('2', 'b'))
    await waits('e/2')
    expect(wordOf(await leader())).toBe('a')
    // The same lease again, with another value.
    const again = await campaign('1', 'aa')
    expect(again.leader?.rev).toBe(2)
    expect(wordOf(await leader())).toBe('aa')
    expect(second.ended()).toBe(false)
    await at.channel.unary(etcdElection.resign, { leader: first.leader }, TIMEOUT)
    expect((await second.promise).leader).toMatchObject({ rev: 3, lease: '2' })
    expect(wordOf(await leader())).toBe('b')
  })

  it('keep the value of a leader that locks the same name', async () => {
    await campaign('1', 'a')
    await lock('e', '1')
    expect((await leader()).kv).toMatchObject({ createRevision: 2, lease: '1' })
    expect(wordOf(await leader())).toBe('a')
  })

  it('accept proclamations only from the leader', async () => {
    const first = await campaign('1', 'a')
    const proclaim = (term: typeof first.leader, value: string) =>
      at.channel.unary(etcdElection.proclaim, { leader: term, value: b(value) }, TIMEOUT)
    await proclaim(first.leader, 'c')
    expect(wordOf(await leader())).toBe('c')
    await at.channel.unary(etcdElection.resign, { leader: first.leader }, TIMEOUT)
    expect(await refusal(proclaim(first.leader, 'd'))).toBe('2 election: not leader')
    expect(await refusal(proclaim(undefined, 'd'))).toBe('2 "leader" field must be provided')
    const resign = (term: typeof first.leader) =>
      at.channel.unary(etcdElection.resign, { leader: term }, TIMEOUT)
    // It has resigned already.
    await resign(first.leader)
    expect(await refusal(resign(undefined))).toBe('2 "leader" field must be provided')
  })

  it('notify observers of every leader and value', async () => {
    const told: string[] = []
    const stream = at.channel.stream(etcdElection.observe)
    stream.onMessage((response) => told.push(wordOf(response)))
    stream.write({ name: b('e') })
    stream.end()
    const heard = (...values: string[]) => expect.poll(() => told).toEqual(values)
    const first = await campaign('1', 'a')
    await heard('a')
    await campaign('1', 'b')
    await heard('a', 'b')
    const second = campaign('2', 'c')
    await waits('e/2')
    await at.channel.unary(etcdElection.resign, { leader: first.leader }, TIMEOUT)
    await second
    await heard('a', 'b', 'c')
    at.member.apply(command.revoke('2'))
    await campaign('3', 'd')
    await heard('a', 'b', 'c', 'd')
    stream.cancel()
  })
})

describe.each([
  ['Lock', etcdLock.lock],
  ['Campaign', etcdElection.campaign],
])('a cancelled %s', (_, method) => {
  const request = (lease: string) => ({ name: b('l'), lease, value: b('v') })
  const queue = async () => {
    const range = RangeRequest.encode({
      ...RangeRequest.decode(b('')),
      key: b('l/'),
      rangeEnd: b('l0'),
    }).finish()
    const response = await at.channel.unary(etcdKv.range, range, TIMEOUT)
    return RangeResponse.decode(response).kvs.map(({ key }) => t(key))
  }
  const waiters = (count: number) =>
    expect.poll(() => at.member.hub.numbers.watchers, { interval: 2 }).toBe(2 * count)

  /** Starts a call. `cancel` delays the call's cleanup, and returns a function that executes it. */
  function start(lease: string) {
    const callbacks: (() => void)[] = []
    const call = {
      ...THIS_NODE,
      onCancelled: (callback: () => void) =>
        call.cancelled ? callback() : callbacks.push(callback),
      yieldTurn: async () => {},
    }
    const route = at.member.routes.find((one) => one.method.path === method.path)
    if (route?.kind !== 'unary') throw new Error('no such route')
    const ended = refusal(route.handler(request(lease), call as never))
    const abandon = () => {
      call.cancelled = true
      for (const callback of callbacks) callback()
    }
    const cancel = async () => {
      const { backend } = at.member
      const { submit } = backend
      abandon()
      const resume = await new Promise<() => void>((paused) => {
        backend.submit = async (bytes, ...rest) => {
          // Only the cleanup compares a mod revision.
          const [compare] =
            bytes[0] === CommandTag.TXN ? TxnRequest.decode(bytes.subarray(1)).compare : []
          if (compare?.targetUnion?.$case === 'modRevision') {
            backend.submit = submit
            await new Promise<void>((resolve) => paused(resolve))
          }
          return submit(bytes, ...rest)
        }
      })
      return async () => {
        resume()
        expect(await ended).toMatch(/^1 /)
      }
    }
    return { ended, abandon, cancel }
  }

  it.each(['0', '1'])('releases a free lock with the lease %s', async (lease) => {
    const cleanUp = await start(lease).cancel()
    expect(await queue()).toHaveLength(1)
    await cleanUp()
    expect(await queue()).toEqual([])
  })

  it('leaves the queue if its turn comes before its cleanup', async () => {
    await lock('l', '2')
    const call = start('1')
    await waiters(1)
    const cleanUp = await call.cancel()
    await unlock(b('l/2'))
    await cleanUp()
    expect(await queue()).toEqual([])
  })

  it.each(['free', 'taken'])('keeps the key with which a retry holds a %s lock', async (state) => {
    if (state === 'taken') await lock('l', '2')
    const call = start('1')
    if (state === 'taken') await waiters(1)
    const cleanUp = await call.cancel()
    await unlock(b('l/2'))
    expect(await start('1').ended).toBe('null')
    await cleanUp()
    expect(await queue()).toEqual(['l/1'])
  })

  it('keeps the key with which an earlier call holds the lock', async () => {
    await lock('l', '2')
    const [earlier, later] = [start('1'), start('1')]
    await waiters(2)
    const cleanUp = await later.cancel()
    await unlock(b('l/2'))
    expect(await earlier.ended).toBe('null')
    await cleanUp()
    expect(await queue()).toEqual(['l/1'])
  })

  it('leaves its position to a retry, which leaves the queue if it is cancelled too', async () => {
    await lock('l', '2')
    const cleanUp = await start('1').cancel()
    const retry = start('1')
    await waiters(1)
    await cleanUp()
    expect(await queue()).toEqual(['l/1', 'l/2'])
    await (await retry.cancel())()
    expect(await queue()).toEqual(['l/2'])
  })

  it('releases a free lock if its retry is cancelled during the commit', async () => {
    const cleanUp = await start('1').cancel()
    const retry = start('1')
    retry.abandon()
    expect(await retry.ended).toMatch(/^1 /)
    await cleanUp()
    expect(await queue()).toEqual([])
  })

  it('leaves the position of a waiting call alone if it is cancelled during the commit', async () => {
    await lock('l', '2')
    const waiting = start('1')
    await waiters(1)
    const late = start('1')
    late.abandon()
    expect(await late.ended).toMatch(/^1 /)
    await unlock(b('l/2'))
    expect(await waiting.ended).toBe('null')
  })

  it('does not fail a retry that has found its key but not rewritten it', async () => {
    const cleanUp = await start('1').cancel()
    const { backend } = at.member
    const { submit } = backend
    backend.submit = async (...command) => {
      backend.submit = submit
      const found = await submit(...command)
      await cleanUp()
      expect(await queue()).toEqual([])
      return found
    }
    expect(await start('1').ended).toBe('null')
    expect(await queue()).toEqual(['l/1'])
  })

  it('leaves the queue of a full store', async () => {
    await lock('l', '2')
    const call = start('1')
    await waiters(1)
    const alarm = AlarmRequest.encode({
      action: 1,
      memberID: '1',
      alarm: AlarmType.NOSPACE,
    }).finish()
    at.member.apply(encodeCommand(CommandTag.ALARM, alarm))
    expect(await start('1').ended).toMatch(/space exceeded/)
    await (await call.cancel())()
    expect(await queue()).toEqual(['l/2'])
  })
})

describe('a position that was taken before', () => {
  const held = (key: string) =>
    at.member.kv
      .eventsSince(1, 9_999)
      ?.filter((e) => e.key === key)
      .at(-1)?.deleted === false
  afterEach(() => {
    at.member.refusesReads = null
  })

  it('is kept if the client asks again while reads cannot be confirmed', async () => {
    const campaign = () =>
      at.channel.unary(
        etcdElection.campaign,
        { name: b('again'), lease: '1', value: b('') },
        TIMEOUT,
      )
    await lock('again-l', '1')
    await campaign()
    at.member.refusesReads = { type: 'Indeterminate', reason: 'a new leader' }
    await refusal(lock('again-l', '1'))
    await refusal(campaign())
    expect([held('again-l/1'), held('again/1')]).toEqual([true, true])
  })
})

it('an observer of an empty election gets the first value', async () => {
  const told: string[] = []
  const stream = at.channel.stream(etcdElection.observe)
  stream.onMessage(({ kv }) => told.push(t(kv?.value ?? b(''))))
  stream.write({ name: b('quick') })
  await expect.poll(() => at.member.hub.numbers.watchers).toBe(1)
  for (const value of ['a', 'b'])
    at.member.apply(command.put(put({ key: 'quick/1', value, lease: '1' })))
  await expect.poll(() => told.at(-1)).toBe('b')
  stream.cancel()
  expect(told).toEqual(['a', 'b'])
})

describe('an observer of a leader', () => {
  const say = (value: string) =>
    at.member.apply(command.put(put({ key: 'o/1', value, lease: '1' })))

  it('gets no repeated values after a compaction', async () => {
    say('a')
    const told: string[] = []
    const stream = at.channel.stream(etcdElection.observe)
    stream.onMessage(({ kv }) => told.push(t(kv?.value ?? b(''))))
    stream.write({ name: b('o') })
    await expect.poll(() => at.member.hub.numbers.watchers).toBe(1)
    // More than the hub keeps for up-to-date watchers.
    for (let i = 0; i <= 10_000; i++) at.member.apply(command.put(put({ key: 'other' })))
    const { revision } = at.member.kv
    at.member.apply(command.compact(revision))
    await expect.poll(() => at.member.hub.sentRevision).toBe(revision)
    await expect.poll(() => at.member.hub.numbers.watchers).toBe(1)
    say('b')
    await expect.poll(() => told.at(-1)).toBe('b')
    stream.cancel()
    expect(told).toEqual(['a', 'b'])
  })

  it('that reads slowly is paused, not disconnected', async () => {
    say('a')
    const told: string[] = []
    const on = new Map<string, (message?: unknown) => void>()
    const setter = (name: string) => (callback: () => void) => void on.set(name, callback)
    const stream = {
      write: ({ kv }: LeaderResponse) => {
        told.push(t(kv?.value ?? b('')))
        return false
      },
      onMessage: setter('message'),
      onDrain: setter('drain'),
      onClose: setter('close'),
    }
    const route = at.member.routes.find(({ method }) => method.path.endsWith('/Observe'))
    if (route?.kind !== 'stream') throw new Error('no such route')
    route.handler(stream as never, { metadata: () => undefined } as never)
    on.get('message')?.({ name: b('o') })
    await expect.poll(() => at.member.hub.numbers.watchers).toBe(1)
    say('b')
    await expect.poll(() => at.member.hub.numbers.slow).toBe(1)
    expect(told).toEqual(['a'])
    on.get('drain')?.()
    await expect.poll(() => told).toEqual(['a', 'b'])
    on.get('close')?.()
  })
})
