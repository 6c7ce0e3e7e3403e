import { getEventListeners, once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it, vi } from 'vitest'
import type { Calls } from '../../../src/client/etcd/calls.js'
import type { Lease } from '../../../src/client/etcd/lease.js'
import { acquireLock, type Lock } from '../../../src/client/etcd/lock.js'
import { etcdClients } from './both.js'

/** The watch may report a deletion before the response to it arrives. */
const lossOf = ({ lost }: Pick<Lock, 'lost'>) => lost.aborted || once(lost, 'abort')

it("cancelling a lock request keeps the caller's own lease alive", async () => {
  const giveUp = new AbortController()
  const release = vi.fn()
  const lease = { id: '1', lost: new AbortController().signal, release } as unknown as Lease
  const unary = async () => {
    giveUp.abort()
    throw new Error('given up')
  }
  const held = acquireLock({ unary } as unknown as Calls, 'B', '', { lease, signal: giveUp.signal })
  await expect(held).rejects.toThrow()
  expect(release).not.toHaveBeenCalled()
})

it.each(['new leases', 'given leases', 'one lease'])(
  'of tryLocks with %s one succeeds, and the others leave nothing',
  async (kind) => {
    const client = (await etcdClients())()
    const leases = [await client.lease(600), await client.lease(600), await client.lease(600)]
    const attempt = (lease: Lease) =>
      client.tryLock(
        'l',
        kind === 'new leases' ? {} : { lease: kind === 'one lease' ? leases[0]! : lease },
      )
    const held = (await Promise.all(leases.map(attempt))).filter((lock) => lock !== null)
    expect(held).toHaveLength(1)
    expect((await client.range('l/', { prefix: true })).kvs.map(({ key }) => String(key))).toEqual([
      held[0]!.key,
    ])
    await held[0]!.release()
    expect((await client.range('', { prefix: true })).count).toBe(0)
    expect((await client.leases()).leases).toHaveLength(3)
    expect((await attempt(leases[2]!))?.token).toBeGreaterThan(held[0]!.token)
  },
)

it.each(['lock', 'leadership'])(
  'a %s is lost when another client deletes its key',
  async (kind) => {
    const clients = await etcdClients()
    const [holder, operator] = [clients(), clients()]
    const held = await (kind === 'lock' ? holder.lock('l') : holder.election('l').campaign(''))
    await operator.delete(held.key)
    await lossOf(held)
    expect(held.lost.reason).toMatchObject({
      kind: 'LeaseLost',
      message: expect.stringContaining('is lost'),
    })
  },
)

it('a lock is lost even if the deletion of its key is compacted, and its lease is not', async () => {
  const client = (await etcdClients())()
  const lease = await client.lease(600)
  const lock = await client.lock('l', { lease })
  await client.delete(lock.key)
  await client.compact((await client.put('other', '')).header!.revision)
  await lossOf(lock)
  expect(lease.lost.aborted).toBe(false)
})

it('a release, a revocation or a compaction does not abort `lost`', async () => {
  const client = (await etcdClients())()
  const lease = await client.lease(600)
  const locks = await Promise.all(['a', 'b', 'c', 'd'].map((name) => client.lock(name)))
  locks.push(await client.lock('e', { lease }))
  await client.put('other', '')
  await client.compact((await client.put('other', '')).header!.revision)
  const lose = async (lock: Lock) => {
    await client.delete(lock.key)
    await lossOf(lock)
  }
  // The first loss shows that the watches have begun, and the second that they have seen the rest.
  await lose(locks[0]!)
  await locks[1]!.release()
  await lease.revoke()
  await lose(locks[2]!)
  expect(locks.map(({ lost }) => lost.aborted)).toEqual([true, false, true, false, false])
})

it.each(['its own lease', 'a shared lease'])(
  'a listener of a lock or an election with %s is freed after the release',
  { tags: 'slow' },
  async (kind) => {
    setFlagsFromString('--expose-gc')
    const collect: () => void = runInNewContext('gc')
    const client = (await etcdClients())()
    const lasting = new AbortController()
    const lease = kind === 'a shared lease' ? { lease: await client.lease(600) } : {}
    const options = { signal: lasting.signal, ...lease }
    const listeners: WeakRef<object>[] = []
    const listenTo = (signal: AbortSignal): void => {
      const listener = () => {}
      signal.addEventListener('abort', listener)
      listeners.push(new WeakRef(listener))
    }
    const work = async (): Promise<void> => {
      const lock = await client.lock('l', options)
      listenTo(lock.lost)
      await lock.release()
      await client.election('e').run('', async ({ signal }) => listenTo(signal), options)
    }
    for (let i = 0; i < 10; i++) await work()
    await nextTurn()
    // The engine may still refer to the last round's signals, and briefly to any other.
    const kept = () => {
      collect()
      return listeners.slice(0, -2).filter((one) => one.deref() !== undefined).length
    }
    await expect.poll(kept, { timeout: 10_000 }).toBe(0)
    expect(getEventListeners(lasting.signal, 'abort')).toEqual([])
  },
)
