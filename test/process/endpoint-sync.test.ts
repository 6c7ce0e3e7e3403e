import { expect, it, onTestFinished } from 'vitest'
import { Client, EtcdClient } from '../../src/client/index.js'
import { testCluster } from './support/cluster.js'

it('clients with syncEndpointsMs outlive the only member that they were given', async () => {
  const cluster = await testCluster()
  onTestFinished(() => cluster.close())
  const options = { endpoints: [cluster.endpoint('n1')], syncEndpointsMs: 100 }
  using etcd = new EtcdClient({ ...options, requestTimeoutMs: 60_000 })
  using client = new Client({ ...options, commandTimeoutMs: 60_000, transport: 'stream' })
  const expectEndpoints = async (...names: string[]) => {
    const expected = names.map((name) => cluster.endpoint(name)).sort()
    for (const one of [etcd, client])
      await expect.poll(() => one.endpoints.toSorted()).toEqual(expected)
  }
  await client.put('k', 'before')
  await expectEndpoints('n1', 'n2', 'n3')
  const { ID } = (await etcd.memberList()).members.find(({ name }) => name === 'n1')!
  await cluster.node('n1').stop('SIGKILL')
  // A cluster refuses changes until its members have been connected for a while.
  await cluster.until('n1 is removed', async () => {
    await etcd.memberRemove(ID).catch(() => {})
    return (await etcd.memberList()).members.length === 2 || null
  })
  await expectEndpoints('n2', 'n3')
  await client.put('k', 'after')
  expect(String((await etcd.get('k'))?.value)).toBe('after')
})
