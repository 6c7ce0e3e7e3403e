/** Export and import, on a node: the store in memory has neither compaction nor former values. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { EtcdClient } from '../../../src/client/index.js'
import { createNode } from '../../../src/index.js'
import {
  indexed,
  openTables,
  PermanentError,
  queue,
  TablesError,
  table,
} from '../../../src/tables/index.js'
import { exportTables, noTotals } from '../../../src/tables/tools/export.js'
import { parseLine } from '../../../src/tables/tools/export-lines.js'
import { Importer, ImportValidator } from '../../../src/tables/tools/import.js'
import { Inspector } from '../../../src/tables/tools/inspector.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred } from './support.js'

const dataDir = mkdtempSync(join(tmpdir(), 'quorate-export-'))
let node: Awaited<ReturnType<typeof createNode>>
beforeAll(async () => {
  node = await createNode({ dataDir })
})
afterAll(async () => {
  await node.close()
  rmSync(dataDir, { recursive: true })
})

const layout = {
  users: indexed(table<{ email: string; at?: Date[] }>(), {
    email: { on: ['email'], unique: true },
  }),
  any: table<unknown, string | number | (string | number)[]>(),
  mail: queue<number>(),
}
let prefixes = 0

function place() {
  const prefix = `/t${prefixes++}/`
  const tables = new Inspector(node.client, { prefix })
  onTestFinished(() => tables.close())
  const open = () => {
    const db = openTables(node, layout, { prefix, onError() {} })
    onTestFinished(() => db.close())
    return db
  }
  /** Without the keys that only tell how the tables came to be so. */
  const dump = async () =>
    (await node.client.range(prefix, { prefix: true })).kvs
      .map(
        ({ key, value }) =>
          `${Buffer.from(key).toString().slice(prefix.length)} ${Buffer.from(value)}`,
      )
      .filter((line) => !/^(~writers|~turns|\S*~deleted )/.test(line))
  return { prefix, tables, open, dump }
}

/** `between` is called after each piece. */
async function exported(
  tables: Inspector,
  between: (piece: number) => unknown = () => {},
  client: Pick<EtcdClient, 'watch'> = node.client,
) {
  const [pieces, foreign]: [string[], string[]] = [[], []]
  const options = { timeoutMs: 30_000, totals: noTotals(), onForeign: foreign.push.bind(foreign) }
  for await (const text of exportTables(tables, client, await tables.overview(), options))
    await between(pieces.push(text))
  return { lines: pieces.join('').trimEnd().split('\n').slice(1), foreign }
}

async function imported(tables: Inspector, lines: readonly string[]) {
  const [importer, structure] = [
    new Importer(tables, {}),
    new ImportValidator(await tables.overview()),
  ]
  for (const [at, text] of lines.entries()) {
    const line = parseLine(JSON.parse(text))
    structure.add(line)
    if ('path' in line) importer.add(at + 1, line)
  }
  await importer.flush()
  await tables.addIndexes(structure.indexes)
  return importer
}

const compact = async () =>
  node.client.compact((await node.client.put('other', '')).header!.revision)

it('gives the same stored keys after an import, and writes nothing in a second one', async () => {
  const [from, to] = [place(), place()]
  const db = from.open()
  await db.write(({ mail }) => mail.add(0))
  const worker = db.work('mail', () => Promise.reject(new PermanentError('no')), { deadTtlMs: 1e7 })
  db.cron('digest', '0 8 1 1 *', () => {}, { timezone: 'Europe/Paris' })
  await vi.waitUntil(async () => (await db.read(({ mail }) => mail.dead())).length, 30_000)
  await Promise.all([worker.close(), db.crons()])
  await db.write(
    ({ users, any, mail }) => {
      users.set('ada', { email: 'a', at: [new Date(5)] }, { ttlMs: 1e7 })
      for (const key of ['', '42', 42, -1, [42], ['a#', 1], '\ud800é\n']) any.set(key, [key, null])
      any.set('proto', JSON.parse('{"__proto__":1,"big":1e21}'))
      for (const id of ['c', 'b', 'a']) mail.add(1, { id, at: new Date(7) })
      return 'done'
    },
    { once: 'request' },
  )
  const { lines } = await exported(from.tables)
  expect((await imported(to.tables, lines)).totals).toMatchObject({ rows: 9, jobs: 4, crons: 1 })
  // The tool has no schema, so it leaves the check of the index to the application.
  const unchecked = (line: string) => line.replace('"ready"', '"ready","coverage":"unchecked"')
  expect(await to.dump()).toEqual((await from.dump()).map(unchecked))
  expect(await to.dump()).toContain('mail~due/1970-01-01T00:00:00.007Z/mail/a 2')
  const { revision } = await to.tables.overview()
  expect((await imported(to.tables, lines)).unchanged).toBe(15)
  expect((await to.tables.get('users', 'ada'))?.revision).toBeLessThanOrEqual(revision)
})

it('leaves out what another tool has stored, and names it', async () => {
  const { prefix, tables } = place()
  await node.client.put(`${prefix}any/a`, 'no JSON')
  await node.client.put(`${prefix}any/b c`, '{"row":1}')
  expect(await exported(tables)).toEqual({ lines: ['{"end":true}'], foreign: ['any/a', 'any/b c'] })
})

describe('an export of several pages', () => {
  const fieldOf = (lines: readonly string[], name: string) =>
    lines
      .map((line) => JSON.parse(line))
      .filter((line) => !line.index && !line.end)
      .map((line) => line[name])

  it('has each job once, with its place among those of its millisecond', async () => {
    const { tables, open } = place()
    const add = (n: number) => ({ id: `${999 - n}`, at: new Date(7) })
    await open().write(({ mail }) => upTo(140).map((n) => mail.add(n, add(n))))
    const orders = fieldOf((await exported(tables)).lines, 'order')
    expect(orders.map((order) => order ?? 0)).toEqual(upTo(140).reverse())
  })

  it('takes one row at a time if the store refuses more, also a row that is larger than a page', async () => {
    const { tables, open } = place()
    await open().write(({ any }) =>
      upTo(3).map((n) => any.set(n, 'x'.repeat(n === 0 ? 1_000_000 : 1))),
    )
    const txn = tables.store.txn.bind(tables.store)
    const refuseLists = () => {
      tables.store.txn = async (request, options) => {
        const { limit } = Object(request.success?.[0]?.request?.value)
        expect(limit).toBeGreaterThan(0)
        if (limit === 1) return txn(request, options)
        throw new TablesError('Refused', 'the answer is too large')
      }
    }
    expect(fieldOf((await exported(tables, refuseLists)).lines, 'key')).toEqual([0, 1, 2])
  })
})

describe('an export that outlasts a compaction', () => {
  async function filled() {
    const { tables, open } = place()
    const db = open()
    await db.write(({ any, mail }) => {
      for (let key = 0; key < 80; key += 2) any.set(key, 'old')
      for (const id of ['b', 'a']) mail.add(1, { id, at: new Date(7) })
    })
    await db.read(({ users }) => users.by.email.count())
    const change = async (piece: number) => {
      await db.write(({ any, mail }) => {
        for (const key of [piece, 30 + piece, 70 + piece]) any.set(key, 'new')
        for (const key of [10 * piece, 78]) any.delete(key)
        mail.cancel('a')
      })
      await compact()
    }
    return { tables, change, before: (await exported(tables)).lines }
  }

  it('has the rows and jobs of its revision, whatever was written since', async () => {
    const { tables, change, before } = await filled()
    expect((await exported(tables, change)).lines).toEqual(before)
    expect((await exported(tables)).lines).not.toEqual(before)
  })

  it('goes on if only other keys of the store were written', async () => {
    const { tables, before } = await filled()
    expect((await exported(tables, compact)).lines).toEqual(before)
  })

  it.each(['put', 'delete'])('waits for a watch that has not yet reported a %s', async (type) => {
    const { prefix, tables } = place()
    const key = `${prefix}any/a`
    await node.client.put(key, '{"row":"old"}')
    const [reported, released] = [deferred(), deferred()]
    async function* watch(...args: Parameters<EtcdClient['watch']>) {
      for await (const changes of node.client.watch(...args)) {
        reported.resolve()
        await released.promise
        yield changes
      }
    }
    const change = async () => {
      await (type === 'put' ? node.client.put(key, '{"row":"new"}') : node.client.delete(key))
      await reported.promise
      await compact()
      // The export reads, asks whether the tables have changed, reads again, and asks again.
      const txn = tables.store.txn.bind(tables.store)
      let requests = 0
      tables.store.txn = (...args) => {
        if (++requests === 4) released.resolve()
        return txn(...args)
      }
    }
    const { lines } = await exported(tables, (piece) => piece === 1 && change(), { watch } as never)
    expect(lines[0]).toBe('{"table":"any","key":"a","row":"old"}')
  })

  it('fails if its watch lacks the former value of a row', async () => {
    const { tables, change } = await filled()
    const watch: EtcdClient['watch'] = (key, options) =>
      node.client.watch(key, { ...options, prevKv: false })
    await expect(exported(tables, change, { watch })).rejects.toThrow(
      'was compacted in the meantime',
    )
  })

  it('fails if its watch has failed', async () => {
    const { tables, change } = await filled()
    const watch = (key: Uint8Array) => node.client.watch(key, { startRevision: 1 })
    await compact()
    await expect(exported(tables, change, { watch })).rejects.toThrow(
      'was compacted in the meantime',
    )
  })
})

describe('an import', () => {
  const user = (key: string, email: string) =>
    JSON.stringify({ table: 'users', key, row: { email } })

  it('keeps the indexes of the store, and writes all lines before a duplicate', async () => {
    const { tables, open } = place()
    const db = open()
    await db.write(({ users }) => users.set('a', { email: 'old' }, { ttlMs: 1e7 }))
    const lines = [user('a', '1'), user('b', '2'), user('c', '3'), user('d', '1'), user('e', '5')]
    await expect(imported(tables, lines)).rejects.toThrow(/^line 4: users "d": the index email/)
    const rows = await db.read(({ users }) => users.by.email.list())
    expect(rows.map(([key]) => key)).toEqual(['a', 'b', 'c'])
    expect(await db.verifyIndex('users', 'email')).toMatchObject({ missing: [], stale: [] })
  })

  it('takes rows that are older than their unique index, and leaves out expired ones', async () => {
    const { tables } = place()
    const index = '{"table":"users","index":"email","on":["email"],"unique":true}'
    const old = '{"table":"users","key":"c","row":1,"expires":"2000-01-01T00:00Z"}'
    const { totals } = await imported(tables, [index, user('a', '1'), user('b', '1'), old])
    expect(totals).toMatchObject({ rows: 2, expired: 1 })
    expect((await tables.verifyIndex('users', 'email')).duplicates).toEqual([['a', 'b']])
  })

  it('splits a batch that is too large for a commit, and counts each line once', async () => {
    const lines = ['a', 'b', 'c'].map((key) => user(key, 'x'.repeat(500_000)))
    const { tables } = place()
    expect(await imported(tables, [...lines, user('d', '')])).toMatchObject({
      line: 4,
      totals: { rows: 4 },
    })
  })

  it('moves a cron on, and never back to a run that has begun', async () => {
    const { tables } = place()
    const cron = (year: number, more = {}) =>
      JSON.stringify({
        cron: 'bill',
        data: { pattern: '0 0 1 1 *', timezone: 'UTC', last: `${year}-01-01T00:00:00.000Z` },
        ...more,
      })
    for (const year of [2020, 2021]) await imported(tables, [cron(year)])
    const running = cron(2021, { claim: 'c', due: '2999-01-01T00:00Z' })
    expect(await imported(tables, [running, cron(2020)])).toMatchObject({
      newer: 2,
      totals: { crons: 0 },
    })
    expect(await tables.crons()).toMatchObject([{ lastAt: new Date('2021'), isRunning: false }])
  })

  it('takes the last line of a key, also if that one was stored before', async () => {
    const { tables, dump } = place()
    await imported(tables, [user('a', 'last')])
    await imported(tables, [user('a', 'first'), user('a', 'last')])
    expect(await dump()).toContain('users/a {"row":{"email":"last"}}')
  })

  it.each([
    [500, 10],
    [10, 100_000],
  ])('ends a batch with %i lines of %i bytes', (lines, bytes) => {
    const importer = new Importer(place().tables, {})
    const row = { type: 'rows', path: 'a/b', text: 'x'.repeat(bytes - 3) } as const
    expect(upTo(lines).findIndex((at) => importer.add(at + 1, row))).toBe(lines - 1)
  })

  it('refuses an export without its end, also if a whole one follows it', async () => {
    const overview = await place().tables.overview()
    const check = (...types: ('start' | 'end')[]) => {
      const structure = new ImportValidator(overview)
      for (const type of types) structure.add({ type })
      structure.end()
    }
    check('start', 'end', 'start', 'end')
    expect(() => check('start', 'end', 'start')).toThrow('was truncated')
    expect(() => check('start', 'start', 'end')).toThrow('the previous one is truncated')
  })

  it.each([
    [{ name: 'Ada' }, 'expected a line like'],
    [[], 'pass --table and --key, or put each row on its own line'],
    [{ table: 'a/b', key: 1, row: 1 }, 'a name must have'],
    [{ table: 'a', row: 1 }, '"key" is missing'],
    [{ table: 'a', key: 1.5, row: 1 }, 'a key must be a string'],
    [{ table: 'a', key: 1, row: 1, expire: 'x' }, '"expire" is not one of'],
    [{ table: 'a', key: 1, row: 1, expires: '01/02/2030' }, 'expires must be a time'],
    [{ table: 'a', index: 'b', on: [] }, 'needs `on`'],
    [{ queue: 'a', id: 'b', data: 1 }, '"due" is missing'],
    [{ queue: 'a', id: 1, data: 1 }, 'the id of a job must be a string'],
    [{ queue: 'a', id: 'b', data: 1, due: '2030-01-01T00:00Z', attempts: '1' }, 'whole number'],
    [{ cron: 'a', data: { pattern: 'x', timezone: 'UTC' } }, 'the pattern'],
    [{ format: 'quorate-tables', version: 2 }, 'this release supports 1'],
  ])('refuses %j', (line, message) => {
    expect(() => parseLine(line)).toThrow(message)
  })
})
