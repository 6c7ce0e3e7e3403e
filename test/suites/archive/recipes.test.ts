/** The recipes of docs/archive.md and docs/two-machines.md, and the way back to the last release, against MinIO. */

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { VERSION } from '../../../src/base/version.js'
import { openTables, table } from '../../../src/tables/index.js'
import { MAIN } from '../../process/support/cluster.js'
import { embedded, read, write } from '../../process/support/embedded-nodes.js'
import { formatsOf } from '../../released/clusters.mjs'
import { isBefore, LAST_RELEASE } from '../../released/samples.mjs'
import { freePorts } from '../../support/ports.js'
import { buildLastRelease } from '../upgrade/last-release.mjs'
import { startMinio } from './minio.mjs'

const POLL = { timeout: 120_000, interval: 500 }
const THIS_BUILD = { openTables, table }
const QUIET = { info() {}, warn() {}, error() {} }

let scratch = ''
let places = 0
beforeAll(async () => {
  const minio = await startMinio()
  scratch = minio.root
  return minio.close
})
const newArchive = () => `s3://bucket/app-${++places}`
const newDisk = () => join(scratch, `disk-${++places}`)

/** Rejects unless it exits with 0. */
async function node(...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, args)).stdout
}
const quorate = (...args: string[]) => node(MAIN, ...args)

function program(options: object, build = THIS_BUILD) {
  const warnings: string[] = []
  const log = { ...QUIET, warn: (_: object, text: string) => void warnings.push(text) }
  const all = { dataDir: newDisk(), log, ...options }
  const db = build.openTables(all, { rows: build.table<number>() })
  onTestFinished(() => db.close())
  return {
    dataDir: all.dataDir,
    warnings,
    open: () => db.open(),
    close: () => db.close(),
    add: (key: string) => db.open().then(() => db.write(({ rows }) => rows.set(key, 1))),
    async keys() {
      await db.open()
      return (await db.read(({ rows }) => rows.list())).map(([key]) => key).join('')
    },
  }
}

/** Runs the program once, and returns the keys that it has in the end. */
async function visit(options: object, key?: string, build = THIS_BUILD): Promise<string> {
  const one = program(options, build)
  try {
    if (key !== undefined) await one.add(key)
    return await one.keys()
  } finally {
    await one.close()
  }
}

async function spansOf(archive: string): Promise<{ branch: string; to: { revision: number } }[]> {
  return JSON.parse(await quorate('snapshot', 'list', archive, '--json'))
}

async function expectNewest(archive: string, keys: string): Promise<void> {
  await expect.poll(() => visit({ restoreFrom: archive }), POLL).toBe(keys)
  await quorate('snapshot', 'list', archive, '--verify')
}

function ownArchive() {
  const archive = newArchive()
  return { archive, restoreFrom: archive }
}

describe('on disks that do not last', () => {
  it('each instance continues the last, and an undo is not repeated', async () => {
    const own = ownArchive()
    await visit(own, 'a')
    const undo = { ...own, restoreAt: new Date().toISOString() }
    expect(await visit(own, 'b')).toBe('ab')
    expect(await visit(undo, 'c')).toBe('ac')
    await expect(visit(undo)).rejects.toThrow(/restoreAt: .* Remove that setting/)
    expect(await visit(own, 'd')).toBe('acd')
    await expectNewest(own.archive, 'acd')
  })

  it('a start with data advises to remove the moment, and to keep restoreFrom', async () => {
    const own = ownArchive()
    await visit(own, 'a')
    const undo = { ...own, dataDir: newDisk(), restoreAt: new Date().toISOString() }
    await visit(undo, 'b')
    const again = program(undo)
    await again.open()
    expect(again.warnings.join()).toContain('keep restoreFrom')
  })

  it('a start undoes nothing in an archive that restoreFrom spells differently', async () => {
    const [archive, link] = [newDisk(), newDisk()]
    await visit({ archive }, 'a')
    symlinkSync(archive, link)
    const restoreAt = new Date().toISOString()
    await visit({ archive, restoreFrom: link }, 'b')
    await visit({ archive, restoreFrom: link, restoreAt }, 'c')
    await expect(visit({ restoreFrom: archive })).rejects.toThrow('several stores')
  })

  it('an idle instance reports the fork of an overlap, and runs on while it is ended', async () => {
    const own = ownArchive()
    const old = program(own)
    await old.add('a')
    await expectNewest(own.archive, 'a')
    const next = program(own)
    await next.add('b')
    await expectNewest(own.archive, 'ab')
    await old.add('x')
    await old.close()
    await expect(visit(own)).rejects.toThrow('quorate snapshot forget')
    await expect(quorate('snapshot', 'list', own.archive, '--verify')).rejects.toMatchObject({
      code: 7,
    })
    const named = () => /this store writes (\w+)/.exec(next.warnings.join())?.[1]
    await expect.poll(named, POLL).toBeDefined()
    const { branch } = (await spansOf(own.archive)).find((one) => one.branch !== named())!
    expect(await visit({ restoreFrom: own.archive, restoreBranch: branch })).toBe('ax')
    await quorate('snapshot', 'forget', own.archive, '--branch', branch)
    await next.add('c')
    await expectNewest(own.archive, 'abc')
  })

  it('a cluster over PBFT continues its whole backups', async () => {
    const restoreFrom = newArchive()
    const options = { archive: { to: restoreFrom, backupInterval: '1s' }, restoreFrom, log: QUIET }
    const newest = async () => {
      await using one = await (await embedded(1)).start('n1', { restoreFrom })
      return await read(one)
    }
    for (const all of ['a', 'a,b']) {
      const { start, peers } = await embedded(4, 'pbft')
      const nodes = await Promise.all(Object.keys(peers).map((name) => start(name, options)))
      await write(nodes[0]!, all.slice(-1))
      await expect.poll(newest, POLL).toBe(all)
      await Promise.all(nodes.map((one) => one.close()))
    }
  })
})

it('fills staging from production', async () => {
  const [own, staging] = [ownArchive(), ownArchive()]
  const production = program(own)
  await production.add('a')
  await expectNewest(own.archive, 'a')
  expect(await visit({ restoreFrom: own.archive }, 'x')).toBe('ax')
  expect(await visit({ ...staging, restoreFrom: own.archive }, 'y')).toBe('ay')
  expect(await visit(staging, 'z')).toBe('ayz')
  await production.add('b')
  await expectNewest(own.archive, 'ab')
  await expectNewest(staging.archive, 'ayz')
})

it('rehearses a restore beside production', async () => {
  const own = ownArchive()
  const production = program(own)
  await production.add('a')
  await expectNewest(own.archive, 'a')
  const [before, rehearsal] = [await spansOf(own.archive), newDisk()]
  await quorate('snapshot', 'restore', own.archive, '--name', 'n1', '--data-dir', rehearsal)
  expect(await quorate('tables', 'export', '--data-dir', rehearsal)).toContain('"a"')
  expect(await spansOf(own.archive)).toEqual(before)
  await production.add('b')
  await expectNewest(own.archive, 'ab')
})

describe('two machines', () => {
  async function machines(count: number) {
    const { root, peers, address } = await embedded(count)
    const clusterSecretFile = join(root, 'cluster.secret')
    writeFileSync(clusterSecretFile, 'ab'.repeat(32), { mode: 0o600 })
    const archive = newArchive()
    const of = (name: string) => ({
      name,
      peers,
      archive,
      clusterSecretFile,
      listenPeer: address(name),
      dataDir: join(root, name),
    })
    const secret = `--cluster-secret-file=${clusterSecretFile}`
    return {
      ...{ archive, of, secret },
      alone: (name: string) => ({ ...of(name), peers: { [name]: address(name) } }),
      init: () => expect.poll(() => quorate('init', address('n1'), secret), POLL).toBeDefined(),
      wipe: (name: string) => rmSync(of(name).dataDir, { recursive: true }),
    }
  }

  it('with a third voter, which archives while it leads', async () => {
    const { archive, of, secret, init } = await machines(3)
    const { peers, dataDir, listenPeer } = of('n3')
    const listed = Object.entries(peers).map(([name, address]) => `${name}=http://${address}`)
    const endpoint = `127.0.0.1:${(await freePorts(1))[0]}`
    const flags = [
      ...['--name=n3', `--data-dir=${dataDir}`, '--auto-join', secret, `--archive=${archive}`],
      ...[`--initial-cluster=${listed}`, `--listen-peer-urls=http://${listenPeer}`],
      // With the page's priorities, it leads only for moments.
      ...[`--listen-client-urls=http://${endpoint}`, '--leader-priority=2'],
    ]
    const third = spawn(process.execPath, [MAIN, 'serve', ...flags], { stdio: 'ignore' })
    onTestFinished(async () => void (third.kill('SIGKILL') && (await once(third, 'exit'))))
    const [n1, n2] = ['n1', 'n2'].map((name) =>
      program({ ...of(name), autoJoin: true, leaderPriority: 1 }),
    )
    await Promise.all([n1!.add('a'), n2!.open(), init()])
    await n1!.close()
    await expect
      .poll(() => quorate('status', '--json', `--endpoints=${endpoint}`), POLL)
      .toMatch(/"isSending": ?true/)
    await n2!.add('b')
    await expectNewest(archive, 'ab')
  })

  it('with one node, whose spare was tried once', async () => {
    const own = ownArchive()
    const [first, spare] = [newDisk(), newDisk()].map((dataDir) => ({ ...own, dataDir }))
    await visit(first!, 'a')
    await visit(spare!)
    await visit(first!, 'b')
    const stale = program(spare!)
    await expect(stale.open()).rejects.toThrow('is behind its archive')
    await stale.close()
    rmSync(stale.dataDir, { recursive: true })
    expect(await visit(spare!, 'c')).toBe('abc')
    await expectNewest(own.archive, 'abc')
  })

  it('with a learner that has missed a write', async () => {
    const { archive, of, alone, wipe } = await machines(2)
    async function learner(name: string, voter: string, more = {}) {
      const flags = [`--peer-urls=http://${of(name).listenPeer}`, `--data-dir=${of(voter).dataDir}`]
      const printed = await quorate('member', 'add', name, '--learner', ...flags)
      return program({
        ...of(name),
        ...more,
        joinToken: /QUORATE_JOIN_TOKEN="?([^"\s]+)/.exec(printed)?.[1],
      })
    }
    const n1 = program(alone('n1'))
    await n1.add('a')
    const n2 = await learner('n2', 'n1')
    await expect.poll(n2.keys, POLL).toBe('a')
    await n2.close()
    await n1.add('x')
    await n1.close()
    const next = { archive: newArchive() }
    await program({ ...of('n2'), ...next, forceNewCluster: true }).add('b')
    wipe('n1')
    await expect.poll((await learner('n1', 'n2', next)).keys, POLL).toBe('ab')
    await expectNewest(next.archive, 'ab')
    await expectNewest(archive, 'ax')
  })

  it('with two voters, of which the same survives twice', async () => {
    const { archive, of, alone, init, wipe } = await machines(2)
    const usual = (name: string, more = {}) => program({ ...of(name), autoJoin: true, ...more })
    let [n1, n2] = [usual('n1'), usual('n2')]
    const loseFirst = async () => {
      await n1.close()
      await n2.close()
      wipe('n1')
    }
    await Promise.all([n1.add('a'), n2.open(), init()])
    await expectNewest(archive, 'a')
    await loseFirst()
    n2 = usual('n2', { forceNewCluster: true })
    await n2.add('b')
    n1 = usual('n1')
    await n1.add('c')
    await expectNewest(archive, 'abc')

    await loseFirst()
    const [restoreFrom, next] = [`${newDisk()}.db`, { archive: newArchive() }]
    await quorate('snapshot', 'salvage', n2.dataDir, restoreFrom)
    wipe('n2')
    expect(await visit({ ...alone('n2'), ...next, restoreFrom })).toBe('abc')
    await usual('n2', next).open()
    await usual('n1', next).add('d')
    await expectNewest(next.archive, 'abcd')
    await expectNewest(archive, 'abc')
  })

  it('restored from their archive, if the one that has joined is the first to write', async () => {
    const { archive, of, init } = await machines(2)
    await visit({ archive }, 'a')
    const [n1, n2] = ['n1', 'n2'].map((name, at) =>
      program({
        ...of(name),
        autoJoin: true,
        leaderPriority: at,
        ...(at === 0 && { restoreFrom: archive }),
      }),
    )
    await Promise.all([n1!.open(), n2!.open(), init()])
    await expect
      .poll(() => quorate('status', '--json', `--data-dir=${n2!.dataDir}`), POLL)
      .toMatch(/"isSending": ?true/)
    await n2!.add('b')
    await expectNewest(archive, 'ab')
  })
})

it('two releases take turns on an archive with an undo', { timeout: 900_000 }, async () => {
  const folder = buildLastRelease(scratch)
  const released = createRequire(join(folder, 'package.json'))('quorate/tables')
  const own = ownArchive()
  await visit(own, 'a')
  const restoreAt = new Date().toISOString()
  expect(await visit(own, 'x', released)).toBe('ax')
  const undone = { ...own, dataDir: newDisk() }
  await visit({ ...undone, restoreAt }, 'b')
  // A restore begins a new cluster, with the features of its release. The way back is through the archive.
  if (isBefore(LAST_RELEASE, formatsOf(VERSION)))
    await expect(visit(undone, 'c', released)).rejects.toThrow('or later')
  expect(await visit(own, 'c', released)).toBe('abc')
  const unused = { ...own, dataDir: newDisk() }
  await visit(unused, undefined, released)
  await visit(unused)
  await visit(unused, 'd', released)
  // Each of these deploys raises the revision.
  expect(await visit(own, 'e')).toBe('abcde')
  expect(await visit(own, 'f')).toBe('abcdef')
  const listed = await node(
    join(folder, 'bin/quorate.js'),
    'snapshot',
    'list',
    own.archive,
    '--verify',
    '--json',
  )
  // 0.9.0 begins a new span at each raise, so compare what the spans contain.
  const contentOf = (spans: Record<string, unknown>[]) => ({
    ends: [spans[0]?.from, spans[0]?.to, spans[1]?.from, spans.at(-1)?.to],
    totals: ['backups', 'pieces', 'bytes'].map((name) =>
      spans.reduce((sum, span) => sum + Number(span[name]), 0),
    ),
  })
  expect(contentOf(JSON.parse(listed))).toEqual(contentOf(await spansOf(own.archive)))
  expect(await visit(own, 'g', released)).toBe('abcdefg')
  expect(await visit(own)).toBe('abcdefg')
})
