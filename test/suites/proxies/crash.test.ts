/** A member crashes behind each recipe, with writes in flight. */
import { expect, it, onTestFinished } from 'vitest'
import { LocalCluster } from '../../../src/cli/local/cluster.js'
import { EtcdClient } from '../../../src/client/index.js'
import { freePorts } from '../../support/ports.js'
import { inGrpcMode, RECIPES, startProxy } from './proxy.js'

const WRITERS = 100

const PROXIES = [
  ...RECIPES.map((recipe) => [recipe, recipe, String] as const),
  ['HAProxy, gRPC', 'HAProxy, TCP', inGrpcMode] as const,
]

it.for(PROXIES)(
  'no write is applied twice if members crash behind %s',
  async ([, recipe, edit]) => {
    const cluster = await LocalCluster.create()
    onTestFinished(() => cluster.close())
    const ports = await freePorts(cluster.nodes.length)
    const start = (node, at) => {
      node.start({ flags: ['--listen-metrics-urls', `http://127.0.0.1:${ports[at]}`] })
      return node.ready()
    }
    await Promise.all(cluster.nodes.map(start))
    const backends = cluster.endpoints.map((endpoint, at) => ({ endpoint, healthPort: ports[at] }))
    const proxy = await startProxy(recipe, cluster, backends, { edit })
    onTestFinished(() => proxy.stop())
    const client = new EtcdClient({ endpoints: [proxy.endpoint], requestTimeoutMs: 30_000 })
    onTestFinished(() => client.close())

    let [keys, acknowledged, isOver] = [0, 0, false]
    const write = async () => {
      while (!isOver) await client.put(`k/${keys++}`, 'v').then(() => acknowledged++, Object)
    }
    const writers = Array.from({ length: WRITERS }, write)
    const progress = () => {
      const wanted = acknowledged + 10 * WRITERS
      return cluster.until('writes', async () => acknowledged >= wanted || null)
    }
    try {
      for (const [at, node] of cluster.nodes.entries()) {
        await progress()
        await node.stop('SIGKILL')
        await progress()
        await start(node, at)
      }
    } finally {
      isOver = true
    }
    await Promise.all(writers)
    const { kvs } = await client.range('k/', { prefix: true, keysOnly: true })
    expect(kvs.length).toBeGreaterThanOrEqual(acknowledged)
    expect(kvs.filter(({ version }) => version > 1).length).toBe(0)
  },
)
