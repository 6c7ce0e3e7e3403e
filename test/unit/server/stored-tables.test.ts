import { expect, it } from 'vitest'
import { op } from '../../../src/client/etcd/txn.js'
import { encodeTxn } from '../../../src/client/kv.js'
import { LeaseGrantRequest, type RequestOp } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, encodeCommand } from '../../../src/machine/kv/commands.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { reserveLeaseId } from '../../../src/machine/kv/reserve.js'
import { StoredTables } from '../../../src/server/stored-tables.js'
import { dateOf } from '../../../src/tables/format/timers.js'

const NOW = 1_000_000
const timer = (queue: string, time: number) => `/tables/${queue}~due/${dateOf(time)}/${queue}/a`

function setup() {
  const machine = new KvMachine()
  let index = 0
  const apply = (command: Uint8Array) => machine.apply(command, { index: ++index, time: 0 })
  const write = (...success: RequestOp[]) => apply(encodeTxn({ compare: [], success, failure: [] }))
  const put = (...keys: string[]) => keys.map((key) => write(op.put(key, '')))
  const writeBelow = (prefix: string) => {
    const ID = reserveLeaseId(index)
    apply(
      encodeCommand(CommandTag.LEASE_GRANT, LeaseGrantRequest.encode({ ID, TTL: '600' }).finish()),
    )
    put(`${prefix}~format`)
    write(op.put(`${prefix}~writers/${ID}`, '', { lease: ID }))
    write(op.put(`${prefix}~turns/ticket`, '', { lease: ID }))
  }
  const tables = new StoredTables(machine)
  return { write, put, writeBelow, gauges: () => tables.gauges(NOW) }
}

it('finds the oldest job behind deleted ones, and keeps a queue that has drained', async () => {
  const { write, put, gauges } = setup()
  expect(await gauges()).toEqual([])
  const timers = [1_000, 2_000, NOW + 1].map((time) => timer('mail', time))
  put('/tables/~format', '/tables/mail/a', '/tables/mail~deleted', '/tables/users/a', ...timers)
  write(op.delete(timers[0]!))
  const jobs = { waiting: 1, delayed: 1, running: 0, dead: 0 }
  expect(await gauges()).toMatchObject([
    { queues: [{ queue: 'mail', jobs, waitedMs: NOW - 2_000 }] },
  ])
  write(...timers.map((key) => op.delete(key)))
  expect(await gauges()).toMatchObject([{ queues: [{ jobs: { waiting: 0 }, waitedMs: 0 }] }])
})

it('finds a queue that has drained before its start', async () => {
  const { put, gauges } = setup()
  put('/tables/~format', '/tables/mail~dead~deleted', '/tables/users~deleted')
  expect(await gauges()).toMatchObject([{ queues: [{ queue: 'mail', jobs: { dead: 0 } }] }])
})

it('finds prefixes by their writers, and limits the prefixes and queues', async () => {
  const { write, put, writeBelow, gauges } = setup()
  put('/tables/~format', ...Array.from({ length: 150 }, (_, n) => timer(`q${n}`, 0)))
  for (let n = 0; n < 12; n++) writeBelow(`/é/${n}/`)
  const all = await gauges()
  expect(all).toHaveLength(10)
  expect(all[0]?.queues).toHaveLength(100)
  expect(all[1]?.prefix).toBe('/é/0/')
  write(op.delete('/é/0/~format'))
  expect((await gauges()).map(({ prefix }) => prefix)).not.toContain('/é/0/')
})
