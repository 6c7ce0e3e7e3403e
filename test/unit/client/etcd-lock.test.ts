import { expect, it, vi } from 'vitest'
import type { Calls } from '../../../src/client/etcd/calls.js'
import type { Lease } from '../../../src/client/etcd/lease.js'
import { hold } from '../../../src/client/etcd/lock.js'
import { etcdClients } from './both.js'

it("cancelling a lock request keeps the caller's own lease alive", async () => {
  const giveUp = new AbortController()
  const release = vi.fn()
  const lease = { id: '1', lost: new AbortController().signal, release } as unknown as Lease
  const unary = async () => {
    giveUp.abort()
    throw new Error('given up')
  }
  const held = hold({ unary } as unknown as Calls, 'B', '', { lease, signal: giveUp.signal })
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
