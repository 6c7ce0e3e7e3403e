/** The model of tables against real processes of three releases, which are killed and stopped while they write. */
import { join } from 'node:path'
import { createNode } from 'quorate'
import { EtcdClient } from 'quorate/client'
import { openTables } from 'quorate/tables'
import { expect, it, onTestFinished } from 'vitest'
import { pick, seededRandom } from '../../../src/base/random.js'
import { LocalCluster } from '../../../src/cli/local/cluster.js'
import { LocalProcess, WAIT_MS_MAX } from '../../../src/cli/local/process.js'
import { type Answer, type Any, layoutOf } from './program.ts'
import { PREFIX, replay } from './replay.ts'

const SEED = Number(process.env.FIRST_SEED || 1)
const RELEASES = 3
const ROUNDS = 12
const WRITES_PER_ROUND = 30
const SEEDS_PER_INSTANCE = 1_000_000
/** Six processes with four PBFT replicas take about eight minutes of a core. Each round has its own limit. */
const CASE_MS_MAX = 20 * 60_000
/** The replay needs the whole history. */
const limits = { autoCompaction: { mode: 'revision', revisions: 1e9 } }
const flags = ['--auto-compaction-retention', '24h']

/** Each returns the options with which the instances open their tables. */
const WAYS = {
  'one directory': ({ root }: LocalCluster) =>
    Array(3).fill({ dataDir: join(root, 'data'), limits }),
  'embedded members'(cluster: LocalCluster) {
    const { nodes, protocol, clusterFile } = cluster
    const keysOf = (name: string) => ({
      clusterFile,
      keyFile: cluster.keyFile(name),
      clientKeyFile: cluster.keyFile('root'),
    })
    const peers = Object.fromEntries(
      nodes.map(({ name, peerUrl }) => [name, new URL(peerUrl).host]),
    )
    return nodes.map(({ name, dataDir }) => ({
      name,
      dataDir,
      peers,
      listenPeer: peers[name],
      limits,
      ...(protocol === 'pbft' && { protocol, pbft: keysOf(name) }),
    }))
  },
  'members with second processes': (cluster: LocalCluster): object[] => {
    const members = WAYS['embedded members'](cluster)
    return [...members, ...members.slice(0, 2)]
  },
  servers: ({ endpoints }: LocalCluster) => Array(3).fill({ endpoints }),
}

it.each([
  ['one directory', 'raft'],
  ['embedded members', 'raft'],
  ['members with second processes', 'raft'],
  ['members with second processes', 'pbft'],
  ['servers', 'raft'],
  ['servers', 'pbft'],
] as const)(
  'tables on %s over %s agree with the model',
  { timeout: CASE_MS_MAX },
  async (way, protocol) => {
    const cluster = await (way === 'servers'
      ? LocalCluster.start({ protocol, flags })
      : LocalCluster.create({ protocol, parties: protocol === 'pbft' }))
    onTestFinished(() => cluster.close())
    const places = WAYS[way](cluster)
    const { db, close } = await connect(places)
    // Until the indexes are filled, they do not refuse each duplicate.
    await db.read(
      ({ users }: Any) => Promise.all([users.by.email.count(), users.by.team.count()]),
      {
        timeoutMs: WAIT_MS_MAX,
      },
    )
    await close()

    const [random, answers, all] = [seededRandom(SEED), [] as Answer[], [] as LocalProcess[]]
    const writes = places.map(() => 0)
    function start(at: number): LocalProcess {
      const args = [
        (at % RELEASES) + 1,
        SEED + all.length * SEEDS_PER_INSTANCE,
        JSON.stringify(places[at]),
      ]
      const instance = new LocalProcess([
        process.execPath,
        join(import.meta.dirname, 'instance.ts'),
        ...args.map(String),
      ])
      instance.child.on('message', (answer: Answer) => {
        answers.push(answer)
        if (answer.kind === 'write' && answer.seen) writes[at]!++
      })
      onTestFinished(() => void instance.child.kill('SIGKILL'))
      all.push(instance)
      return instance
    }
    const failures = () => [...cluster.failures, ...all.flatMap(({ failure }) => failure ?? [])]
    async function allWrite(): Promise<void> {
      writes.fill(0)
      const isDone = () => failures().length > 0 || Math.min(...writes) >= WRITES_PER_ROUND
      await expect.poll(isDone, { timeout: WAIT_MS_MAX }).toBe(true)
      expect(failures()).toEqual([])
    }
    const running = places.map((_, at) => start(at))
    for (let round = 0; round < ROUNDS; round++) {
      await allWrite()
      const [at, signal] = [
        round % running.length,
        pick(random, ['SIGKILL', 'SIGKILL', 'SIGTERM'] as const),
      ]
      await running[at]!.stop(signal)
      running[at] = start(at)
      if (way !== 'servers' || round % 3 > 0) continue
      const server = pick(random, cluster.nodes)
      await server.stop(signal)
      server.start()
      await server.ready()
    }
    await allWrite()
    await Promise.all(running.map((instance) => instance.stop('SIGKILL')))

    const last = await connect(places)
    onTestFinished(last.close)
    // After the kill, PBFT may need a view change, for which all its replicas share this thread.
    await last.db.read(({ users }: Any) => users.count(), { timeoutMs: WAIT_MS_MAX })
    const counts = await replay(
      last.db,
      last.client.watch(PREFIX, { prefix: true, startRevision: 1 }),
      answers,
    )
    console.log(`${way} over ${protocol}: ${JSON.stringify(counts)}`)
    expect(Object.values(counts)).not.toContain(0)
  },
)

async function connect(places: Any[]) {
  const embedded = [...new Set(places)].filter(({ dataDir }) => dataDir)
  const nodes = await Promise.all(embedded.map((options) => createNode(options)))
  const client = nodes[0]?.client ?? new EtcdClient(places[0])
  const db = openTables(client, layoutOf(3))
  async function close(): Promise<void> {
    await db.close()
    await Promise.all((nodes.length > 0 ? nodes : [client]).map((one) => one.close()))
  }
  return { db, client, close }
}
