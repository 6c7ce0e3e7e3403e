/** RangeStream at a member of each protocol and at a gateway, and the commands that print headers. */
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { LocalCluster } from '../../src/cli/local/cluster.js'
import { EtcdClient } from '../../src/client/index.js'
import type { RangeResponse } from '../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { quorate, type RunningGateway, startGateway, testCluster } from './support/cluster.js'

const TIMEOUTS = { requestTimeoutMs: 60_000, attemptTimeoutMs: 20_000 }
const prefix = true
/** Values of 1 MB: more than a connection buffers. */
const LARGE = 10

async function merged(parts: AsyncIterable<RangeResponse>): Promise<RangeResponse> {
  let all: RangeResponse = { header: undefined, kvs: [], more: false, count: 0 }
  for await (const part of parts) {
    expect([all.header, all.more, all.count]).toEqual([undefined, false, 0])
    expect(part.kvs.reduce((sum, { value }) => sum + value.length, 0)).toBeLessThan(2.1e6)
    all = { ...part, kvs: [...all.kvs, ...part.kvs] }
  }
  return all
}

describe.each(['raft', 'pbft'] as const)('over %s', (protocol) => {
  const isRaft = protocol === 'raft'
  let cluster: LocalCluster
  let gateway: RunningGateway | undefined
  let member: EtcdClient
  const clients: EtcdClient[] = []

  beforeAll(async () => {
    const more = isRaft ? { nodes: 1 } : { electionTimeoutMs: 10_000 }
    cluster = await testCluster({ protocol, ...more, dumpLogsOnFailure: false })
    member = new EtcdClient({ endpoints: [cluster.endpoint('n1')], ...TIMEOUTS })
    clients.push(member)
    await Promise.all(Array.from({ length: 300 }, (_, i) => member.put(`k/${i}`, `v${i}`)))
    await member.delete('k/1', { prefix })
    for (let i = 0; i < LARGE; i++) await member.put(`l/${i}`, new Uint8Array(1e6))
    if (isRaft) return
    const key = join(cluster.root, 'gateway.key')
    await quorate(['keygen', key])
    gateway = await startGateway(cluster.root, key)
    clients.push(new EtcdClient({ endpoints: [gateway.endpoint], ...TIMEOUTS }))
  })
  afterAll(async () => {
    for (const client of clients) client.close()
    await gateway?.close()
    await cluster?.close()
  })

  it('the parts add up to the answer of Range', async () => {
    const limits = [-1, 1, 40, 188, 189, 190].map((limit) => ({ limit }))
    const others = [
      { revision: 250 },
      { keysOnly: true },
      { countOnly: true },
      { serializable: true },
    ]
    const asked = [
      ...[...limits, ...others].map((one) => ['k/', { prefix, ...one }] as const),
      ...([
        ['k/2', {}],
        ['k/1', { prefix }],
        ['z', { rangeEnd: 'a' }],
        ['', { prefix, keysOnly: true }],
      ] as const),
    ]
    for (const client of clients)
      for (const [key, options] of asked)
        expect(await merged(client.rangeStream(key, options))).toEqual(
          await client.range(key, options),
        )
  })

  it('a reader that stops at its last key, as Kubernetes does, has the header and count', async () => {
    const asked = [
      ...[1, 2, 40, 189, 500].map((limit) => ['k/', limit] as const),
      // The range ends in more deleted keys than the store visits at a time.
      ['k/', 0, 'k/2'],
      ['l/', 2],
      ['l/', LARGE],
      ['none/', 5],
    ] as const
    for (const client of clients)
      for (const [key, limit, rangeEnd] of asked) {
        const options = rangeEnd === undefined ? { prefix, limit } : { rangeEnd, limit }
        const { header, more, count } = await client.range(key, { ...options, keysOnly: true })
        let left = Math.min(limit || count, count)
        let last: RangeResponse | undefined
        for await (last of client.rangeStream(key, options)) {
          expect(last.kvs.length > 0).toBe(count > 0)
          left -= last.kvs.length
          if (left === 0) break
        }
        expect([left, last?.header?.revision, last?.more, last?.count]).toEqual([
          0,
          header?.revision,
          more,
          count,
        ])
      }
  })

  it("stays within the client's prefix, and ends with its signal", async () => {
    const within = new EtcdClient({
      endpoints: [cluster.endpoint('n1')],
      keyPrefix: 'k/',
      ...TIMEOUTS,
    })
    onTestFinished(() => within.close())
    expect(await merged(within.rangeStream('2', { prefix }))).toEqual(
      await within.range('2', { prefix }),
    )
    const abort = new AbortController()
    const parts = member.rangeStream('l/', { prefix, signal: abort.signal })
    await parts.next()
    abort.abort(new Error('enough'))
    await expect(parts.next()).rejects.toThrow('enough')
  })

  it("refuses with etcd's errors", async () => {
    const refused: [string, object, string][] = [
      ['', {}, 'key is not provided'],
      ['k', { prefix, revision: 1e9 }, 'future revision'],
      ['k', { sortOrder: 'descend' }, 'custom sort orders'],
      ['k', { sortTarget: 'value' }, 'custom sort orders'],
      ['k', { maxCreateRevision: 1 }, 'revision filters'],
    ]
    for (const [key, options, text] of refused)
      await expect(merged(member.rangeStream(key, options))).rejects.toThrow(text)
  })

  it('a slow reader gets one revision, or the error that it is compacted', async () => {
    for (const client of clients) {
      const whole = client.rangeStream('', { prefix })
      const first = await whole.next()
      const revision = (await client.put('l/9', 'later')).header!.revision
      const { kvs, header, count } = await merged(whole)
      expect([first.value!.kvs.length + kvs.length, count]).toEqual([189 + LARGE, 189 + LARGE])
      expect(header?.revision).toBe(revision - 1)
      expect(kvs.at(-1)?.modRevision).toBeLessThan(revision)

      const ended = client.rangeStream('l/', { prefix })
      await ended.next()
      // A server that did not wait for the reader would finish meanwhile.
      await merged(client.rangeStream('l/', { prefix }))
      await client.compact((await client.put('l/9', 'last')).header!.revision)
      await expect(merged(ended)).rejects.toThrow('required revision has been compacted')
    }
  })

  it('`get --stream` prints what `get` does, and JSON has the whole header', async () => {
    const flags = ['--endpoints', cluster.endpoints.join(), '--command-timeout', '60s']
    const get = async (...more: string[]) =>
      (await quorate(['get', 'k/', '--prefix', ...flags, ...more])).stdout
    const { header, kvs } = await member.range('k/', { prefix })
    expect(await get('--stream')).toBe(kvs.map(({ key, value }) => `${key}\n${value}\n`).join(''))
    for (const json of [await get('-w', 'json'), await get('-w', 'json', '--stream')]) {
      expect(json).toMatch(
        new RegExp(`^{"header":{"cluster_id":${header?.clusterId},"member_id":[1-9]`),
      )
      expect(JSON.parse(json).header.raft_term ?? 0).toBe(header?.raftTerm)
      expect(JSON.parse(json).kvs).toHaveLength(kvs.length)
    }
  })

  if (isRaft)
    it('needs the right to read the whole range, until its end', async () => {
      for (const name of ['root', 'ann']) {
        await member.userAdd(name, 'secret')
        await member.roleAdd(name)
        await member.userGrantRole(name, name)
      }
      const grant = ['role', 'grant-permission', 'ann', 'read', 'l/', '--prefix']
      await quorate([...grant, '--endpoints', cluster.endpoint('n1')])
      await member.authEnable()
      const as = (name: string) => {
        const user = { name, password: 'secret' }
        const client = new EtcdClient({ endpoints: cluster.endpoints, user, ...TIMEOUTS })
        onTestFinished(() => client.close())
        return client
      }
      const ann = as('ann')
      await expect(member.rangeStream('l/', { prefix }).next()).rejects.toThrow('name is empty')
      await expect(ann.rangeStream('l', { prefix }).next()).rejects.toThrow('permission denied')
      const parts = ann.rangeStream('l/', { prefix })
      await parts.next()
      await as('root').userRevokeRole('ann', 'ann')
      await expect(merged(parts)).rejects.toMatchObject({ kind: 'NotPermitted' })
    })
})
