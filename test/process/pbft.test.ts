/** Four real processes over PBFT, of which one or all are killed or cut off. */
import { expect, it } from 'vitest'
import { utf8Decode } from '../../src/base/utf8.js'
import { type Client, ClientError, Connections } from '../../src/client/index.js'
import { runHere } from '../unit/cli/run.js'
import { quorate } from './support/cluster.js'
import { sharedCluster } from './support/shared.js'

const shared = sharedCluster({ protocol: 'pbft' })

/** Concurrent writers that put each key once, until `end`. */
class Load {
  readonly acknowledged = new Set<number>()
  readonly #client: Client
  readonly #prefix: string
  readonly #writers: Promise<void>[]
  #next = 0
  #stop = false

  constructor(client: Client, prefix: string, writers: number) {
    this.#client = client
    this.#prefix = prefix
    this.#writers = Array.from({ length: writers }, () => this.#write())
  }

  async end(): Promise<void> {
    this.#stop = true
    await Promise.all(this.#writers)
  }

  /** Every acknowledged write is stored, and none was executed twice. */
  async check(): Promise<void> {
    const prefix = this.#prefix
    const { kvs } = await this.#client.range(prefix, { prefix: true, timeoutMs: 10_000 })
    const found = new Map(kvs.map((kv) => [utf8Decode(kv.key), kv]))
    for (const i of this.acknowledged)
      expect(utf8Decode(found.get(`${prefix}${i}`)!.value)).toBe(String(i))
    // Each key was put once: executed twice, it would have a second version.
    expect(kvs.every((kv) => kv.version === 1)).toBe(true)
  }

  async #write(): Promise<void> {
    while (!this.#stop) {
      const i = this.#next++
      try {
        await this.#client.put(`${this.#prefix}${i}`, String(i))
        this.acknowledged.add(i)
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
      }
    }
  }
}

it('the command line sends to four replicas and accepts what two agree on', async () => {
  // This is the first test of the file: there is no checkpoint yet.
  const { cluster } = shared
  const file = ['--cluster-file', `${cluster.root}/cluster.json`]
  const all = ['--endpoints', cluster.endpoints.join(',')]
  expect(await runHere(['put', 'hello', 'world', ...file])).toMatchObject({
    code: 0,
    stdout: 'OK\n',
    stderr: '',
  })
  const read = await runHere(['get', 'hello', ...all])
  expect(read).toMatchObject({ code: 0, stdout: 'hello\nworld\n' })
  expect(read.stderr).toMatch(/^trust on first use: .*\n$/)
  const one = await runHere(['get', 'hello', '--endpoints', cluster.endpoint('n4')])
  expect(one).toMatchObject({ code: 3, stdout: '' })
  expect(one.stderr).toContain('not enough of the endpoints agree')
  const status = await runHere(['status', '--json', ...all])
  const rows = JSON.parse(status.stdout) as Record<string, unknown>[]
  // The view may have changed on a slow machine, but there is one primary.
  const roles = rows.map((row) => row['role']).sort()
  expect(roles).toEqual(['backup', 'backup', 'backup', 'primary'])
  expect(rows[0]).toMatchObject({ protocol: 'pbft', stableCheckpoint: 0, highWatermark: 256 })
  const backup = rows.find((row) => row['role'] === 'backup')
  const moved = await runHere(['transfer-leader', String(backup?.['name']), ...all])
  expect(moved.code).toBe(2)
  const dump = await runHere(['wal', 'dump', `${cluster.node('n1').dataDir}`])
  expect(dump.code).toBe(0)
  expect(dump.stdout).toContain('Accepted')
  expect((await runHere(['wal', 'verify', cluster.node('n1').dataDir])).code).toBe(0)
})

it('a read takes no index, and returns the write before it', async () => {
  const { cluster } = shared
  // So patient that it orders no read on a busy machine.
  const client = cluster.newClient({ primaryMs: 30_000 })
  try {
    await cluster.client.put('read', 'me')
    await client.get('read')
    const executed = async () => (await cluster.statusOf('n2'))!.appliedIndex
    const before = await executed()
    for (let i = 0; i < 10; i++) expect(utf8Decode((await client.get('read'))!.value)).toBe('me')
    expect((await executed()) - before).toBeLessThan(5)
  } finally {
    client.close()
  }
})

it('`txn` and `del` work over PBFT as they do over Raft', async () => {
  const { cluster } = shared
  const file = ['--cluster-file', `${cluster.root}/cluster.json`]
  await cluster.client.put('t', '1')
  const input = 'value("t") = "1"\n\nput t 2\nget t\n\nget t\n'
  const txn = await quorate(['txn', ...file], { input })
  expect(txn).toEqual({ code: 0, stdout: 'SUCCESS\n\nOK\n\nt\n2\n', stderr: '' })
  expect(await runHere(['del', 't', ...file])).toEqual({ code: 0, stdout: '1\n', stderr: '' })
  expect(await cluster.client.get('t')).toBeNull()
})

it('keeps every acknowledged write, once, when the primary is killed twice under load', async () => {
  const { cluster } = shared
  const connections = new Connections()
  const program = [1, 2].map(() => cluster.newClient({ connections, commandTimeoutMs: 15_000 }))
  try {
    const loads = program.map((client, i) => new Load(client, `kills/${i}/`, 4))
    const acknowledged = () => loads.reduce((sum, load) => sum + load.acknowledged.size, 0)
    const views: number[] = []
    for (let kill = 1; kill <= 2; kill++) {
      const enough = acknowledged() + 50
      await cluster.until(`${enough} acknowledged writes`, async () =>
        acknowledged() >= enough ? true : null,
      )
      const primary = await cluster.primary()
      views.push((await cluster.statusOf(primary))!.term)
      await cluster.node(primary).stop('SIGKILL')
      await cluster.until('another view', async () => {
        const seen = (await cluster.status()).filter((one) => one.role === 'primary')
        return seen.some((one) => one.term > views.at(-1)!) ? true : null
      })
      cluster.node(primary).start()
    }
    for (const load of loads) await load.end()
    expect(acknowledged()).toBeGreaterThan(100)
    await cluster.converged()
    for (const load of loads) await load.check()
    expect(views).toEqual([...new Set(views)].sort((a, b) => a - b))
  } finally {
    for (const client of program) client.close()
  }
})

it('continues when the primary is cut off, and the old primary catches up afterwards', async () => {
  const { cluster } = shared
  await cluster.client.put('key-00001', '1')
  const primary = await cluster.primary()
  const others = cluster.names.filter((name) => name !== primary)
  const flags = ['--endpoints', cluster.endpoints.join(',')]
  expect((await runHere(['partition', primary, others.join(','), ...flags])).code).toBe(0)
  await cluster.client.put('key-00002', '2')
  const next = await cluster.leader(others)
  expect(next).not.toBe(primary)
  expect((await runHere(['heal', ...flags])).code).toBe(0)
  await cluster.converged()
  expect(await cluster.client.get('key-00002')).not.toBeNull()
  const status = (await cluster.statusOf(next))?.pbft
  expect(status).toMatchObject({ faultyMax: 1, active: true, mute: false, diverged: false })
})

it('keeps every acknowledged write when all four replicas are killed at once under load', async () => {
  const { cluster } = shared
  const client = cluster.newClient({ commandTimeoutMs: 3_000 })
  try {
    const load = new Load(client, 'death/', 32)
    await cluster.until('200 acknowledged writes', async () =>
      load.acknowledged.size > 200 ? true : null,
    )
    await Promise.all(cluster.nodes.map((node) => node.stop('SIGKILL')))
    const ended = load.end()
    for (const node of cluster.nodes) node.start()
    await ended
    // A replica that ran long before the others may have left the view alone, and waits for the next: the
    // other Q serve.
    await cluster.client.put('after', 'all four', { timeoutMs: 30_000 })
    await cluster.converged()
    await load.check()
  } finally {
    client.close()
  }
})
