/** `quorate tables`, and the other commands that take `--data-dir`. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { readHolder } from '../../src/client/holder.js'
import { createNode } from '../../src/index.js'
import { DirectoryLock } from '../../src/node/directory/lock.js'
import { indexed, openTables, PermanentError, queue, table } from '../../src/tables/index.js'
import { freePorts } from '../support/ports.js'
import { MAIN, run, runHere } from '../unit/cli/run.js'

const root = fs.mkdtempSync(join(tmpdir(), 'quorate-commands-'))
afterAll(() => fs.rmSync(root, { recursive: true, force: true }))
const newPath = (name = '.data') => join(fs.mkdtempSync(join(root, 'project-')), name)
const layout = {
  users: indexed(table<{ zip: string; at?: Date }>(), { zip: { on: ['zip'], unique: true } }),
  mail: queue<string>(),
}
const EVIL = 'a\x1b]0;title\x07\x9b31m\r\n\u202eb'
const row = (key: string) => `${JSON.stringify({ table: 'users', key, row: { zip: key } })}\n`
const START = '{"format":"quorate-tables","version":1}\n'

async function program(dataDir = newPath()) {
  const db = openTables({ dataDir }, layout, { onError() {} })
  onTestFinished(() => db.close())
  await db.write(({ users }) => users.set('7', { zip: '10115', at: new Date(0) }))
  const quorate = (...args: string[]) => runHere([...args, '--data-dir', dataDir])
  return { db, dataDir, quorate, tables: (...args: string[]) => quorate('tables', ...args) }
}

/** It holds the directory until its stdin ends. */
async function importing(dataDir: string) {
  const child = spawn(process.execPath, [MAIN, 'tables', 'import', '--data-dir', dataDir])
  onTestFinished(() => void child.kill('SIGKILL'))
  const closed = once(child, 'close')
  await vi.waitUntil(() => readHolder(dataDir)?.offer?.socket, 60_000)
  expect(readHolder(dataDir)?.name).toBe(`process ${child.pid}`)
  return { stdin: child.stdin, closed }
}

describe('the tables of a program that runs', () => {
  it('list an index that misses defaulted rows as incomplete', async () => {
    const { dataDir, tables } = await program()
    const User = z.object({ zip: z.string(), plan: z.string().default('free') })
    const users = indexed(table(User), { plan: { on: ['plan'] } })
    const next = openTables({ dataDir }, { users }, { onError() {} })
    onTestFinished(() => next.close())
    await next.open()
    await expect.poll(async () => (await tables('indexes')).stdout).toMatch(/plan +no +incomplete/)
  })

  it('are counted, listed and edited', async () => {
    const { db, tables } = await program()
    expect((await tables()).stdout).toMatch(/^users +1 +zip$/m)
    const changed = '{"zip":"1","at":"2030-01-01T00:00:00.000Z"}'
    expect(await tables('set', 'users', '7', changed)).toMatchObject({ code: 0 })
    expect(await db.read(({ users }) => users.by.zip.list())).toEqual([
      ['7', { zip: '1', at: new Date('2030-01-01') }],
    ])
    const found = await tables('--json', 'list', 'users', '--index', 'zip', '--equals', '1')
    expect(JSON.parse(found.stdout)).toMatchObject({ key: '7', dates: [['at']] })
    expect((await tables('set', 'users', '7', found.stdout)).stderr).toContain('only its row')
    expect((await tables('set', 'users', '8', '{"zip":"1"}')).code).toBe(5)
    expect((await tables('delete', 'users', '7', '--if-revision', '1')).code).toBe(5)
    expect((await tables('set', 'user', '8', '{}')).stderr).toContain('did you mean users?')
    expect((await tables('delete', 'users', '7')).code).toBe(0)
    expect((await tables('get', 'users', '7')).code).toBe(1)
    expect((await tables('verify-index', 'users', 'zip')).stdout).toContain('they agree')
  })

  it('show control characters as text, and their jobs are retried and cancelled', async () => {
    const { db, tables } = await program()
    await db.write(({ users, mail }) => {
      users.set(EVIL, { zip: EVIL })
      for (const id of [EVIL, 'b']) mail.add(EVIL, { id })
    })
    const worker = db.work('mail', () => Promise.reject(new PermanentError(EVIL)))
    await vi.waitUntil(async () => (await db.read(({ mail }) => mail.counts())).dead === 2, 30_000)
    await worker.close()
    const twin = ['set', 'users', 'twin', JSON.stringify({ zip: EVIL })]
    const lists = [['list', 'users'], ['get', 'users', EVIL], ['jobs', 'mail'], ['export'], twin]
    for (const args of lists.flatMap((one) => [one, [...one, '--json']])) {
      const { stdout, stderr } = await tables(...args)
      expect(stdout + stderr).toContain(']0;title')
      expect(stdout + stderr).not.toMatch(/[^\P{Cc}\n]|\u202e/u)
    }
    expect((await tables('retry', 'mail', JSON.stringify(EVIL))).stdout).toBe('Retried 1 job\n')
    expect((await tables('cancel', 'mail', '--all')).code).toBe(2)
    expect((await tables('cancel', 'mail', '--all', '--dead')).stdout).toBe('Cancelled 1 job\n')
    expect(await db.read(({ mail }) => mail.counts())).toMatchObject({ waiting: 1, dead: 0 })
  })

  it('report that a cancelled job had started', async () => {
    const { db, tables } = await program()
    const end = new AbortController()
    await db.write(({ mail }) => {
      for (const id of ['a', 'b']) mail.add('', { id })
      mail.add('', { id: 'later', at: new Date('2100-01-01') })
    })
    db.work('mail', () => once(end.signal, 'abort'), { concurrency: 2 })
    try {
      await expect.poll(() => db.read(({ mail }) => mail.counts())).toMatchObject({ running: 2 })
      expect(await tables('cancel', 'mail', 'later')).toMatchObject({ code: 0, stderr: '' })
      for (const args of [['a'], ['--all', '--running']])
        expect(await tables('cancel', 'mail', ...args)).toMatchObject({
          stdout: 'Cancelled 1 job\n',
          stderr: expect.stringContaining('may still run to its end'),
        })
    } finally {
      end.abort()
    }
  })

  it('get nothing of a file with a bad line or without its end, and of stdin the lines before', async () => {
    const { db, dataDir, tables } = await program()
    const file = newPath('rows.jsonl')
    for (const [text, message] of [
      [`${row('a')}\n{"table":"users"}\n`, 'line 3: users: "key" is missing'],
      [START + row('a'), 'the export was truncated'],
      [row('a') + row('b').slice(0, 20), 'the file is truncated'],
      [
        `${row('a')}{"queue":"users","id":"a","due":"2030-01-01T00:00Z","data":1}`,
        'line 2: users: this is a table',
      ],
      ['', 'it is empty'],
    ] as const) {
      fs.writeFileSync(file, text)
      const { code, stderr } = await tables('import', file)
      expect([code, stderr]).toEqual([2, expect.stringContaining(message)])
      expect(stderr).toContain('Nothing was written')
    }
    expect(await db.read(({ users }) => users.count())).toBe(1)
    const input = `${row('a')}${row('b')}nonsense\n${row('c')}`
    const { stderr } = await run(['tables', 'import', '--data-dir', dataDir], { input })
    expect(stderr).toMatch(/line 3: it is not JSON.*Written up to line 2: 2 rows/)
    expect(await db.read(({ users }) => users.count())).toBe(3)
  })

  it('name what an import has added, and are not exported with a mistyped prefix', async () => {
    const { tables } = await program()
    const [file, text] = [newPath('rows.jsonl'), `${row('a')}{"table":"usres","key":1,"row":1}\n`]
    fs.writeFileSync(file, text)
    expect((await tables('import', file)).stdout).toBe('Imported 2 rows. New in the store: usres\n')
    const { code, stderr } = await tables('export', file, '--tables-prefix', '/tabels/')
    expect([code, stderr]).toEqual([2, expect.stringContaining('under /tabels/')])
    expect(fs.readFileSync(file, 'utf8')).toBe(text)
  })

  it('keep the other dates of a row when --date makes one', async () => {
    const { tables } = await program()
    const text = '{"zip":"1","at":"2030-01-01T00:00Z","to":"2031-01-01T00:00Z"}'
    for (const _ of [1, 2]) await tables('set', 'users', '7', text, '--date', 'to')
    expect(JSON.parse((await tables('get', 'users', '7', '--json')).stdout).dates).toEqual([
      ['at'],
      ['to'],
    ])
  })

  it('say if an import has keys of another type, or a string for a Date', async () => {
    const { tables } = await program()
    const file = newPath('rows.json')
    const imported = (text: string, ...flags: string[]) => {
      fs.writeFileSync(file, text)
      return tables('import', file, ...flags)
    }
    const flags = ['--table', 'users', '--key', 'id']
    const stderr = expect.stringContaining(
      'the key is a number, and the table\'s key "7" is a string',
    )
    expect(await imported('[{"id":7}]', ...flags)).toMatchObject({ code: 2, stderr })
    expect(await imported('{"table":"users","key":7,"row":{}}')).toMatchObject({ code: 0, stderr })
    expect((await imported('[{"id":"7","at":"2030-01-01"}]', ...flags)).stderr).toContain(
      'a string replaced a Date in 1 row',
    )
  })

  it('say what an interrupted import has written', async () => {
    const { db, dataDir } = await program()
    const child = spawn(process.execPath, [MAIN, 'tables', 'import', '--data-dir', dataDir])
    onTestFinished(() => void child.kill('SIGKILL'))
    // Each fills a batch, and the second is sent only after the answer to the first.
    for (const key of [1, 2])
      child.stdin.write(`{"table":"users","key":${key},"row":"${'x'.repeat(1_000_000)}"}\n`)
    await vi.waitUntil(async () => (await db.read(({ users }) => users.count())) === 3, 60_000)
    child.kill('SIGINT')
    expect(String(await child.stderr.toArray())).toMatch(/interrupted. Written up to line [12]/)
  })

  it('are exported into a pipe whose reader ends, without an error', async () => {
    const { db, dataDir } = await program()
    await db.write(({ mail }) => mail.add('x'.repeat(900_000)))
    const child = spawn(process.execPath, [MAIN, 'tables', 'export', '--data-dir', dataDir])
    child.stdout.once('data', () => child.stdout.destroy())
    const [errors, [code]] = await Promise.all([child.stderr.toArray(), once(child, 'close')])
    expect([code, String(errors)]).toEqual([0, expect.not.stringContaining('quorate:')])
  })

  it('are reached by endpoints, as a user that may only read', async () => {
    await using node = await createNode({
      dataDir: newPath(),
      listenClient: '127.0.0.1:0',
      users: { bcryptCost: 4 },
    })
    await using db = openTables(node, layout, { prefix: '/app/' })
    await db.write(({ users }) => users.set('a', { zip: '1' }))
    const { client } = node
    for (const name of ['root', 'reader']) {
      await client.userAdd(name, 'secret')
      await client.roleAdd(name)
      await client.userGrantRole(name, name)
    }
    const [key, rangeEnd] = [Buffer.from('/app/'), Buffer.from('/app0')]
    await client.roleGrantPermission('reader', { permType: 0, key, rangeEnd })
    await client.authEnable()
    const flags = ['--endpoints', `${node.clientEndpoint}`, '--tables-prefix', '/app/']
    const tables = (...args: string[]) => runHere(['tables', ...args, ...flags])
    expect((await tables()).stderr).toContain('log in with --user')
    flags.push('--user', 'reader:secret')
    expect((await tables('export')).stdout).toContain('"key":"a"')
    expect((await tables('delete', 'users', 'a')).code).toBe(6)
  })
})

describe('--data-dir', () => {
  it('gives status, members and a backup, and runs the node of a directory that is not open', async () => {
    const { db, dataDir, quorate } = await program()
    const identity = () => fs.readFileSync(join(dataDir, 'node.json'), 'utf8')
    expect((await quorate('member', 'list')).stdout).toContain('started, n1')
    expect((await quorate('status')).stdout).toMatch(/n1 .* leader/)
    await db.close()
    const [before, backup] = [identity(), newPath('backup')]
    expect((await quorate('status', '--check')).stderr).toContain('no program has')
    expect((await quorate('snapshot', 'save', backup)).code).toBe(0)
    expect([readHolder(dataDir), identity()]).toEqual([null, before])
    await using restored = openTables({ dataDir: newPath(), restoreFrom: backup }, layout)
    expect(await restored.read(({ users }) => users.by.zip.keyOf('10115'))).toBe('7')
  })

  it.each(['openTables', 'createNode'])(
    'is handed over to %s, and the command goes on',
    async (way) => {
      const { db, dataDir } = await program()
      await db.close()
      const { stdin, closed } = await importing(dataDir)
      stdin.write(row('a'))
      await using node = way === 'createNode' ? await createNode({ dataDir }) : null
      await using next = node === null ? openTables({ dataDir }, layout) : openTables(node, layout)
      await next.read(({ users }) => users.count(), { timeoutMs: 60_000 })
      expect(readHolder(dataDir)?.name).toBe(`process ${process.pid}`)
      stdin.end(row('b'))
      expect(await closed).toEqual([0, null])
      expect(await next.read(({ users }) => users.by.zip.count())).toBe(3)
    },
  )

  it('reaches a member with peers only while it is open', async () => {
    const [a, b] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string]
    const [peers, dirs] = [
      { a, b },
      { a: newPath(), b: newPath() },
    ]
    const nodes = await Promise.all(
      (['a', 'b'] as const).map((name) =>
        createNode({ name, dataDir: dirs[name], peers, listenPeer: peers[name] }),
      ),
    )
    const close = () => Promise.all(nodes.map((node) => node.close()))
    onTestFinished(async () => void (await close()))
    await vi.waitUntil(() => nodes.every((node) => node.status().ready), 60_000)
    const dataDir = nodes[0]?.status().role === 'leader' ? dirs.b : dirs.a
    const quorate = (...args: string[]) => runHere([...args, '--data-dir', dataDir])
    expect((await quorate('tables', 'set', 'notes', 'a', '1', '--create')).code).toBe(0)
    const learner = ['c', '--learner', '--peer-urls', `http://127.0.0.1:${(await freePorts(1))[0]}`]
    expect((await quorate('member', 'add', ...learner)).stdout).toContain('added as learner')
    await close()
    expect(await quorate('tables')).toMatchObject({
      code: 7,
      stderr: expect.stringContaining('without its peers'),
    })
  })

  it('creates nothing if it is mistyped, and names a holder that does not share', async () => {
    const missing = newPath()
    const folder = join(missing, '..')
    for (const dataDir of [missing, folder])
      expect((await runHere(['tables', 'set', 'a', 'b', '1', '--data-dir', dataDir])).code).toBe(2)
    expect(fs.readdirSync(folder)).toEqual([])
    fs.writeFileSync(join(folder, 'node.json'), '')
    const lock = await DirectoryLock.take(folder)
    onTestFinished(() => lock.release())
    const { stderr } = await runHere(['tables', '--data-dir', folder, '--command-timeout', '100ms'])
    expect(stderr).toContain('does not share it')
  })
})

it('imports plain objects into a new directory, which a bad file does not begin', async () => {
  const [dataDir, file] = [newPath(), newPath('users.json')]
  const imported = (text: string) => {
    fs.writeFileSync(file, text)
    return run([
      'tables',
      'import',
      file,
      '--table',
      'users',
      '--key',
      'zip',
      '--data-dir',
      dataDir,
    ])
  }
  expect((await imported('[{"zip":"1"},{}]')).stderr).toContain(
    'line 1 (object 2): the key "zip" is missing',
  )
  expect(fs.existsSync(dataDir)).toBe(false)
  expect(await imported('[{"zip":"1"},{"zip":"2"}]')).toMatchObject({ code: 0 })
  const { db } = await program(dataDir)
  expect(await db.read(({ users }) => users.get('2'))).toEqual({ zip: '2' })
})
