/** Requests of JavaScript programs that cannot be encoded. */
import { expect, it, vi } from 'vitest'
import { Client, compare, EtcdClient, op } from '../../../src/client/index.js'
import { Member } from '../server/etcd/member.js'
import { clientsOf, etcdClients } from './both.js'

it('rejects an invalid request at once as not executed', async () => {
  const { channel, close } = await new Member().serve()
  const client = new EtcdClient({ endpoints: [channel.endpoint] })
  const refused = expect.objectContaining({ kind: 'InvalidRequest' })
  // In hex, as etcdctl prints it.
  const lease = '694d81f3a'
  await expect(client.put('k', 'v', { lease })).rejects.toEqual(refused)
  await expect(client.range('k', { limit: 0.5 })).rejects.toEqual(refused)
  await expect(client.keepAliveOnce(lease)).rejects.toEqual(refused)
  client.close()
  await close()
})

it('a watch from an invalid revision throws and leaves no stream', () => {
  const dial = vi.fn()
  const client = new EtcdClient({ endpoints: ['a:1'], dial })
  const watch = () => client.watch('k', { startRevision: Number.NaN })
  expect(watch).toThrow(expect.objectContaining({ kind: 'InvalidRequest' }))
  // Only the encoder rejects this one.
  expect(() => client.watch('k', { startRevision: 2 ** 70 })).toThrow(
    expect.objectContaining({ kind: 'InvalidRequest' }),
  )
  expect(dial).not.toHaveBeenCalled()
  client.close()
})

const wrong = (value: unknown) => value as never
const saying = (text: string) =>
  expect.objectContaining({ kind: 'InvalidRequest', message: expect.stringContaining(text) })

it.each(['etcd', 'raft'] as const)(
  'a client of %s names the argument that is wrong',
  async (kind) => {
    const open = await clientsOf(kind)
    const client = open()
    const run = (one: never) =>
      client instanceof Client
        ? client.txn({ compare: [], success: [one], failure: [] })
        : client.txn().success(one).commit()
    for (const [call, text] of [
      [
        () => client.put('k', wrong({ a: 1 })),
        'a value must be a string or a Uint8Array, not an object: encode it',
      ],
      [
        () => client.put('k', wrong(undefined)),
        'a value must be a string or a Uint8Array, not undefined',
      ],
      [() => client.get(wrong(7)), 'a key must be a string or a Uint8Array, not 7'],
      [() => client.put('k', 'v', { lease: wrong({ id: '1' }) }), '(lease.id), not an object'],
      [() => client.range('k', { limit: 0.5 }), 'limit must be a whole number, not 0.5'],
      [() => client.range('k', { prefix: wrong('k/') }), 'prefix must be true or false'],
      [() => client.range('k', { sortOrder: wrong('desc') }), '"descend", not "desc"'],
      [
        () => client.get('k', { timeoutMs: wrong('5s') }),
        'a timeout must be a number of ms, not "5s"',
      ],
      [() => client.get('k', { signal: wrong(new AbortController()) }), 'not an AbortController'],
      [() => run(wrong([op.get('k')])), 'an operation must be made with `op`, not an Array'],
    ] as const)
      await expect(call()).rejects.toEqual(saying(text))
    expect(() => open({ endpoints: wrong('a:1') })).toThrow(saying('endpoints must be a list'))
    expect(() => open({ syncEndpointsMs: 0 })).toThrow(saying('above 0'))
    expect(await client.get('k')).toBe(null)
  },
)

it('comparisons, leases, locks and watches name the argument that is wrong', async () => {
  const client = (await etcdClients())()
  expect(() => compare.value('k', wrong('>='), 'v')).toThrow(saying('a comparator must be one of'))
  expect(() => client.watch('k', { only: wrong('PUT') })).toThrow(saying('only must be one of'))
  await expect(client.lease(wrong({ ttl: 5 }))).rejects.toEqual(
    saying('ttl must be a number of seconds'),
  )
  await expect(client.lock(wrong(undefined))).rejects.toEqual(saying('a name must be a string'))
  await expect(client.tryLock('l', { lease: wrong('1') })).rejects.toEqual(saying('client.lease()'))
  await expect(client.election('e').campaign(wrong({}))).rejects.toEqual(saying('a value must be'))
  expect((await client.leases()).leases).toEqual([])
})
