/** Data directories written by released versions (test/released/write.mjs) open with all their content. */
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFailed, onTestFinished } from 'vitest'
import { LocalCluster, type LocalOptions } from '../../src/cli/local/cluster.js'
import { BASELINE, featuresUpTo, releaseOf } from '../../src/consensus/features.js'
import { createNode } from '../../src/index.js'
import { openTables, table } from '../../src/tables/index.js'
import {
  AUTO_JOIN,
  formatsOf,
  loseDisk,
  runIndexes,
  runTables,
  voters,
} from '../released/clusters.mjs'
import { appendJournal, embedJournal, readJournal } from '../released/journal.mjs'
import {
  isBefore,
  releasesWith,
  type StoredFile,
  sampleOf,
  unpackFiles,
} from '../released/samples.mjs'
import { embedShop, readShop, sell } from '../released/shop.mjs'
import { runHere } from '../unit/cli/run.js'
import { dumpLogs, quorate } from './support/cluster.js'

interface StoreSample {
  readonly files: readonly StoredFile[]
  readonly basePort: number
  readonly members: readonly string[]
  readonly reads: readonly { path: string; request: object; answer: object }[]
}

interface MachineSample {
  readonly files: readonly StoredFile[]
  readonly journal: string
}

interface HealedSample {
  readonly files: readonly StoredFile[]
  readonly basePort: number
  readonly ids: readonly string[]
}

interface ArchiveSample {
  readonly files: readonly StoredFile[]
  readonly spans: readonly { branch: string; to: { time: string } }[]
  readonly goodAt: string
}

interface PartiesSample {
  readonly files: readonly StoredFile[]
  readonly basePort: number
  readonly lease: string
  readonly printed: string
}

/** 0.1.0 had neither users nor changes of members. Embedded nodes wrote its samples. */
interface FirstSample {
  /** File content in base64, by path. */
  readonly files: Readonly<Record<string, string>>
  readonly expected: { readonly now: unknown; readonly past: unknown; readonly leased: unknown }
}

/** The first and the last release with this sample, or all of them with `QUORATE_TESTS=all`. */
function sampled(name: string): string[] {
  const all: string[] = releasesWith(name)
  if (process.env.QUORATE_TESTS === 'all') return all
  return all.filter((_, at) => at === 0 || at === all.length - 1)
}

const LATER = sampled('raft-store')
const WITH_TABLES = sampled('raft-tables')
const WITH_INDEXES = sampled('raft-indexes')
const WITH_PARTIES = sampled('pbft-parties')
const WITHOUT_ROOT = sampled('pbft-rootless')
const WITH_DEFINED = sampled('raft-defined')
const ROOT = join(import.meta.dirname, '../..')
const NOT_PERMITTED = 6

/** Returns the formats that a cluster of this release writes once it has the baseline. */
function withBaseline(release: string): string {
  return isBefore(release, releaseOf(BASELINE)) ? releaseOf(BASELINE) : formatsOf(release)
}

function lastSnapshotOf(files: readonly StoredFile[], node: string): number {
  const pattern = new RegExp(`^${node}/snap/snap-(\\w+)\\.snap$`)
  const indices = files.flatMap(({ name }) => pattern.exec(name)?.[1] ?? [])
  return Math.max(...indices.map((hex) => Number.parseInt(hex, 16)))
}

/** Returns a cluster with these files, in which nothing runs yet. */
async function unpack(files: readonly StoredFile[], options: LocalOptions): Promise<LocalCluster> {
  const root = mkdtempSync(join(tmpdir(), 'quorate-released-'))
  onTestFinished(() => rmSync(root, { recursive: true, force: true }))
  unpackFiles(files, root)
  const door = join(root, 'pki/door.key')
  const flags = (name: string) => [
    ...['--signing-key-file', join(root, `pki/${name}.key`)],
    ...(existsSync(door) ? ['--client-signing-key-file', door] : []),
  ]
  const keys = { clusterFile: join(root, 'pki/cluster.json'), flags }
  const cluster = await LocalCluster.create({ ...options, root, keys })
  onTestFinished(() => cluster.close())
  onTestFailed(() => dumpLogs(cluster))
  return cluster
}

async function post(
  url: string,
  request: object,
  token?: unknown,
): Promise<Record<string, unknown>> {
  const headers = typeof token === 'string' ? { authorization: token } : {}
  for (let tries = 0; ; tries++) {
    const answer = await fetch(url, { method: 'POST', headers, body: JSON.stringify(request) })
    if (answer.ok) return JSON.parse(await answer.text())
    if (tries === 200) throw new Error(`${url}: ${await answer.text()}`)
    await new Promise((done) => setTimeout(done, 50))
  }
}

describe.each(['raft', 'pbft'] as const)('over %s', (protocol) => {
  it('the store of 0.1.0 opens with its keys, history and lease', async () => {
    const { expected, files } = sampleOf<FirstSample>('0.1.0', protocol)
    const stored = Object.entries(files).map(([name, text]) => ({
      name,
      hex: Buffer.from(text, 'base64').toString('hex'),
    }))
    const cluster = await unpack(stored, { protocol, nodes: protocol === 'raft' ? 1 : 4 })
    const peers = Object.fromEntries(
      cluster.nodes.map((one) => [one.name, new URL(one.peerUrl).host]),
    )
    const pki = (name: string) => join(cluster.root, 'pki', name)
    for (const { name, dataDir, endpoint } of cluster.nodes) {
      const keys = { clusterFile: pki('cluster.json'), keyFile: pki(`${name}.key`) }
      const door = { clientKeyFile: pki('door.key') }
      const node = await createNode({
        ...{ name, peers, protocol, dataDir, listenPeer: peers[name] ?? '' },
        ...(name === 'n1' ? { listenClient: endpoint } : {}),
        ...(protocol === 'raft'
          ? { clusterToken: 'released' }
          : { pbft: name === 'n1' ? { ...keys, ...door } : keys }),
        timing: { electionTimeoutMs: 300, heartbeatMs: 50 },
      })
      onTestFinished(() => node.close())
    }
    const api = `${cluster.node('n1').clientUrl}/v3`
    const all = { key: 'AA==', range_end: 'AA==' }
    const now = await post(`${api}/kv/range`, all)
    const past = await post(`${api}/kv/range`, { ...all, revision: '40' })
    const lease = await post(`${api}/lease/timetolive`, { ID: '77', keys: true })
    expect({ now: now.kvs, past: past.kvs, leased: lease.keys }).toEqual(expected)
    expect(await post(`${api}/kv/put`, { key: 'enp6', value: 'YQ==' })).toHaveProperty('header')
  })

  it.each(LATER)(
    'the store of %s opens with its keys, users and changed members',
    async (release) => {
      const { files, basePort, members, reads } = sampleOf<StoreSample>(
        release,
        `${protocol}-store`,
      )
      const hasPages = files.some(({ name }) => name.endsWith('.pages'))
      expect(hasPages).toBe(protocol === 'raft' && release !== '0.2.0')
      const cluster = await unpack(files, { protocol, basePort })
      for (const name of members) if (!cluster.names.includes(name)) cluster.add(name)
      for (const name of cluster.names) if (!members.includes(name)) cluster.remove(name)
      for (const node of cluster.nodes) node.start()
      for (const node of cluster.nodes) await node.ready()
      const root = { name: 'root', password: 'secret' }
      const admin = cluster.newClient(protocol === 'raft' ? { user: root } : {})
      onTestFinished(() => admin.close())
      for (const { name, endpoint, clientUrl } of cluster.nodes) {
        // A node that cannot read its snapshot could still get the content from its log.
        expect((await admin.status(endpoint)).snapshotIndex).toBe(lastSnapshotOf(files, name))
        const api = `${clientUrl}/v3`
        const login = protocol === 'raft' ? await post(`${api}/auth/authenticate`, root) : {}
        for (const { path, request, answer } of reads)
          await expect
            .poll(() => post(`${api}/${path}`, request, login.token), {
              message: `${path} at ${name}`,
            })
            .toMatchObject(answer)
      }
      const asAnn = [
        ...['--endpoints', cluster.endpoints.join(), '--command-timeout', '60s'],
        ...(protocol === 'raft'
          ? ['--user', 'ann:secret']
          : ['--cluster-file', 'pki/cluster.json', '--signing-key', 'pki/ann.key']),
      ]
      const put = (key: string) => quorate(['put', key, 'new', ...asAnn], { cwd: cluster.root })
      expect(await put('ann/new')).toMatchObject({ code: 0 })
      expect(await put('config/0')).toMatchObject({ code: NOT_PERMITTED })
      expect(cluster.failures).toEqual([])

      // Raft enables the baseline, and nothing later. Under PBFT's authentication, only a user may enable it.
      for (const node of cluster.nodes) await node.stop('SIGTERM')
      const formats = protocol === 'raft' ? withBaseline(release) : formatsOf(release)
      for (const { dataDir } of cluster.nodes) {
        const { enabled } = JSON.parse(readFileSync(join(dataDir, 'node.json'), 'utf8'))
        expect(new Set(Object.keys(enabled))).toEqual(featuresUpTo(formats))
      }
    },
  )

  it.each(LATER)(
    'an embedded machine of %s gets its snapshot and the log after it',
    async (release) => {
      const { files, journal } = sampleOf<MachineSample>(release, `${protocol}-machine`)
      expect(files.some(({ name }) => name.endsWith('.snap'))).toBe(true)
      const cluster = await unpack(files, { protocol })
      const nodes = await Promise.all(
        cluster.names.map((name) => embedJournal(createNode, cluster, name)),
      )
      for (const node of nodes) onTestFinished(() => node.close())
      await appendJournal(nodes, 'new;')
      for (const node of nodes) expect(await readJournal(node)).toBe(`${journal}new;`)
    },
  )

  it.each(WITH_DEFINED)(
    'a defined machine of %s gets its snapshot and the log after it',
    async (release) => {
      const { files, state } = sampleOf<{ files: StoredFile[]; state: string }>(
        release,
        `${protocol}-defined`,
      )
      expect(files.some(({ name }) => name.endsWith('.snap'))).toBe(true)
      const { shop, nodes } = await embedShop(ROOT, await unpack(files, { protocol }))
      for (const node of nodes) onTestFinished(() => node.close())
      for (const node of nodes) expect(await readShop(shop, node)).toBe(state)
      expect(await sell(shop, nodes, 'tea', 1)).toBe(54)
      for (const node of nodes) expect(node.status()).toMatchObject({ machineVersion: 2 })
    },
  )

  it.each(WITH_TABLES)(
    'the tables of %s keep their rows, and jobs in each state',
    async (release) => {
      const { files } = sampleOf<{ files: StoredFile[] }>(release, `${protocol}-tables`)
      const cluster = await unpack(files, { protocol })
      for (const node of cluster.nodes) node.start()
      for (const node of cluster.nodes) await node.ready()
      await runTables(ROOT, 'resume', cluster.endpoints.join())
      expect(cluster.failures).toEqual([])
    },
  )
})

describe.each([
  ...WITH_PARTIES.map((release) => [release, 'pbft-parties', 'root']),
  ...WITHOUT_ROOT.map((release) => [release, 'pbft-rootless', 'backup']),
])(
  'four parties of %s (%s) keep their keys, lease and permissions',
  (release, sample, backupClient) => {
    it.each(['directories', 'backup'])('in their %s', async (source) => {
      const { files, basePort, lease, printed } = sampleOf<PartiesSample>(release, sample)
      const cluster = await unpack(files, { protocol: 'pbft', basePort })
      const file = ['--cluster-file', cluster.clusterFile]
      if (source === 'backup') {
        renameSync(join(cluster.root, 'pki/restored.json'), cluster.clusterFile)
        for (const { name, dataDir } of cluster.nodes) {
          rmSync(dataDir, { recursive: true })
          const flags = ['--protocol', 'pbft', '--name', name, '--data-dir', dataDir, ...file]
          const args = ['snapshot', 'restore', join(cluster.root, 'backup.db'), ...flags]
          expect(await runHere(args)).toMatchObject({ code: 0 })
        }
      }
      for (const node of cluster.nodes) node.start()
      for (const node of cluster.nodes) await node.ready()
      const flags = [...file, '--endpoints', cluster.endpoints.join(), '--command-timeout', '60s']
      const as = (name: string, ...words: string[]) =>
        quorate([...words, ...flags, '--signing-key', `pki/${name}.key`], { cwd: cluster.root })

      expect((await as('app', 'get', 'app/', '--prefix')).stdout).toBe(printed)
      expect((await as('app', 'get', 'app/count', '--rev', '2')).stderr).toContain('compacted')
      expect((await as('app', 'lease', 'timetolive', lease, '--keys')).stdout).toContain(
        'app/leased',
      )
      expect(await as('app', 'put', 'app/new', '')).toMatchObject({ code: 0 })
      expect(await as('app', 'put', 'other', '')).toMatchObject({ code: NOT_PERMITTED })
      expect(await as('stolen', 'get', 'app/count')).toMatchObject({ code: NOT_PERMITTED })
      expect(await as(backupClient, 'snapshot', 'save', 'new.db')).toMatchObject({ code: 0 })
      if (sample === 'pbft-rootless' && source === 'directories') {
        expect((await as('app', 'member', 'submit', 'last.json')).stderr).toContain(
          'already applied',
        )
        expect(await as('app', 'member', 'submit', 'pending.json')).toMatchObject({ code: 0 })
        for (const key of ['last', 'pending'])
          expect(await as('app', 'put', key, '')).toMatchObject({ code: 0 })
      }
      expect(cluster.failures).toEqual([])
    })
  },
)

describe.each(WITH_TABLES)('of %s', (release) => {
  it('a lone embedded node keeps its rows, and jobs in each state', async () => {
    const { files } = sampleOf<{ files: StoredFile[] }>(release, 'raft-lone')
    const cluster = await unpack(files, {})
    await runTables(ROOT, 'resume', cluster.node('n1').dataDir)
  })

  it('a program without a port finishes its upgrade by its directory', async () => {
    const { files } = sampleOf<{ files: StoredFile[] }>(release, 'raft-lone')
    const { dataDir } = (await unpack(files, {})).node('n1')
    const upgrade = (...args: string[]) => runHere(['upgrade', ...args, '--data-dir', dataDir])
    const status = async () => JSON.parse((await upgrade('status', '--json')).stdout)
    expect((await upgrade('finish')).stderr).toContain('no program has')
    // A command that only reads must not lock the directory's own release out.
    const enabled = () => JSON.parse(readFileSync(join(dataDir, 'node.json'), 'utf8')).enabled
    const before = enabled()
    const save = ['snapshot', 'save', `${dataDir}.db`]
    for (const words of [['status'], ['tables'], save])
      expect(await runHere([...words, '--data-dir', dataDir])).toMatchObject({ code: 0 })
    expect(enabled()).toEqual(before)
    await using node = await createNode({ dataDir })
    await node.client.put('key', 'value')
    await expect.poll(status).toMatchObject({ writes: withBaseline(release) })
    expect((await upgrade('finish')).code).toBe(0)
    const { writes, newest, finished } = await status()
    expect([writes, finished]).toEqual([newest, true])
  })

  it('a cluster that has healed by auto-join keeps its members, and heals again', async () => {
    const { files, basePort, ids } = sampleOf<HealedSample>(release, 'raft-healed')
    expect(ids).not.toContain('n3')
    const cluster = await unpack(files, { ...AUTO_JOIN, basePort })
    for (const node of cluster.nodes) node.start()
    expect(await voters(cluster)).toEqual(ids)
    expect(await loseDisk(cluster, 'n1', ROOT)).not.toContain('n1')
    expect(String((await cluster.client.get('count'))?.value)).toBe('30')
    expect(cluster.failures).toEqual([])
  })
})

describe.each(WITH_INDEXES)('the indexes, dates and cron of %s', (release) => {
  const unpacked = () =>
    unpack(sampleOf<{ files: StoredFile[] }>(release, 'raft-indexes').files, {})

  it('are in its directory', async () => {
    const { dataDir } = (await unpacked()).node('n1')
    await runIndexes(ROOT, 'resume', { dataDir })
  })

  it('are restored from its archive', async () => {
    const { root } = await unpacked()
    const options = { dataDir: join(root, 'new'), restoreFrom: join(root, 'archive') }
    await runIndexes(ROOT, 'resume', options)
  })

  it('are imported from its export', async () => {
    const { root } = await unpacked()
    const dataDir = join(root, 'new')
    await (await createNode({ dataDir })).close()
    const args = ['tables', 'import', join(root, 'all.jsonl'), '--data-dir', dataDir]
    expect(await runHere(args)).toMatchObject({ code: 0 })
    await runIndexes(ROOT, 'resume', { dataDir })
  })
})

describe.each(WITH_INDEXES)('an archive of %s', (release) => {
  async function unpacked(name: string) {
    const sample = sampleOf<ArchiveSample>(release, name)
    const { root } = await unpack(sample.files, {})
    const restoreFrom = join(root, 'archive')
    const { stdout } = await runHere(['snapshot', 'list', restoreFrom, '--json'])
    expect(JSON.parse(stdout)).toMatchObject(sample.spans)
    async function keysOf(moment: object, added?: string) {
      const dataDir = mkdtempSync(join(root, 'restored-'))
      await using db = openTables({ dataDir, restoreFrom, ...moment }, { rows: table() })
      await db.open()
      if (added !== undefined) await db.write(({ rows }) => rows.set(added, 1))
      return (await db.read(({ rows }) => rows.list())).map(([key]) => key)
    }
    return { ...sample, keysOf, root, archive: restoreFrom }
  }

  it('with an undone span restores the newest state, and moments before and in the span', async () => {
    const { keysOf, goodAt, spans } = await unpacked('raft-undone')
    expect(await keysOf({})).toEqual(['early', 'later'])
    expect(await keysOf({ restoreAt: goodAt })).toEqual(['early'])
    expect(await keysOf({ restoreAt: spans[0]!.to.time })).toEqual(['bad', 'early'])
  })

  it('with an undone span is continued, and not undone again by the same settings', async () => {
    const { keysOf, goodAt, root, archive } = await unpacked('raft-undone')
    await expect(keysOf({ archive, restoreAt: goodAt })).rejects.toThrow('Remove that setting')
    await keysOf({ archive, dataDir: join(root, 'second') }, 'more')
    await keysOf({ archive }, 'new')
    expect(await keysOf({})).toEqual(['early', 'later', 'more', 'new'])
  })

  it.each([
    [0, 'first', ['early', 'stray']],
    [1, 'second', ['early', 'later', 'latest']],
  ])('with a fork goes on with branch %i once the other is forgotten', async (at, name, keys) => {
    const { keysOf, spans, root, archive } = await unpacked('raft-forked')
    expect(await keysOf({ restoreBranch: spans[at]!.branch })).toEqual(keys)
    await runHere(['snapshot', 'forget', archive, '--branch', spans[1 - at]!.branch])
    await keysOf({ archive, dataDir: join(root, name) }, 'then')
    expect(await keysOf({})).toEqual([...keys, 'then'])
  })

  it('with a fork restores only a branch that is named', async () => {
    const { keysOf, spans } = await unpacked('raft-forked')
    await expect(keysOf({})).rejects.toThrow('name a branch')
    expect(await keysOf({ restoreBranch: spans[1]!.branch })).toEqual(['early', 'later', 'latest'])
  })
})
