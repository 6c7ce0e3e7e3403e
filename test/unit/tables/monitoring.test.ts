import { tracingChannel } from 'node:diagnostics_channel'
import { describe, expect, it, onTestFinished } from 'vitest'
import { current, traceTables } from '../../../examples/tracing/tracing.js'
import { ClientError } from '../../../src/client/index.js'
import { PermanentError, queue, type Tx, table } from '../../../src/tables/index.js'
import { Inspector } from '../../../src/tables/tools/inspector.js'
import { pass, SharedStore, stopTime } from './support.js'

const layout = { rows: table<number>(), mail: queue<string>(), idle: queue<string>() }
const never = () => new Promise(() => {})

/** Without the name's beginning and the label of the prefix. */
async function scrape(db: { metrics(): Promise<string> }): Promise<Record<string, number>> {
  const lines = (await db.metrics()).matchAll(/^quorate_tables_(\w+)\{prefix=".*?",?(.*)\} (.*)$/gm)
  return Object.fromEntries(
    Array.from(lines, ([, name, labels, value]) => [
      [name, ...(labels!.match(/(?<==")[^"]*/g) ?? [])].join(' '),
      Number(value),
    ]),
  )
}

async function increment({ rows }: Tx<typeof layout>) {
  rows.set('n', ((await rows.get('n')) ?? 0) + 1)
}

describe('the metrics of an instance', () => {
  it('count jobs by state, and the age of the oldest that waits', async () => {
    stopTime()
    const db = new SharedStore().open(layout)
    db.work('mail', (data) => (data === 'bad' ? Promise.reject(new PermanentError()) : never()))
    for (const data of ['bad', 'hangs', 'waits']) {
      await db.write(({ mail }) => mail.add(data))
      await pass(1_000, 250)
    }
    await db.write(({ mail }) =>
      ['a', 'b'].map((data) => mail.add(data, { at: new Date(Date.now() + 60_000) })),
    )
    await pass(2_000)
    expect(await scrape(db)).toMatchObject({
      ...{ 'jobs mail waiting': 1, 'jobs mail delayed': 2, 'jobs mail running': 1 },
      ...{ 'jobs mail dead': 1, 'oldest_job_age_seconds mail': 3 },
      ...{ 'jobs idle waiting': 0, 'oldest_job_age_seconds idle': 0 },
      ...{ 'attempts_total mail threw': 1, 'attempts_total mail returned': 0 },
      ...{ writes_total: 4, conflicts_total: 0, store_up: 1 },
    })
  })

  it('show overdue rows without deleting them, and a cron that nobody runs', async () => {
    stopTime()
    const store = new SharedStore()
    let aheadMs = 0
    const db = store.open(layout, () => Date.now() + aheadMs)
    const worker = db.cron('tick', '* * * * *', () => {})
    await db.write(({ rows }) => ['a', 'b'].map((key) => rows.set(key, 1, { ttlMs: 100_000 })))
    await worker.close()
    const [cron] = await db.crons()
    aheadMs = 130_000
    expect(await scrape(db)).toMatchObject({
      ...{ overdue_rows: 2, overdue_row_age_seconds: 30 },
      'late_cron_age_seconds tick': (db.now() - Number(cron?.nextAt)) / 1_000,
    })
  })

  it('count a conflict with another process', async () => {
    const store = new SharedStore()
    const db = store.open(layout)
    store.commitHooks.push((execute) => store.set('rows/n', '{"row":5}').then(execute))
    await db.write(increment)
    expect(await scrape(db)).toMatchObject({ writes_total: 1, conflicts_total: 1 })
  })

  it.each([1, 2])('count a claim that has run out, with %i attempts', async (attempts) => {
    stopTime()
    const store = new SharedStore()
    const due = new Date(Date.now() - 1).toISOString()
    await store.set('mail/a', JSON.stringify({ due, data: '', attempts: 1, claim: 'killed' }))
    await store.set(`mail~due/${due}/mail/a`, '')
    const db = store.open(layout)
    db.work('mail', () => {}, { attempts })
    await pass(2_000, 250)
    expect(await scrape(db)).toMatchObject({
      'lost_claims_total mail': 1,
      'attempts_total mail returned': attempts - 1,
    })
  })

  it('keep the counters while the store is out of reach', async () => {
    const store = new SharedStore()
    const db = store.open(layout)
    await db.write(increment)
    store.onRequest = () => Promise.reject(new ClientError('Unavailable', 'down'))
    const found = await scrape({ metrics: () => db.metrics({ timeoutMs: 20 }) })
    expect(found).toEqual({ store_up: 0, writes_total: 1, conflicts_total: 0 })
  })
})

it('a queue that has drained is still known as one', async () => {
  stopTime()
  const store = new SharedStore()
  const db = store.open(layout)
  db.work('mail', () => {})
  await db.write(({ mail }) => mail.add('a'))
  await pass(500, 250)
  const drained = { queues: [{ name: 'mail', waiting: 0, running: 0 }], empty: [] }
  expect(await new Inspector(store).overview()).toMatchObject(drained)
})

describe('the tracing channels', () => {
  it('report the runs and the result of a write', async () => {
    const store = new SharedStore()
    const seen: unknown[] = []
    const { asyncEnd } = tracingChannel('quorate.tables.write')
    const note = (message: unknown) => void seen.push(message)
    asyncEnd.subscribe(note)
    onTestFinished(() => void asyncEnd.unsubscribe(note))
    store.commitHooks.push((execute) => store.set('rows/n', '{"row":5}').then(execute))
    const db = store.open(layout)
    await db.write(increment)
    expect(await db.write(() => 7)).toBe(7)
    expect(seen).toEqual([
      { prefix: '/tables/', name: 'increment', runs: 2 },
      { prefix: '/tables/', name: '', runs: 1, result: 7 },
    ])
  })

  it('let the example nest the writes of a handler, and report its error', async () => {
    stopTime()
    const db = new SharedStore().open(layout)
    const ended: string[] = []
    const inside: unknown[] = []
    const stop = traceTables(({ name, parent }, { error = '' }) =>
      ended.push(`${parent?.name ?? ''} > ${name} ${error}`.trim()),
    )
    onTestFinished(stop)
    const send = ({ mail }: Tx<typeof layout>) => {
      inside.push(current.getStore()?.name)
      mail.add('hello')
    }
    await db.write(send)
    db.work('mail', (_data, job) => {
      if (job.attempt === 1) throw new Error('refused')
      return job.finish(increment)
    })
    await pass(3_000, 250)
    stop()
    await db.write(increment)
    expect(inside).toEqual(['write send'])
    expect(ended).toEqual([
      '> write send',
      '> mail #1 Error: refused',
      'mail #2 > write increment',
      '> mail #2',
    ])
  })

  it('name a run of a cron as its handler does', async () => {
    stopTime()
    const [traced, handled]: [string[], string[]] = [[], []]
    const { start } = tracingChannel('quorate.tables.job')
    const note = (message: unknown) => void traced.push(Object(message).id)
    start.subscribe(note)
    onTestFinished(() => void start.unsubscribe(note))
    new SharedStore().open(layout).cron('tick', '* * * * * *', (_at, { id }) => handled.push(id))
    await pass(2_000, 500)
    expect(handled[0]).toMatch(/^tick@/)
    expect(traced).toEqual(handled)
  })

  it('leave no unhandled rejection of a `finish` that is not awaited', async () => {
    stopTime()
    const store = new SharedStore()
    const db = store.open(layout)
    onTestFinished(traceTables(() => {}))
    db.work('mail', (_data, job) => void job.finish(() => Promise.reject(new Error('refused'))))
    await db.write(({ mail }) => mail.add('a'))
    await pass(500, 250)
    expect(store.errors).toMatchObject([{ kind: 'JobFailed' }])
  })

  it('do not make a job a child of the write that has added it', async () => {
    stopTime()
    const db = new SharedStore().open(layout)
    const parents: unknown[] = []
    onTestFinished(traceTables(({ parent }) => parents.push(parent)))
    db.work('mail', () => {})
    for (const data of ['a', 'b']) {
      await db.write(({ mail }) => mail.add(data))
      await pass(1_000, 250)
    }
    expect(parents).toEqual([undefined, undefined, undefined, undefined])
  })
})
