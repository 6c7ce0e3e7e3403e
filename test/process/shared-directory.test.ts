/** `openTables({ dataDir })` and `{ endpoints }`, in programs that load the built package. */
import { once } from 'node:events'
import * as fs from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { LocalProcess } from '../../src/cli/local/process.js'
import { connectToDirectory } from '../../src/client/directory.js'
import { readHolder } from '../../src/client/holder.js'
import { Client, EtcdClient } from '../../src/client/index.js'
import { createNode } from '../../src/index.js'
import { DirectoryLock } from '../../src/node/directory/lock.js'
import {
  type DirectoryOptions,
  indexed,
  openTables,
  queue,
  table,
  type Worker,
} from '../../src/tables/index.js'
import { freePorts } from '../support/ports.js'
import { tablesContract } from '../support/tables-contract.js'
import { testCluster } from './support/cluster.js'

const CHECKOUT = resolve(import.meta.dirname, '../..')
const root = fs.mkdtempSync(join(tmpdir(), 'quorate-shared-'))
fs.chmodSync(root, 0o755)
afterAll(() => fs.rmSync(root, { recursive: true, force: true }))
const realTimeout = setTimeout
const newPath = () => join(fs.mkdtempSync(join(root, 'project-')), '.data')
const layout = { visits: table<number>(), mail: queue<string>() }

const OPEN = `
import { openTables, queue, table } from 'quorate/tables'
const db = openTables(JSON.parse(process.argv[1]), { visits: table(), mail: queue() })
const visit = (options) => db.write(async ({ visits }) => {
  const next = ((await visits.get('home')) ?? 0) + 1
  visits.set('home', next, { ttlMs: 3_600_000 })
  return next
}, options).then((count) => console.log('visit', count), (error) => console.log(error.kind, error.message))
`
/** Its first write may wait for other members to start. */
const SERVE = `await visit({ timeoutMs: 60_000 }); process.on('message', () => {})`

function start(place: object, code: string, flags: string[] = []): LocalProcess {
  const args = [...flags, '--input-type=module', '-e', OPEN + code, JSON.stringify(place)]
  const program = new LocalProcess([process.execPath, ...args], { cwd: CHECKOUT })
  onTestFinished(async () => void (await program.stop('SIGKILL')))
  return program
}

/** Returns the output of a program that ends by itself. */
async function run(...values: Parameters<typeof start>): Promise<string> {
  const program = start(...values)
  expect([await program.exited(), program.log]).toEqual([0, expect.any(String)])
  return program.log
}

async function server(place: object, flags: string[] = []): Promise<LocalProcess> {
  const program = start(place, SERVE, flags)
  await program.logs('visit')
  return program
}

function open(place: DirectoryOptions) {
  const errors: Error[] = []
  const db = openTables(place, layout, { onError: (error) => errors.push(error) })
  onTestFinished(() => db.close())
  const visit = (timeoutMs = 60_000) =>
    db.write(
      async ({ visits }) => {
        const next = ((await visits.get('home')) ?? 0) + 1
        visits.set('home', next)
        return next
      },
      { timeoutMs },
    )
  return { db, visit, errors }
}

async function membersAt(count: number) {
  const ports = await freePorts(count)
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at + 1}`, `127.0.0.1:${port}`]))
  return Object.entries(peers).map(([name, listenPeer]) => {
    return { name, listenPeer, peers, dataDir: newPath() }
  })
}

describe('tables that share a directory', () => {
  const dataDir = newPath()
  tablesContract((layout, options) => openTables({ dataDir }, layout, options))
})

/** A write that is under way may add a file while the directory is emptied. */
function removeUnderNode(dataDir: string): void {
  try {
    fs.rmSync(dataDir, { recursive: true })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOTEMPTY') throw error
    removeUnderNode(dataDir)
  }
}

describe('opening', () => {
  it('touches nothing, and loads no node, before the first use', async () => {
    const dataDir = newPath()
    const loaded = `
      const { createRequire } = await import('node:module')
      const require = createRequire(process.cwd() + '/')
      require('quorate/tables').openTables({ dataDir: '${dataDir}' }, {})
      await new Promise((done) => setTimeout(done, 200))
      console.log(Object.keys(require.cache).join())`
    expect(await run({ dataDir }, loaded)).not.toMatch(/(serve-embed|index)-[\w-]{8}\.cjs/)
    expect(await run({ endpoints: ['no endpoint'] }, 'await db.close()')).toBe('')
    expect(fs.existsSync(dataDir)).toBe(false)
  })

  it.each([
    [{}, 'expected { dataDir }, { endpoints }'],
    ['.data', 'expected { dataDir }, { endpoints }'],
    [Promise.resolve(), 'await createNode'],
    [{ dataDir: undefined }, 'dataDir: expected a path'],
    [{ dataDir: ':memory:' }, 'use testTables'],
    [{ dataDir: 'file:./dev.db' }, 'is a URL'],
    [{ dataDir: '~/data' }, 'os.homedir()'],
    [{ dataDir: 'a', endpoints: ['b:1'] }, 'got both'],
    [{ dataDir: 'a', prefix: '/b/' }, 'prefix belongs in the third argument'],
    [{ endpoints: ['b:1'], onError() {} }, 'onError belongs in the third argument'],
    [{ dataDir: 'a', machine: {} }, 'tables need the key-value store'],
  ])('refuses %o', (place, message) => {
    expect(() => openTables(place as never, layout)).toThrow(message)
  })

  it('runs one node for many processes that begin at once', async () => {
    const place = { dataDir: newPath() }
    const logs = await Promise.all([1, 2, 3, 4].map(() => run(place, 'await visit()')))
    expect(logs.sort()).toEqual([1, 2, 3, 4].map((count) => `visit ${count}\n`))
  })

  it('is shared with worker threads, which hold the directory until they end', async () => {
    const place = { dataDir: newPath() }
    const thread = `import('quorate/tables').then(async ({ openTables, table }) => {
      await openTables(${JSON.stringify(place)}, { visits: table() }).write(({ visits }) => visits.set('home', 6))
      ;(await import('node:worker_threads')).parentPort.on('message', () => {}).postMessage('')
    })`
    const code = `
      const worker = new (await import('node:worker_threads')).Worker(${JSON.stringify(thread)}, { eval: true })
      await new Promise((done) => worker.once('message', done))
      await visit(); await worker.terminate(); await visit()`
    expect(await run(place, code)).toBe('visit 7\nvisit 8\n')
  })

  it('says that a store does not run under fake timers', async () => {
    const { visit } = open({ dataDir: newPath() })
    vi.useFakeTimers()
    await expect(visit().finally(vi.useRealTimers)).rejects.toThrow('use testTables')
    expect(await visit()).toBe(1)
    vi.useFakeTimers()
    await new Promise((done) => realTimeout(done, 300))
    await expect(visit().finally(vi.useRealTimers)).rejects.toThrow('use testTables')
    expect(await visit()).toBe(2)
  })

  it("leaves another program's file `lock` alone", async () => {
    const dataDir = newPath()
    fs.mkdirSync(dataDir)
    fs.writeFileSync(join(dataDir, 'lock'), 'mine')
    await expect(open({ dataDir }).visit()).rejects.toThrow('use a folder of its own')
    expect(fs.readFileSync(join(dataDir, 'lock'), 'utf8')).toBe('mine')
  })
})

describe('a script', () => {
  it('ends by itself as the holder, as a client, and on endpoints', async () => {
    const place = { dataDir: newPath() }
    expect(await run(place, 'await visit()')).toBe('visit 1\n')
    expect(readHolder(place.dataDir)).toBeNull()
    await server(place)
    expect(await run(place, 'await visit()')).toBe('visit 3\n')
    const { endpoints } = await testCluster({ nodes: 1 })
    expect(await run({ endpoints }, 'await visit()')).toBe('visit 1\n')
  })

  it('ends by itself after a call has failed', async () => {
    const [member] = await membersAt(3)
    const failing = 'await visit({ timeoutMs: 7_000 })'
    const [unformed, down, invalid] = await Promise.all([
      run(member!, failing),
      run({ endpoints: [member!.peers.n2] }, failing),
      run({ dataDir: newPath(), dashboard: 'on' }, failing),
    ])
    expect(unformed).toMatch(/^Unavailable /m)
    expect(down).toMatch(/^Unavailable .*connection refused/m)
    expect(invalid).toMatch(/^Refused dashboard: expected/m)
  })

  it('goes on while it has a worker or a live query', async () => {
    const place = { dataDir: newPath() }
    const worker = start(place, `const w = db.work('mail', (to) => { console.log(to); w.close() })`)
    const query = `for await (const n of db.watch(({ visits }) => visits.get('home'))) if (n) break; else console.log('waits')`
    const watcher = start(place, query)
    await watcher.logs('waits')
    await run(place, `await visit(); await db.write(({ mail }) => mail.add('ada'))`)
    expect([await worker.exited(), worker.log, await watcher.exited()]).toEqual([0, 'ada\n', 0])
  })

  it('ends as the holder while others write, and they go on', async () => {
    const place = { dataDir: newPath() }
    const script = start(
      place,
      `await visit(); await new Promise((go) => process.once('message', go))`,
    )
    await script.logs('visit 1')
    const { visit, errors } = open(place)
    let count = 1
    await visit().then(() => count++)
    script.child.send('end')
    const write = async () => {
      while (script.alive) await visit().then(() => count++)
    }
    await Promise.all([write(), write(), write(), script.exited()])
    expect([await visit(), errors]).toEqual([count + 1, []])
  })

  it('opens the tables again if it uses them just before its end', async () => {
    const code = `await visit(); process.once('beforeExit', () => visit())`
    expect(await run({ dataDir: newPath() }, code)).toBe('visit 1\nvisit 2\n')
  })
})

describe('a take-over', () => {
  it('loses and doubles nothing when the holder is killed, stopped or frozen', {
    tags: 'long',
  }, async () => {
    const suite = [
      join(CHECKOUT, 'test/suites/tables/take-overs.mjs'),
      '--rounds=3',
      '--freeze-ms=500',
      '--timeout-ms=100000',
    ]
    const program = new LocalProcess([process.execPath, ...suite])
    expect([await program.exited(), program.log]).toEqual([0, expect.stringContaining('none lost')])
  })

  it('begins from a checkpoint after a stop', async () => {
    const dataDir = newPath()
    const { db, visit } = open({ dataDir })
    for (let count = 0; count < 20; count++) await visit()
    expect(fs.readdirSync(join(dataDir, 'snap'))).toEqual([])
    await db.close()
    expect(fs.readdirSync(join(dataDir, 'snap'))).not.toEqual([])
    expect(await open({ dataDir }).visit()).toBe(21)
  })

  it('waits for a frozen holder, and names it', async () => {
    const place = { dataDir: newPath() }
    const holder = await server(place)
    holder.pause()
    const { visit } = open(place)
    const message = `process ${holder.child.pid} holds ${place.dataDir} and does not answer`
    await expect(visit(3_000)).rejects.toMatchObject({
      kind: 'Unavailable',
      message: expect.stringContaining(message),
    })
    holder.resume()
    expect(await visit()).toBe(2)
    holder.pause()
    await expect(visit(3_000)).rejects.toThrow(message)
  })

  it('completes a read whose holder is killed', async () => {
    const place = { dataDir: newPath() }
    const holder = await server(place)
    const { db } = open(place)
    await db.open()
    const found = await db.read(
      async ({ visits }) => {
        const first = await visits.get('home')
        if (holder.alive) void holder.stop('SIGKILL')
        return [first, await visits.list(), await visits.count()]
      },
      { timeoutMs: 60_000 },
    )
    expect(found).toEqual([1, [['home', 1]], 1])
  })

  it('keeps a machine one member of its cluster, and its script ends by itself', async () => {
    const members = await membersAt(3)
    const [first, second] = await Promise.all(members.map((one) => server(one)))
    const { db, visit, errors } = open(members[0]!)
    await db.open()
    await Promise.all([first?.stop('SIGKILL'), second?.stop('SIGKILL')])
    expect(await visit()).toBe(4)
    expect(await run(members[1]!, 'await visit()')).toContain('visit 5\n')
    expect(errors).toEqual([])
  })

  it('restores a backup at the first start, and goes on without the option', async () => {
    const [from, to] = [newPath(), newPath()]
    await using node = await createNode({ dataDir: from })
    expect(await open({ dataDir: from }).visit()).toBe(1)
    await node.backup(`${from}.backup`)
    expect(await run({ dataDir: to, restoreFrom: `${from}.backup` }, 'await visit()')).toBe(
      'visit 2\n',
    )
    expect(await run({ dataDir: to }, 'await visit()')).toBe('visit 3\n')
  })
})

describe('a node that cannot run', () => {
  it('is reported once, its calls say why, and another process lets them go on', async () => {
    const dataDir = newPath()
    await run({ dataDir }, 'await visit()')
    const { db, visit, errors } = open({ dataDir, name: 'web1' })
    const message = expect.stringContaining('a member cannot be renamed: set name to n1')
    await expect(visit()).rejects.toMatchObject({ kind: 'Refused', message })
    await expect(db.open()).rejects.toMatchObject({
      kind: 'Refused',
      cause: { kind: 'DataRefused' },
    })
    expect(errors).toMatchObject([{ kind: 'DataRefused', message }])
    await server({ dataDir })
    await expect.poll(visit).toBe(3)
  })

  it('is reported when it is removed', async () => {
    const [own, ...others] = await membersAt(3)
    const { visit, errors } = open(own!)
    const nodes = await Promise.all(others.map(createNode))
    onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.close()))))
    await visit()
    await nodes[0]?.members.remove('n1')
    await expect.poll(() => errors[0]?.message).toContain('removed')
    await expect(visit()).rejects.toMatchObject({
      kind: 'Refused',
      message: expect.stringContaining('removed'),
    })
  })

  it.each(['removed', 'replaced'])(
    'acknowledges no write once its directory is %s',
    async (how) => {
      const dataDir = newPath()
      const both = [open({ dataDir }), open({ dataDir })]
      for (const { visit } of both) await visit()
      fs.cpSync(dataDir, `${dataDir}.copy`, { recursive: true })
      removeUnderNode(dataDir)
      if (how === 'replaced') fs.renameSync(`${dataDir}.copy`, dataDir)
      for (const { visit, errors } of both) {
        await expect(visit()).rejects.toThrow('was removed or replaced while it was open')
        expect(errors).toMatchObject([{ kind: 'DataRefused' }])
      }
      expect(fs.existsSync(dataDir)).toBe(how === 'replaced')
      const count = how === 'replaced' ? 3 : 1
      expect(await open({ dataDir }).visit()).toBe(count)
      await expect.poll(both[0]!.visit).toBe(count + 1)
    },
  )

  it('names the removal of its directory, whichever write fails first', async () => {
    const dataDir = newPath()
    const { db, errors } = open({ dataDir })
    await db.open()
    removeUnderNode(dataDir)
    await expect.poll(() => errors.length).toBeGreaterThan(0)
    expect(errors.map(({ message }) => message)).toEqual([expect.stringContaining('was removed')])
  })

  it('waits for a holder that does not share, as 0.4.0, and says what to do', async () => {
    const dataDir = newPath()
    fs.mkdirSync(dataDir)
    const lock = await DirectoryLock.take(dataDir)
    const { visit } = open({ dataDir })
    await expect(visit(3_000)).rejects.toThrow(/does not share it.*stop it, or pass its endpoints/)
    const waiting = visit()
    await lock.release()
    expect(await waiting).toBe(1)
  })
})

describe('a hot reload', () => {
  it('replaces the worker of a queue, on new tables and on the same', async () => {
    const place = { dataDir: newPath() }
    const ran: string[] = []
    const [first, second] = [open(place).db, open(place).db]
    for (const [at, db] of [first, second, second].entries()) {
      db.work('mail', (to) => ran.push(`${at} ${to}`))
      for (const to of ['a', 'b']) await first.write(({ mail }) => mail.add(to, { id: to }))
      await expect
        .poll(() => db.read(async ({ mail }) => (await mail.has('a')) || mail.has('b')))
        .toBe(false)
    }
    expect(ran.sort()).toEqual(['0 a', '0 b', '1 a', '1 b', '2 a', '2 b'])
  })

  it('keeps no handler of a closed worker or cron job', async () => {
    const { db } = open({ dataDir: newPath() })
    const useOnce = async (start: (handler: () => void) => Worker) => {
      const handler = () => {}
      await start(handler).close()
      return new WeakRef(handler)
    }
    const handlers = [
      await useOnce((handler) => db.work('mail', handler)),
      await useOnce((handler) => db.cron('yearly', '0 0 1 1 *', handler)),
    ]
    setFlagsFromString('--expose-gc')
    const kept = () => {
      runInNewContext('gc()')
      return handlers.filter((handler) => handler.deref() !== undefined).length
    }
    await expect.poll(kept, { interval: 500 }).toBe(0)
  })

  it('leaves a dropped index away, which only the earlier tables declare', async () => {
    const place = { dataDir: newPath() }
    const posts = table<{ title: string }>()
    await using old = openTables(place, {
      posts: indexed(posts, { title: { on: ['title'], unique: true } }),
    })
    await using db = openTables(place, { posts })
    // The later tables come before the index is added.
    await Promise.all([old.write(({ posts }) => posts.set('a', { title: 'x' })), db.open()])
    expect(await db.dropIndex('posts', 'title')).toBe(true)
    await old.write(({ posts }) => posts.set('b', { title: 'x' }))
    await expect(old.read(({ posts }) => posts.by.title.count())).rejects.toThrow('was dropped')
    expect(await db.indexes()).toEqual([])
  })

  it('leaves no connection of the earlier tables open, and they still work', async () => {
    const code = `
      const { readdirSync } = await import('node:fs')
      const reload = () => openTables(JSON.parse(process.argv[1]), { visits: table() })
      const use = (one) => one.read(({ visits }) => visits.get('home'))
      await visit()
      const old = reload()
      await use(old)
      const before = readdirSync('/dev/fd').length
      for (let count = 0; count < 30; count++) await use(reload())
      console.log(readdirSync('/dev/fd').length - before < 15, await use(old))`
    expect(await run({ dataDir: newPath() }, code)).toBe('visit 1\ntrue 1\n')
  })
})

describe('the socket', () => {
  it('warns a process whose options differ', async () => {
    const dataDir = newPath()
    await server({ dataDir, limits: { quotaBytes: 1e8, keepEntries: 9 } })
    const same = { dataDir, limits: { keepEntries: 9, quotaBytes: 1e8 } }
    expect(await run(same, 'await visit()')).toBe('visit 2\n')
    expect(await run({ dataDir }, 'await visit()')).toMatch(
      /other options \(limits\)[\s\S]*visit 3/,
    )
  })

  it('is served by createNode, which still refuses a second node, and needs no login', async () => {
    const dataDir = newPath()
    await using node = await createNode({ dataDir })
    await expect(createNode({ dataDir })).rejects.toThrow(/in use by process.*openTables/)
    await node.client.userAdd('root', 'secret')
    await node.client.userGrantRole('root', 'root')
    await node.client.authEnable()
    expect(await open({ dataDir }).visit()).toBe(1)
    const connection = await connectToDirectory(dataDir)
    await using client = new EtcdClient(connection!.clientOptions)
    expect((await client.userList()).users).toEqual(['root'])
    await using own = new Client(connection!.clientOptions)
    expect((await own.status(own.endpoints[0]!)).name).toBe('n1')
    await node.close()
    await connection?.closed
  })

  it('works with a path of 300 bytes, and leaves no socket in the directory', async () => {
    const dataDir = join(newPath(), 'a, '.repeat(50), 'b'.repeat(150))
    await server({ dataDir })
    expect(await open({ dataDir }).visit()).toBe(2)
    expect(
      fs.readdirSync(dataDir, { withFileTypes: true }).filter((one) => one.isSocket()),
    ).toEqual([])
  })

  it('does not lead from a copy of the directory to the original', async () => {
    const [dataDir, copy] = [newPath(), newPath()]
    const holder = await server({ dataDir })
    holder.pause()
    fs.cpSync(dataDir, copy, { recursive: true })
    holder.resume()
    expect([await open({ dataDir: copy }).visit(), await open({ dataDir }).visit()]).toEqual([2, 2])
  })

  it.each(['darwin', 'win32'])('works with the answers of %s', async (platform) => {
    const flags = ['--import', `./test/support/elsewhere.mjs?${platform}`]
    const place = { dataDir: newPath() }
    const holder = await server(place, flags)
    expect(await run(place, 'await visit()', flags)).toBe('visit 2\n')
    await holder.stop('SIGKILL')
    expect(await run(place, 'await visit()', flags)).toBe('visit 3\n')
  })

  /** As for a process in another container, the address in the file leads nowhere. */
  function hideSocket(dataDir: string): void {
    const file = join(dataDir, 'lock')
    fs.writeFileSync(file, fs.readFileSync(file, 'utf8').replace('quorate-', 'nowhere-'))
  }

  it('is also put into the directory for a process that cannot reach it', async () => {
    const dataDir = newPath()
    await server({ dataDir })
    hideSocket(dataDir)
    expect(await run({ dataDir }, 'await visit()')).toBe('visit 2\n')
    expect(fs.statSync(join(dataDir, 'node.sock')).mode & 0o777).toBe(0o600)
  })

  it('says what to do if it cannot be put there', async () => {
    const dataDir = join(newPath(), 'a'.repeat(100))
    const holder = await server({ dataDir })
    fs.writeFileSync(join(dataDir, 'node.sock.wanted'), '')
    await expect.poll(() => readHolder(dataDir)?.offer?.obstacle).toBeDefined()
    hideSocket(dataDir)
    await expect(open({ dataDir }).visit(3_000)).rejects.toThrow(
      /more than 103 bytes.*quorate serve/,
    )
    expect(holder.alive).toBe(true)
  })

  it('is found again after the file `lock` was deleted', async () => {
    const dataDir = newPath()
    await open({ dataDir }).visit()
    fs.rmSync(join(dataDir, 'lock'))
    expect(await open({ dataDir }).visit()).toBe(2)
  })

  it('serves nobody without the secret in the directory', async () => {
    const dataDir = newPath()
    await server({ dataDir })
    expect(fs.statSync(join(dataDir, 'lock')).mode & 0o777).toBe(0o600)
    const { address = '' } = readHolder(dataDir)?.offer?.socket ?? {}
    const received: Buffer[] = []
    const socket = connect({ path: address }).on('data', (bytes) => received.push(bytes))
    socket.on('error', () => {}).write('0'.repeat(32))
    await new Promise((closed) => socket.once('close', closed))
    expect(received).toEqual([])
  })

  it('trusts nobody who listens in place of a holder that was killed', async () => {
    const dataDir = newPath()
    await (await server({ dataDir })).stop('SIGKILL')
    const { address = '' } = readHolder(dataDir)?.offer?.socket ?? {}
    const other = createServer((socket) => socket.resume().write('0'.repeat(32)))
    await once(other.listen({ path: address }), 'listening')
    expect(await connectToDirectory(dataDir).finally(() => other.close())).toBeNull()
  })

  it.runIf(process.getuid?.() === 0)('tells other users to run as the owner', async () => {
    const dataDir = newPath()
    const holder = await server({ dataDir })
    const asNobody = `
      await openTables({ dataDir: '${newPath()}' }, {}).open()
      process.setuid(65534)
      await visit(); process.exit()`
    expect(await run({ dataDir }, asNobody)).toMatch(/^Refused this user may not read/m)
    await holder.stop('SIGKILL')
    fs.chownSync(join(dataDir, 'node.lock'), 65534, 65534)
    await expect(open({ dataDir }).visit()).rejects.toThrow('run this program as that user')
  })
})

describe('the files that nodemon watches', () => {
  const changedAt = (dataDir: string) =>
    fs
      .readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.json'))
      .map((name) => [name, fs.statSync(join(dataDir, name)).mtimeMs])
  const startsOf = (dataDir: string) =>
    JSON.parse(fs.readFileSync(join(dataDir, 'node.json'), 'utf8')).starts

  it('stay as they are when a lone node starts, writes and stops', async () => {
    const dataDir = newPath()
    await run({ dataDir }, 'await visit()')
    const before = changedAt(dataDir)
    await run({ dataDir }, 'for (let count = 0; count < 20; count++) await visit()')
    await (await createNode({ dataDir })).close()
    expect(await run({ dataDir }, 'await visit()')).toBe('visit 22\n')
    expect(changedAt(dataDir)).toEqual(before)
  })

  /** Its peers remember the number, and each earlier release reads it from this file. */
  it('count each start of a node with a peer port', async () => {
    const [member] = await membersAt(1)
    const { dataDir } = member!
    await run({ dataDir }, 'await visit()')
    for (const starts of [2, 3, 4]) {
      await run(member!, 'await visit()')
      expect(startsOf(dataDir)).toBe(starts)
    }
  })
})
