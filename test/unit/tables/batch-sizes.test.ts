/** How much a batch takes on: when large rows follow small ones, and after conflicts and refusals. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ClientError } from '../../../src/client/index.js'
import { BATCH_BYTES } from '../../../src/tables/engine/batches.js'
import { indexed, openTables, table } from '../../../src/tables/index.js'
import { RESPONSE_LIMIT } from '../../../src/tables/store/budget.js'
import { DirectReader } from '../../../src/tables/store/direct.js'
import { Store } from '../../../src/tables/store/store.js'
import { parseObject } from '../../../src/tables/tools/export-lines.js'
import { Importer } from '../../../src/tables/tools/import.js'
import { Inspector } from '../../../src/tables/tools/inspector.js'
import { upTo } from '../../support/tables-contract.js'
import { isCommit, pass, SharedStore, stopTime } from './support.js'

const plain = { docs: table<{ id: number; body?: string }, number>() }
const layout = { docs: indexed(plain.docs, { id: { on: ['id'] } }) }
const [SMALL, ROW_BYTES] = [17, 400_000]
const docOf = (id: number) => ({ id, body: 'x'.repeat(id < SMALL ? 0 : ROW_BYTES) })
const sum = (numbers: number[]) => numbers.reduce((a, b) => a + b, 0)
const bytesOf = (entries: readonly { text: string }[] | null) =>
  sum((entries ?? []).map(({ text }) => text.length))

function inspect(store: SharedStore): Inspector {
  const tables = new Inspector(store)
  onTestFinished(() => tables.close())
  return tables
}

async function imported(tables: Inspector, ids: number[]): Promise<number> {
  const importer = new Importer(tables, { timeoutMs: 60_000 })
  for (const id of ids) importer.add(id + 1, parseObject({ id }, 'docs', ['id']))
  await importer.flush()
  return importer.totals.rows
}

async function counted(all: AsyncIterable<unknown>): Promise<number> {
  let count = 0
  for await (const _ of all) count++
  return count
}

it.each(['each', 'clear', 'fill', 'verify', 'repair', 'expire', 'page', 'import'] as const)(
  '%s decodes little more than its budget of each answer, and misses no row',
  { tags: 'slow' },
  async (name) => {
    stopTime()
    const [store, ids] = [new SharedStore(), upTo(SMALL + 8)]
    const [db, tables] = [store.open(layout), inspect(store)]
    for (const id of ids) await db.write(({ docs }) => docs.set(id, docOf(id), { ttlMs: 1_000 }))
    const entries = () => db.read(({ docs }) => docs.by.id.count())
    await entries()
    const decoded = vi.spyOn(Store.prototype, 'entriesOf')
    onTestFinished(() => decoded.mockRestore())
    const answers: unknown[][] = []
    store.onRequest = (execute) => {
      const answer = execute()
      answers.push(answer.responses)
      return answer
    }
    const work = {
      each: () => counted(db.each('docs')),
      clear: () => db.clear('docs'),
      fill: () =>
        store
          .open({ docs: indexed(plain.docs, { again: { on: ['id'] } }) })
          .read(({ docs }) => docs.by.again.count()),
      verify: async () => (await db.verifyIndex('docs', 'id')).rows,
      async repair() {
        await store.set(Object.keys(await store.dump('docs~by~id/')).at(-1)!, undefined)
        return db.verifyIndex('docs', 'id', { repair: true }).then(entries)
      },
      async expire() {
        await pass(1_500, 100)
        return ids.length - Object.keys(await store.dump('docs~by~id/')).length
      },
      page: async () => (await tables.rows('docs', { index: 'id' })).rows.length,
      import: () => imported(tables, ids),
    }
    expect(await work[name]()).toBe(ids.length)
    const bytes = new Map<unknown, number>(
      decoded.mock.calls.map(([one], at) => [one, bytesOf(decoded.mock.results[at]?.value)]),
    )
    const most = Math.max(...answers.map((all) => sum(all.map((one) => bytes.get(one) ?? 0))))
    expect(most).toBeLessThan(BATCH_BYTES + 3 * ROW_BYTES)
  },
)

it('bounds what the holder of a directory reads, and what a second process receives', {
  tags: 'slow',
}, async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-batches-'))
  onTestFinished(() => rmSync(dataDir, { recursive: true }))
  await using holder = openTables({ dataDir }, layout)
  await using second = openTables({ dataDir }, layout)
  const ids = upTo(SMALL + 25)
  for (const id of ids) await holder.write(({ docs }) => docs.set(id, docOf(id)))
  const [read, sent] = [vi.spyOn(DirectReader.prototype, 'read'), vi.spyOn(Store.prototype, 'txn')]
  onTestFinished(() => void vi.restoreAllMocks())
  for (const db of [holder, second]) {
    expect(await counted(db.each('docs'))).toBe(ids.length)
    expect(await db.verifyIndex('docs', 'id')).toMatchObject({
      rows: ids.length,
      missing: [],
      stale: [],
    })
  }
  expect(Math.max(...read.mock.settledResults.map(({ value }) => bytesOf(value)))).toBeLessThan(
    BATCH_BYTES + ROW_BYTES,
  )
  const refusals = sent.mock.settledResults.filter(({ type }) => type === 'rejected')
  expect(refusals[0]?.value.message).toContain(`vs. ${RESPONSE_LIMIT.answerBytesMax}`)
})

it('imports beside a writer that changes rows between those of each batch', async () => {
  const store = new SharedStore()
  store.onRequest = async (execute, request) => {
    if (store.commits > 20) throw new ClientError('NotPermitted', 'the import makes no progress')
    if (isCommit(request)) await store.set('docs/$0000000000000201', '{"row":{}}')
    return execute()
  }
  expect(
    await imported(
      inspect(store),
      upTo(200).map((n) => 2 * n),
    ),
  ).toBe(200)
})

it('halves a batch that the store refuses, and keeps to the length that it takes', async () => {
  const store = new SharedStore()
  let refusals = 0
  store.onRequest = (execute, request) => {
    if (JSON.stringify(request).split('requestPut').length < 60) return execute()
    refusals++
    throw new ClientError('InvalidRequest', 'etcdserver: request is too large')
  }
  expect([await imported(inspect(store), upTo(216)), refusals]).toEqual([216, 2])
})

it('an import reads no row singly if the rows are new and in key order', async () => {
  const store = new SharedStore()
  const tables = inspect(store)
  let reads = 0
  store.onRequest = (execute) => {
    const answer = execute()
    reads += answer.responses.filter(({ response }) => response?.$case === 'responseRange').length
    return answer
  }
  expect(await imported(tables, upTo(300))).toBe(300)
  expect(reads).toBeLessThan(30)
})

it.each([
  ['first', 0],
  ['middle', 2],
  ['last', 4],
])('an import finds a stored row that is the %s of its batch', async (_, stored) => {
  const tables = inspect(new SharedStore())
  await imported(tables, [stored])
  const importer = new Importer(tables, { timeoutMs: 60_000 })
  for (const id of upTo(5)) importer.add(id + 1, parseObject({ id }, 'docs', ['id']))
  await importer.flush()
  expect([importer.totals.rows, importer.unchanged]).toEqual([5, 1])
})
