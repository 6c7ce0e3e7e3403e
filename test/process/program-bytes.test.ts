/** A program gets bytes of one kind from a real node, and shares no memory with it. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { Client, EtcdClient, op } from '../../src/client/index.js'
import type { EmbeddedNode } from '../../src/index.js'
import { Careless, isProgramBytes } from '../support/program-bytes.js'
import { embedded, PATIENT, POLL } from './support/embedded-nodes.js'

describe.each([
  { protocol: 'raft', names: ['n1', 'n2', 'n3'] },
  { protocol: 'pbft', names: ['n1', 'n2', 'n3', 'n4'] },
] as const)('over $protocol', ({ protocol, names }) => {
  it('a machine gets the same bytes from its own node, the network and the log', async () => {
    const { start } = await embedded(names.length, protocol)
    const faults = new Set<string>()
    for (const round of [1, 2]) {
      const nodes = await Promise.all(
        names.map((name) => start(name, { machine: new Careless(faults) })),
      )
      const results: Uint8Array[] = []
      for (const node of nodes) results.push(await node.submit(Buffer.from('add 1'), PATIENT))
      for (const node of nodes)
        for (const consistency of ['linearizable', 'stale'] as const) {
          const query = Buffer.from('sum')
          const asked = node.query(query, { ...PATIENT, consistency })
          query.fill(0)
          results.push(await asked)
        }
      expect([...faults]).toEqual([])
      expect(results.every(isProgramBytes)).toBe(true)
      for (const result of results) result.fill(0)
      await expect
        .poll(() => nodes.map((node) => node.status().stateHash), POLL)
        .toEqual(names.map(() => String(round * names.length)))
      await Promise.all(nodes.map((node) => node.close()))
    }
  })

  it('node.client returns such bytes from calls, streams and watches', async () => {
    const { start } = await embedded(names.length, protocol, true)
    const [{ client }] = (await Promise.all(names.map((name) => start(name)))) as [EmbeddedNode]
    const { header } = await client.put('key', 'hello', PATIENT)
    const found = [await client.get('key', PATIENT)]
    for await (const { kvs } of client.rangeStream('key', PATIENT)) found.push(...kvs)
    for await (const { events } of client.watch('key', { startRevision: header?.revision ?? 0 })) {
      found.push(...events.map(({ kv }) => kv))
      break
    }
    for (const { response } of (await client.txn(PATIENT).success(op.get('key')).commit())
      .responses)
      if (response?.$case === 'responseRange') found.push(...response.value.kvs)
    const all = found.flatMap((kv) => (kv === null ? [] : [kv.key, kv.value]))
    expect(all.join(' ')).toBe('key hello key hello key hello key hello')
    expect(all.every(isProgramBytes)).toBe(true)
    for (const bytes of all) bytes.fill(0)
    expect(String((await client.get('key', PATIENT))?.value)).toBe('hello')
  })
})

it('Client sends a command and a query as they were at the call', async () => {
  const { start, address } = await embedded(1)
  const faults = new Set<string>()
  await start('n1', { machine: new Careless(faults), listenClient: address('n2') })
  const client = new Client({ endpoints: [address('n2')] })
  onTestFinished(() => client.close())
  const [command, query] = [Buffer.from('add 1'), Buffer.from('sum')]
  const calls = [client.submit(command, PATIENT), client.query(query, PATIENT)]
  command.fill(0)
  query.fill(0)
  const [sum] = await Promise.all(calls)
  expect([...faults]).toEqual([])
  expect(Number(String(sum))).toBe(1)
})

it('a watch resumes with the keys that it was given', async () => {
  const { start, address } = await embedded(1, 'raft', true)
  const listenClient = address('n2')
  const first = await start('n1', { listenClient })
  const client = new EtcdClient({ endpoints: [listenClient] })
  onTestFinished(() => client.close())
  const [key, rangeEnd] = [Buffer.from('a'), Buffer.from('b')]
  const watch = client.watch(key, { rangeEnd })
  await watch.created
  key.write('x')
  rangeEnd.write('y')
  await first.close()
  const second = await start('n1', { listenClient })
  await second.client.txn(PATIENT).success(op.put('a', ''), op.put('x', '')).commit()
  const { value } = await watch[Symbol.asyncIterator]().next()
  expect(value?.events.map(({ kv }) => String(kv.key))).toEqual(['a'])
})
