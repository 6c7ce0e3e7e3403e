/** When a command or a node reports success, a power loss can no longer change the files that it has written. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { SILENT } from '../../src/base/log.js'
import { makeFolder, planCluster, writeCluster } from '../../src/cli/dev/folder.js'
import { withKeys } from '../../src/cli/dev/keys.js'
import { createNode, type NodeOptions } from '../../src/index.js'
import { LOCKS } from '../../src/node/directory/files.js'
import { takeRootPassword } from '../../src/node/directory/root-password.js'
import { folderWith } from '../support/disk-steps.js'
import { lacks } from '../support/facilities.js'
import { type FileCall, interceptFiles } from '../support/file-calls.js'
import { freePorts } from '../support/ports.js'
import { runHere } from '../unit/cli/run.js'

const PATIENT = { timeoutMs: 30_000 }
const COMMON = { log: SILENT, limits: { segmentBytes: 65_536 } }
/** A running node writes these continuously, and recovery tolerates their unsynced parts. */
const IN_PROGRESS = /\/(wal\/|snap\/|committed)/

interface Change {
  /** The file or directory whose sync makes this change durable. */
  needs: string
  path: string
}

/** Tracks unsynced changes by the rules of POSIX: a sync covers a file's content, or a directory's names. */
class Unsynced {
  readonly changes = new Set<Change>()
  count = 0
  readonly #root: string

  constructor(root: string) {
    this.#root = root
  }

  intercept = ({ name, path, to, flags }: FileCall): (() => void) => {
    const existed = existsSync(join(this.#root, path))
    const covered = [...this.changes].filter(({ needs }) => needs === path)
    return () => {
      const writes = /^(write|append|ftruncate)/.test(name)
      const creates = writes || name === 'mkdir' || (name === 'open' && /[wa]/.test(String(flags)))
      if (name.endsWith('sync')) for (const change of covered) this.changes.delete(change)
      if (writes) this.#add(path, path)
      if (creates && !existed) this.#add(dirname(path), path)
      if (/^(unlink|rm)/.test(name) && existed) this.#remove(path)
      if (name === 'rename') this.#rename(path, to)
    }
  }

  #add(needs: string, path: string): void {
    if (LOCKS.includes(basename(path))) return
    this.changes.add({ needs, path })
    this.count++
  }

  #remove(path: string): void {
    for (const change of this.changes) if (isIn(change.needs, path)) this.changes.delete(change)
    this.#add(dirname(path), path)
  }

  /** A rename is atomic, so the sync of the new name also covers the old one. */
  #rename(from: string, to: string): void {
    const moved = (path: string) => to + path.slice(from.length)
    for (const change of this.changes)
      if (isIn(change.needs, from))
        Object.assign(change, { needs: moved(change.needs), path: moved(change.path) })
      else if (change.path === from) this.changes.delete(change)
    this.#add(dirname(to), to)
  }
}

const isIn = (path: string, folder: string) => `${path}/`.startsWith(`${folder}/`)

async function expectSynced<T>(
  root: string,
  work: () => T | Promise<T>,
  except = /^$/,
): Promise<T> {
  const disk = new Unsynced(root)
  const result = await interceptFiles(root, disk.intercept, work)
  const left = [...disk.changes].filter(({ path }) => !path.endsWith('.tmp') && !except.test(path))
  expect.soft(left.map(({ needs, path }) => `${path} needs a sync of ${needs}`)).toEqual([])
  expect(disk.count, 'the number of changes').toBeGreaterThan(0)
  return result
}

/** In the line, `@` stands for the folder. */
function command(root: string, line: string): Promise<string> {
  return expectSynced(root, async () => {
    const ran = await runHere(line.split(' ').map((word) => word.replace('@', `${root}/`)))
    expect(ran, line).toMatchObject({ code: 0 })
    return ran.stdout
  })
}

/** The node stops before the check, because it also writes in the background, without reporting anything. */
function startAndStop(root: string, options: Partial<NodeOptions>, before = () => {}) {
  const run = async () => {
    before()
    const node = await createNode({ ...COMMON, dataDir: join(root, 'data'), ...options })
    await node.leaderKnown(PATIENT).finally(() => node.close())
  }
  return expectSynced(root, run, IN_PROGRESS)
}

describe.skipIf(lacks('directory syncs'))('nothing is left unsynced by', () => {
  it('a first start, with new parent directories', async () => {
    const root = folderWith()
    await startAndStop(root, { dataDir: join(root, 'a/b/data') })
  })

  it('a first start in a directory that the operator has just created', async () => {
    const root = folderWith()
    await startAndStop(root, {}, () => mkdirSync(join(root, 'data')))
  })

  it('a join', async () => {
    const [first = '', second = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
    const leader = { name: 'n1', listenPeer: first, peers: { n1: first }, dataDir: folderWith() }
    await using n1 = await createNode({ ...COMMON, ...leader })
    await startAndStop(folderWith(), await n1.members.add('n2', second, { learner: true }))
  })

  it('snapshot save, restore and detach, restoreFrom, and incident save', async () => {
    const [root, home] = [folderWith('backups/.keep'), folderWith()]
    const dataDir = join(home, 'data')
    const archive = join(folderWith(), 'archive')
    const node = await createNode({ ...COMMON, dataDir, archive, listenClient: '127.0.0.1:0' })
    onTestFinished(() => node.close())
    await node.client.put('key', 'value', PATIENT)
    const endpoints = `--endpoints ${node.clientEndpoint} --command-timeout 30s`
    await command(root, `snapshot save @backup.db ${endpoints}`)
    await command(root, `snapshot save @backups ${endpoints}`)
    await command(root, `incident save --dir @incidents/today ${endpoints}`)
    await node.close()
    await command(home, 'snapshot detach @data')
    await command(root, 'snapshot restore @backup.db --data-dir @new/restored')
    await command(root, `snapshot salvage ${dataDir} @salvaged.db`)
    await startAndStop(root, { restoreFrom: join(root, 'backups') })
  })

  it('the login with a one-time password', async () => {
    const root = folderWith('root-password')
    expect(await expectSynced(root, () => takeRootPassword(root, 'root-password', SILENT))).toBe(
      true,
    )
  })

  it('pki, keygen and cluster-file', async () => {
    const root = folderWith()
    await command(root, 'pki --nodes n1,n2,n3,n4 --protocol pbft --dir @pki')
    await command(root, 'pki add --clients alice --dir @pki')
    await command(root, 'pki renew n1 --dir @pki')
    await command(root, 'pki revoke n1 --dir @pki')
    await command(root, 'pki renew n1 --new-key --dir @pki')
    writeFileSync(join(root, 'bob.pub'), await command(root, 'keygen @bob.key'))
    await command(root, 'cluster-file add @pki/cluster.json --clients @bob.pub')
  })

  it.each(['raft', 'pbft'])('the files of dev with %s', async (protocol) => {
    const root = folderWith()
    const dataDir = join(root, 'a/dev')
    await expectSynced(root, () => {
      makeFolder(dataDir)
      const cluster = planCluster({ protocol, dataDir, restart: true }, null, null)
      writeCluster(dataDir, withKeys(dataDir, cluster))
    })
  })
})
