import { afterEach, describe, expect, it } from 'vitest'
import { Client, ClientError, type ClientOptions, EtcdClient } from '../../../src/client/index.js'
import { FakeCluster } from './fake-cluster.js'
import { freezable } from './freezable.js'

/** A call that waits for this timeout never ends within its test. */
const HOUR_MS = 3_600_000

const open: { close(): void | Promise<void> }[] = []

afterEach(async () => {
  for (const one of open.splice(0).reverse()) await one.close()
})

async function cluster(count = 3): Promise<FakeCluster> {
  const made = await FakeCluster.start(count)
  open.push(made)
  return made
}

function client(endpoints: readonly string[], options: Partial<ClientOptions> = {}): Client {
  const made = new Client({ endpoints, ...options })
  open.push(made)
  return made
}

async function failure(promise: Promise<unknown>): Promise<ClientError> {
  try {
    await promise
  } catch (error) {
    expect(error).toBeInstanceOf(ClientError)
    return error as ClientError
  }
  throw new Error('it did not fail')
}

/** On a busy machine the deadline may pass during an attempt. The outcome is then unknown, so the test tries again. */
async function settled(attempt: () => Promise<unknown>): Promise<ClientError> {
  for (let i = 0; ; i++) {
    const error = await failure(attempt())
    if (error.kind !== 'Indeterminate' || i === 9) return error
  }
}

describe.each(['unary', 'stream'] as const)('commands by %s', (transport) => {
  it('writes, reads, deletes and compares', async () => {
    const c = client((await cluster()).endpoints, { transport })
    const put = await c.put('hello', 'world')
    expect(put.header?.revision).toBe(2)
    const kv = await c.get('hello')
    expect(Buffer.from(kv!.value).toString()).toBe('world')
    expect(await c.get('nothing')).toBe(null)
    expect((await c.del('hello')).deleted).toBe(1)
    expect(await c.get('hello')).toBe(null)
    const txn = await c.txn({ compare: [], success: [], failure: [] })
    expect(txn.succeeded).toBe(true)
  })

  it('follows a hint to a leader whose endpoint was not configured', async () => {
    const nodes = await cluster()
    nodes.leader = 'n3'
    const c = client([nodes.node('n1').endpoint], { transport })
    await c.put('a', '1')
    expect(c.endpoints).toEqual([nodes.node('n1').endpoint, nodes.node('n3').endpoint])
    expect(nodes.node('n2').commands).toEqual([])
  })

  it('follows the leader when it changes', async () => {
    const nodes = await cluster()
    const c = client(nodes.endpoints, { transport })
    await c.put('a', '1')
    nodes.leader = 'n2'
    await c.put('a', '2')
    expect(nodes.kv.revision).toBe(3)
  })

  it('executes a command once even if its answer is lost and it is sent again', async () => {
    const nodes = await cluster()
    nodes.node('n1').script.push('lose-reply')
    const c = client(nodes.endpoints, { transport, attemptTimeoutMs: 100 })
    const put = await c.put('a', '1')
    expect(put.header?.revision).toBe(2)
    expect(nodes.kv.revision).toBe(2)
    const sent = nodes.nodes.flatMap((node) => node.commands).filter((one) => one.session > 0)
    expect(sent.length).toBeGreaterThan(1)
    expect(new Set(sent.map((one) => `${one.session}/${one.seq}`)).size).toBe(1)
  })

  it('reports an unknown outcome only if it is unknown, and a failure if that is certain', async () => {
    const nodes = await cluster(1)
    const c = client(nodes.endpoints, { transport, attemptTimeoutMs: 100 })
    await c.put('a', '1')
    nodes.node('n1').script.push(...Array(50).fill('ignore'))
    const unknown = await failure(c.put('a', '2', { timeoutMs: 300 }))
    expect(unknown.kind).toBe('Indeterminate')
    nodes.node('n1').script.length = 0
    nodes.leader = null
    expect((await settled(() => c.put('a', '3', { timeoutMs: 200 }))).kind).toBe('NoLeader')
    expect(nodes.kv.revision).toBe(2)
  })

  it('repeats requests that were rejected because of load, and reports it if they still are', async () => {
    const nodes = await cluster(1)
    const c = client(nodes.endpoints, { transport })
    nodes.node('n1').script.push('overload', 'overload')
    await c.put('a', '1')
    nodes.node('n1').script.push(...Array(1_000).fill('overload'))
    const error = await settled(() => c.put('a', '2', { timeoutMs: 200 }))
    expect(error.kind).toBe('Overloaded')
    expect(nodes.kv.revision).toBe(2)
  })

  it("reports an invalid request immediately, with etcd's message", async () => {
    const c = client((await cluster()).endpoints, { transport })
    const error = await failure(c.put('', 'v'))
    expect(error.kind).toBe('InvalidRequest')
    expect(error.message).toBe('etcdserver: key is not provided')
    const large = await failure(c.put('k', 'v'.repeat(1_700_000)))
    expect(large.kind).toBe('InvalidRequest')
    expect(large.message).toContain('too large')
    // The session is still valid.
    await c.put('a', '1')
  })

  it('reports an unknown outcome if its session expired unexpectedly, and opens a new one', async () => {
    const nodes = await cluster(1)
    const c = client(nodes.endpoints, { transport })
    await c.put('a', '1')
    nodes.time = 60 * 60_000
    const error = await failure(c.put('a', '2'))
    expect(error.kind).toBe('Indeterminate')
    expect(error.message).toContain('the session has expired')
    expect(nodes.kv.revision).toBe(2)
    await c.put('a', '2')
    expect(nodes.kv.revision).toBe(3)
  })

  it('runs many commands at a time, each with its own answer', async () => {
    const nodes = await cluster()
    const c = client(nodes.endpoints, { transport, inflightMax: 64 })
    const revisions = await Promise.all(
      Array.from({ length: 500 }, async (_, i) => (await c.put(`k${i}`, 'v')).header?.revision),
    )
    expect(new Set(revisions).size).toBe(500)
    expect(nodes.kv.revision).toBe(501)
  })

  it('rejects commands beyond its limit', async () => {
    const nodes = await cluster(1)
    const c = client(nodes.endpoints, { transport, inflightMax: 2, queuedMax: 3 })
    const all = await Promise.allSettled(Array.from({ length: 10 }, (_, i) => c.put(`k${i}`, 'v')))
    const refused = all.filter((one) => one.status === 'rejected')
    expect(refused.length).toBeGreaterThan(0)
    for (const one of refused) expect((one.reason as ClientError).kind).toBe('Overloaded')
    expect(nodes.kv.revision).toBe(1 + all.length - refused.length)
  })

  it.each([false, true])(
    'never reports a command as not executed that was sent before the connection broke (fail fast: %s)',
    async (failFast) => {
      const nodes = await cluster(1)
      const node = nodes.node('n1')
      const c = client(nodes.endpoints, { transport, failFast })
      await c.put('a', '1')
      node.script.push('lose-reply')
      const put = failure(c.put('a', '2', { timeoutMs: 600 }))
      while (nodes.kv.revision < 3) await new Promise(setImmediate)
      await node.close()
      // It was executed. That no node can be reached afterwards must not change the outcome.
      expect((await put).kind).toBe('Indeterminate')
    },
  )

  it('continues after its node was unavailable', async () => {
    const nodes = await cluster(1)
    const c = client(nodes.endpoints, { transport, attemptTimeoutMs: 200 })
    await c.put('a', '1')
    const [node] = nodes.nodes
    const port = Number(node!.endpoint.split(':')[1])
    await node!.close()
    const put = c.put('a', '2')
    await node!.listen(port)
    await put
    expect(nodes.kv.revision).toBe(3)
  })
})

describe('the stream', () => {
  it('carries several commands per message', async () => {
    const nodes = await cluster(1)
    const c = client(nodes.endpoints, { transport: 'stream' })
    await c.put('warm', 'up')
    const [node] = nodes.nodes
    const sizes: number[] = []
    const unavailable = node!.unavailable.bind(node)
    let before = node!.commands.length
    // Called once for each message.
    node!.unavailable = () => {
      sizes.push(node!.commands.length - before)
      before = node!.commands.length
      return unavailable()
    }
    await Promise.all(Array.from({ length: 200 }, (_, i) => c.put(`k${i}`, 'v')))
    expect(sizes.length).toBeLessThan(20)
    expect(node!.commands.length).toBe(202)
  })
})

describe('requests without an entry in the log', () => {
  it('fail immediately, if requested, when no node can be reached', async () => {
    const nodes = await cluster(2)
    const { endpoints } = nodes
    await nodes.close()
    const c = client(endpoints, {
      failFast: true,
      dialTimeoutMs: HOUR_MS,
      commandTimeoutMs: HOUR_MS,
    })
    expect((await failure(c.put('a', '1'))).kind).toBe('Unavailable')
    expect((await failure(c.get('a'))).kind).toBe('Unavailable')
  })

  it('read stale data without a leader, but no linearizable data', async () => {
    const nodes = await cluster()
    const c = client(nodes.endpoints)
    await c.put('a', '1')
    nodes.leader = null
    const kv = await c.get('a', { consistency: 'stale' })
    expect(Buffer.from(kv!.value).toString()).toBe('1')
    expect((await failure(c.get('a', { timeoutMs: 200 }))).kind).toBe('NoLeader')
  })

  it('keep the error that a node reported if a later attempt has too little time', async () => {
    const nodes = await cluster()
    const c = client(nodes.endpoints)
    nodes.leader = null
    for (const node of nodes.nodes) node.readsMax = 1
    expect((await failure(c.get('a', { timeoutMs: 300 }))).kind).toBe('NoLeader')
    expect(nodes.nodes.some((node) => node.reads > 1)).toBe(true)
  })

  it('set partitions and reject unknown names', async () => {
    const nodes = await cluster()
    const c = client(nodes.endpoints)
    await c.setPartition(nodes.endpoints[0]!, ['n2', 'n3'], { ttlMs: 500 })
    expect(nodes.node('n1').blocked).toEqual(['n2', 'n3'])
    expect(nodes.node('n1').ttlMs).toBe(500)
    const error = await failure(c.setPartition(nodes.endpoints[0]!, ['n9']))
    expect(error.kind).toBe('InvalidRequest')
  })

  it('ask the leader to transfer leadership, wherever it is', async () => {
    const nodes = await cluster()
    nodes.leader = 'n2'
    const c = client([nodes.endpoints[0]!])
    await c.transferLeadership('n3')
    expect(nodes.leader).toBe('n3')
  })

  it.each(['before', 'after'])(
    'take no more than the time of one call if two nodes were stopped %s the client connected',
    { tags: 'slow' },
    async (when) => {
      const nodes = await cluster()
      nodes.leader = 'n3'
      const doors = await Promise.all(nodes.endpoints.map(freezable))
      open.push(...doors)
      const times = { attemptTimeoutMs: 500, dialTimeoutMs: HOUR_MS, commandTimeoutMs: HOUR_MS }
      const c = client(
        doors.map(({ endpoint }) => endpoint),
        times,
      )
      const stale = () => c.get('a', { consistency: 'stale' })
      if (when === 'after') for (const _ of doors) await stale()
      for (const door of doors.slice(0, 2)) door.isFrozen = true
      await c.transferLeadership('n1')
      expect(nodes.leader).toBe('n1')
      for (const _ of doors) await stale()
    },
  )

  it('are rejected when the client is closed', async () => {
    const nodes = await cluster(1)
    const c = client(nodes.endpoints)
    await c.put('a', '1')
    nodes.node('n1').script.push('ignore')
    const put = failure(c.put('a', '2'))
    while (nodes.node('n1').commands.length < 3) await new Promise(setImmediate)
    c.close()
    expect((await put).kind).toBe('Indeterminate')
    expect((await failure(c.put('a', '3'))).kind).toBe('Closed')
  })

  it('reach a node by its configured endpoint, in any notation', async () => {
    const nodes = await cluster(1)
    const url = `http://${nodes.endpoints[0]}/`
    expect((await client([url]).status(url)).name).toBe('n1')
    expect((await failure(client([url]).status('n1'))).kind).toBe('InvalidRequest')
    const etcd = new EtcdClient({ endpoints: [url] })
    open.push(etcd)
    // The server answers, but it does not know this method.
    await expect(etcd.status(url)).rejects.toMatchObject({ kind: 'NotPermitted' })
  })

  it('accept endpoints in the usual notations and reject others', () => {
    const c = client(['http://127.0.0.1:2379/', 'localhost:1, [::1]:2'])
    expect(c.endpoints).toEqual(['127.0.0.1:2379', 'localhost:1', '[::1]:2'])
    expect(client(['https://a:1', 'b:1']).endpoints).toEqual(['https://a:1', 'b:1'])
    const secure = new Client({ endpoints: ['a:1', 'http://b:1', 'https://c:1'], tls: {} })
    open.push(secure)
    expect(secure.endpoints).toEqual(['https://a:1', 'b:1', 'https://c:1'])
    for (const bad of ['127.0.0.1', 'a:0', 'a:70000', 'ftp://a:1', 'a b:1', ''])
      expect(() => new Client({ endpoints: [bad] }), bad).toThrow(ClientError)
  })
})
