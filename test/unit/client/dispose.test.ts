import { expect, it } from 'vitest'
import { clientsOf, etcdClients, KINDS } from './both.js'

it.each(KINDS)('`using` and `await using` close a client of %s', async (kind) => {
  const open = await clientsOf(kind)
  const clients = [open(), open()]
  {
    using _first = clients[0]
    await using _second = clients[1]
  }
  for (const client of clients)
    await expect(client.get('k')).rejects.toMatchObject({ kind: 'Closed' })
})

it('`await using` ends leases, locks, leaderships and watches, also a second time', async () => {
  const client = (await etcdClients())()
  const count = async () => (await client.range('', { prefix: true })).count
  const watch = client.watch('other')
  {
    await using _watch = watch
    await using lease = await client.lease(600)
    await client.put('k', 'v', { lease: lease.id })
    await using _lock = await client.lock('l')
    await using _leadership = await client.election('e').campaign('v')
    await using released = await client.lock('m', { lease })
    await released.release()
    expect(await count()).toBe(3)
  }
  expect(await count()).toBe(0)
  expect((await watch.next()).done).toBe(true)
})
