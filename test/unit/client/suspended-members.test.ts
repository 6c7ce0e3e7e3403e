/** Members whose process is suspended: connections stay open, but nothing answers. */
import { afterEach, expect, it } from 'vitest'
import { EtcdClient } from '../../../src/client/index.js'
import { servedMember } from '../server/etcd/served.js'
import { freezable } from './freezable.js'

const served = servedMember()

const open: { close(): void }[] = []

afterEach(() => {
  for (const one of open.splice(0).reverse()) one.close()
})

it.each(['before', 'after'])(
  'a suspended member, stopped %s the client connected, fails only a write that was sent to it',
  { tags: 'slow' },
  async (when) => {
    const doors = await Promise.all([1, 2, 3].map(() => freezable(served.channel.endpoint)))
    const endpoints = doors.map(({ endpoint }) => endpoint)
    const ms = when === 'after' ? 1_000 : 15_000
    const client = new EtcdClient({ endpoints, requestTimeoutMs: ms, dialTimeoutMs: ms })
    open.push(...doors, client)
    if (when === 'after') for (const _ of doors) await client.put('k', 'v')
    const [first] = doors
    if (first !== undefined) first.isFrozen = true
    const failed: unknown[] = []
    for (let i = 0; i < 9; i++)
      await client.put('k', 'v').catch((error: unknown) => failed.push(error))
    expect(failed.length).toBe(when === 'after' ? 1 : 0)
  },
)

it('a lease survives a suspended member, whatever the request timeout', {
  tags: 'timed',
}, async () => {
  const doors = await Promise.all([1, 2, 3].map(() => freezable(served.channel.endpoint)))
  const endpoints = doors.map(({ endpoint }) => endpoint)
  const client = new EtcdClient({ endpoints, attemptTimeoutMs: 60_000 })
  open.push(...doors, client)
  // The next request goes to the first endpoint.
  for (const _ of doors.slice(1)) await client.put('k', 'v')
  const lease = await client.lease(4)
  const [first] = doors
  if (first !== undefined) first.isFrozen = true
  const from = performance.now()
  await expect
    .poll(() => lease.lost.aborted || performance.now() - from > 4_500, { timeout: 15_000 })
    .toBe(true)
  expect(lease.lost.aborted).toBe(false)
})

it('a lost watch reports the lost connection, not an indeterminate write', async () => {
  const door = await freezable(served.channel.endpoint)
  open.push(door)
  const error = await new Promise((resolve) => {
    const client = new EtcdClient({ endpoints: [door.endpoint] })
    open.push(client)
    void client.watch('k', { onDisconnect: resolve }).created.then(() => door.close())
  })
  expect(error).toMatchObject({ kind: 'Unavailable' })
})
