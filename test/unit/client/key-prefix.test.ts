import { expect, it } from 'vitest'
import { Client, compare, type KeyValue, op, Txn } from '../../../src/client/index.js'
import { clientsOf, etcdClients, KINDS } from './both.js'

const keysOf = (kvs: readonly KeyValue[]) => kvs.map(({ key }) => String(key))
const ALL = { prefix: true }
const ALL_WITH_PREVIOUS = { ...ALL, prevKv: true }
const OUTSIDE = ['a', 'p/', 'p0', 'z']

it.each(KINDS)('a client of %s with a prefix reaches only its own keys', async (kind) => {
  const open = await clientsOf(kind)
  const [whole, own] = [open(), open({ keyPrefix: 'p/' })]
  for (const key of OUTSIDE) await whole.put(key, 'outside')
  for (const key of ['a', 'b', 'c']) await own.put(key, 'inside')
  expect(String((await whole.get('p/a'))?.value)).toBe('inside')
  expect(String((await own.put('a', 'inside', { prevKv: true })).prevKv?.key)).toBe('a')
  expect(keysOf((await own.range('', ALL)).kvs)).toEqual(['a', 'b', 'c'])
  expect(keysOf((await own.range('b', { rangeEnd: '\0' })).kvs)).toEqual(['b', 'c'])
  expect(keysOf((await own.range('a', { rangeEnd: 'c' })).kvs)).toEqual(['a', 'b'])
  await expect(own.put('', 'v')).rejects.toThrow('key is not provided')

  const txn = own instanceof Client ? new Txn((request) => own.txn(request)) : own.txn()
  const inner = txn
    .if(compare.version('z', '>', 0))
    .failure(op.put('a', 'v', { prevKv: true }), op.get('b'), op.delete('c', ALL_WITH_PREVIOUS))
  const done = await txn
    .if(compare.value('', '=', 'inside', ALL))
    .success(op.txn(inner))
    .commit()
  const returned: string[] = []
  JSON.stringify(done, (name, value) =>
    name === 'key' ? returned.push(String(Buffer.from(value))) : value,
  )
  expect(returned).toEqual(['a', 'b', 'c'])

  const deleted = await (own instanceof Client
    ? own.del('', ALL_WITH_PREVIOUS)
    : own.delete('', ALL_WITH_PREVIOUS))
  expect(keysOf(deleted.prevKvs)).toEqual(['a', 'b'])
  expect(keysOf((await whole.range('', ALL)).kvs)).toEqual(OUTSIDE)
})

it('watches, leases, locks and elections are within the prefix', async () => {
  const open = await etcdClients()
  const [whole, own] = [open(), open({ keyPrefix: 'p/' })]
  await own.put('k', 'old')
  const watches = [
    own.watch('', ALL_WITH_PREVIOUS),
    own.watch('', { rangeEnd: '\0', prevKv: true }),
  ]
  for (const watch of watches) await watch.created
  const lease = await own.lease(600)
  for (const key of [...OUTSIDE, 'p/k']) await whole.put(key, 'v', { lease: lease.id })
  for (const watch of watches) {
    const { events } = (await watch.next()).value!
    expect(keysOf(events.flatMap(({ kv, prevKv }) => [kv, prevKv!]))).toEqual(['k', 'k'])
  }
  expect((await lease.timeToLive({ keys: true })).keys.map(String)).toEqual(['k'])

  const lock = await whole.lock('p/l')
  expect(await own.tryLock('l')).toBe(null)
  const next = own.election('l').campaign('v')
  await expect.poll(async () => (await own.range('l/', ALL)).count).toBe(2)
  await lock.release()
  expect((await next).key).toBe(String((await own.election('l').leader())?.key))
})
