/**
 * Fails each call on a small file once, on the real file code. The start, join or restore may then fail with
 * a disk error, but repeating it has to work, with all data. Without QUORATE_TESTS=all, a sample fails.
 */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { generateSecret } from '../../src/crypto/cluster-secret.js'
import { defineMachine, stateMap } from '../../src/define/index.js'
import { createNode, type EmbeddedNode, type NodeOptions } from '../../src/index.js'
import { folderWith } from '../support/disk-steps.js'
import { interceptFiles } from '../support/file-calls.js'
import { freePorts } from '../support/ports.js'
import { runHere } from '../unit/cli/run.js'

const STRIDE = process.env.QUORATE_TESTS === 'all' ? 1 : 29
/** A scenario has up to some hundred calls, and each trial starts several nodes. */
const OPTIONS = { timeout: 1_800_000 }
const PATIENT = { timeoutMs: 30_000 }
const POLL = { timeout: 30_000, interval: 10 }
const COMMON = { log: { info() {}, warn() {}, error() {} }, limits: { segmentBytes: 65_536 } }
/** The log, the snapshots and the archive have failure tests of their own. */
const IS_SMALL = /^(data(?!\/(restoring\/)?(wal|snap)\/)|backups|\.$)/

interface Scenario {
  /** Fills the empty folder before each trial. */
  prepare(): unknown
  /** Runs once with a failed call, and is repeated if it throws. */
  attempt(): Promise<unknown>
  check(): Promise<void>
}

/** `always`: the calls that every sample includes. */
async function failEachCall(root: string, scenario: Scenario, always = /^$/): Promise<void> {
  const trial = async (failing: string | null): Promise<string[]> => {
    await closeAll()
    for (const name of readdirSync(root)) rmSync(join(root, name), { recursive: true })
    await scenario.prepare()
    const calls: string[] = []
    const failure = await interceptFiles(
      root,
      ({ name, path }) => {
        if (!IS_SMALL.test(path)) return
        const kind = `${name} ${path} #`
        calls.push(kind + calls.filter((one) => one.startsWith(kind)).length)
        if (calls.at(-1) === failing) throw Object.assign(new Error('EIO'), { code: 'EIO' })
      },
      () => scenario.attempt().then(() => null, Object),
    )
    if (failure !== null) {
      if (failing === null) throw failure
      expect.soft(failure.exitCode, `${failing}: ${failure.message}`).toBe(8)
    }
    try {
      if (failure !== null) await scenario.attempt()
      await scenario.check()
    } catch (error) {
      expect.soft(error, `after ${failing}`).toBeUndefined()
    }
    return calls
  }
  onTestFinished(closeAll)
  const calls = await trial(null)
  expect(calls.length).toBeGreaterThan(STRIDE)
  for (const [i, call] of calls.entries())
    if (i % STRIDE === 0 || always.test(call)) await trial(call)
}

const running: EmbeddedNode[] = []

async function closeAll(): Promise<void> {
  for (const node of running.splice(0).reverse()) await node.close()
}

/** Starts a node, runs `work` and stops it. Throws the node's failure, which explains any other error. */
async function withNode<T>(
  options: Partial<NodeOptions> & { dataDir: string },
  work: (node: EmbeddedNode) => Promise<T>,
): Promise<T> {
  const node = await createNode({ ...COMMON, ...options })
  const failed = new Promise<never>((_, reject) => node.on('failed', reject))
  const result = Promise.race([failed, node.leaderKnown(PATIENT).then(() => work(node))])
  await result.catch(() => {})
  await node.close()
  return Promise.race([failed, result])
}

async function keysOf(node: EmbeddedNode): Promise<string> {
  const { kvs } = await node.client.range('key/', { prefix: true, ...PATIENT })
  return kvs.map(({ key }) => Buffer.from(key).toString().slice('key/'.length)).join()
}

const put = (key: string) => (node: EmbeddedNode) => node.client.put(`key/${key}`, '', PATIENT)

/** Returns a function that gives `root` its present content again. */
function saved(root: string): () => void {
  const copy = folderWith()
  cpSync(root, copy, { recursive: true })
  return () => cpSync(copy, root, { recursive: true })
}

it('a first start survives each failed call', OPTIONS, async () => {
  const root = folderWith()
  const node = { dataDir: join(root, 'data') }
  await failEachCall(root, {
    prepare() {},
    attempt: () => withNode(node, put('a')),
    check: async () => expect(await withNode(node, keysOf)).toBe('a'),
  })
})

it('a restart survives each failed call, and continues its archive', OPTIONS, async () => {
  const root = folderWith()
  const archive = join(root, 'archive')
  const node = { dataDir: join(root, 'data'), archive, restoreFrom: archive }
  const archived = (key: string) =>
    withNode(node, async (started) => {
      await put(key)(started)
      await expect.poll(() => started.status().archiveBehindMs, POLL).toBeTypeOf('number')
    })
  await archived('a')
  const check = async () => {
    await archived('c')
    expect(await withNode({ ...node, dataDir: join(root, 'new') }, keysOf)).toBe('a,b,c')
  }
  const scenario = { prepare: saved(root), attempt: () => archived('b'), check }
  await failEachCall(root, scenario, /^readFile data.node.branches/)
})

it('a restart of a defined machine survives each failed call', OPTIONS, async () => {
  const root = folderWith()
  const set = defineMachine({
    name: 'set',
    state: { keys: stateMap<true>() },
    commands: {
      add({ keys }, key: string) {
        keys.set(key, true)
        return keys.keys().join()
      },
    },
  })
  const add = (key: string) =>
    withNode({ dataDir: join(root, 'data'), machine: set.create() }, (node) =>
      set.connect(node, PATIENT).add(key),
    )
  await add('a')
  const check = async () => expect(await add('c')).toBe('a,b,c')
  await failEachCall(root, { prepare: saved(root), attempt: () => add('b'), check }, /node.replay/)
})

it.each(['an invitation', 'auto-join'])(
  'a join by %s survives each failed call',
  { ...OPTIONS, tags: 'long' },
  async (way) => {
    const root = folderWith()
    const [first, second] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [
      string,
      string,
    ]
    const clusterSecretFile = join(folderWith(), 'secret')
    writeFileSync(clusterSecretFile, generateSecret(), { mode: 0o600 })
    const n1 = {
      name: 'n1',
      dataDir: join(root, 'n1'),
      listenPeer: first,
      peers: { n1: first },
      clusterSecretFile,
    }
    const n2 = { name: 'n2', dataDir: join(root, 'data'), listenPeer: second, clusterSecretFile }
    const autoJoin =
      way === 'auto-join' ? { autoJoin: true, peers: { n1: first, n2: second } } : null
    await withNode(n1, put('a'))
    const restore = saved(root)
    let leader: EmbeddedNode
    let joining = {}
    await failEachCall(root, {
      async prepare() {
        restore()
        leader = await createNode({ ...COMMON, ...n1, ...autoJoin })
        running.push(leader)
        await leader.leaderKnown(PATIENT)
        joining = autoJoin ?? (await leader.members.add('n2', second, { learner: true }))
      },
      attempt: () => withNode({ ...n2, ...joining }, keysOf),
      async check() {
        expect(await withNode({ ...n2, ...joining }, keysOf)).toBe('a')
        expect(
          leader.members
            .list()
            .map(({ name }) => name)
            .sort(),
        ).toEqual(['n1', 'n2'])
      },
    })
  },
)

it.each(['restoreFrom', 'the command'])(
  'a restore by %s survives each failed call',
  OPTIONS,
  async (way) => {
    const root = folderWith()
    const [dataDir, backups] = [join(root, 'data'), join(root, 'backups')]
    mkdirSync(backups)
    await withNode({ dataDir: folderWith() }, async (node) => {
      await put('a')(node)
      await node.backup(join(backups, 'quorate-2030-01-01T000000.000Z.db'))
    })
    const command = async () => {
      const { code, stderr } = await runHere([
        'snapshot',
        'restore',
        backups,
        '--data-dir',
        dataDir,
      ])
      if (code !== 0) throw Object.assign(new Error(stderr), { exitCode: code })
    }
    const start = () => withNode({ dataDir, restoreFrom: backups }, keysOf)
    const check = async () => {
      const { nodeId: name } = JSON.parse(readFileSync(join(dataDir, 'node.json'), 'utf8'))
      expect(await withNode({ dataDir, name }, keysOf)).toBe('a')
    }
    const attempt = way === 'restoreFrom' ? start : command
    await failEachCall(root, { prepare: saved(root), attempt, check }, /^read backups.*db #0/)
  },
)
