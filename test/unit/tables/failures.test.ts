/** Time limits, pauses and dead jobs. */
import { describe, expect, it } from 'vitest'
import {
  type Job,
  PermanentError,
  queue,
  table,
  testTables,
  type WorkOptions,
} from '../../../src/tables/index.js'
import { stackOf } from '../../../src/tables/jobs/failures.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred, pass, SharedStore, stopTime } from './support.js'

const layout = { rows: table<number>(), jobs: queue<string>() }
const HOUR = 3_600_000
const refuse = () => Promise.reject(new Error('refused'))

/** Adds jobs, and notes when each attempt starts. */
async function started(options: WorkOptions, handler: (job: Job<typeof layout>) => unknown, n = 1) {
  stopTime()
  const errors: Error[] = []
  const db = testTables(layout, { onError: (error) => errors.push(error) })
  const [from, starts] = [db.now(), [] as number[]]
  await db.write(({ jobs }) => upTo(n).map((id) => jobs.add('mail', { id: String(id) })))
  db.work('jobs', (_data, job) => [starts.push(db.now() - from), handler(job)][1], options)
  return { db, errors, from, starts, dead: () => db.read(({ jobs }) => jobs.dead()) }
}

describe('a time limit', () => {
  it('fails the attempt, aborts its signal and frees its place', async () => {
    const signals: AbortSignal[] = []
    const hang = ({ signal }: Job<typeof layout>) => new Promise(() => signals.push(signal))
    const { starts, errors, dead } = await started({ timeoutMs: 20_000, attempts: 2 }, hang)
    await pass(45_000, 1_000)
    expect(starts).toEqual([0, 21_000])
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true])
    expect(errors).toMatchObject([{ kind: 'JobFailed' }, { kind: 'JobDead' }])
    expect(await dead()).toMatchObject([{ error: 'the handler took more than 20000 ms' }])
  })

  it('lets no handler finish the job after it', async () => {
    const [woken, late] = [deferred(), deferred<unknown>()]
    const { db, errors } = await started({ timeoutMs: 5_000 }, async ({ attempt, finish }) => {
      if (attempt > 1) return new Promise(() => {})
      await woken.promise
      return late.resolve(finish(({ rows }) => rows.set('a', 1)).catch((error) => error.message))
    })
    await pass(7_000, 1_000)
    woken.resolve()
    expect(await late.promise).toMatch('no longer has the job')
    expect(await db.read(({ rows }) => rows.list())).toEqual([])
    expect(errors).toMatchObject([{ kind: 'JobFailed' }])
  })

  it('leaves a handler alone that ends in time', async () => {
    let signal: AbortSignal | undefined
    const { starts, errors } = await started({ timeoutMs: 1_000 }, (job) => {
      signal = job.signal
    })
    await pass(5_000, 1_000)
    expect([starts, errors, signal?.aborted]).toEqual([[0], [], false])
  })

  it('does not apply after the worker is closed', async () => {
    stopTime()
    const store = new SharedStore()
    const db = store.open(layout)
    db.work('jobs', () => new Promise(() => {}), { timeoutMs: 10_000 })
    await db.write(({ jobs }) => jobs.add(''))
    await pass(1_000, 250)
    void db.close({ graceMs: 0 })
    await pass(15_000, 1_000)
    expect(store.errors).toEqual([])
  })
})

describe('the pauses', () => {
  it.each<[string, WorkOptions['backoffMs'], number[]]>([
    ['double by default', undefined, [0, 1_000, 3_000, 7_000]],
    ['may be fixed', 500, [0, 500, 1_000, 1_500]],
    ['may be none', 0, [0, 0, 0, 0]],
    ['may depend on the attempt', (attempt) => attempt * 10, [0, 10, 30, 60]],
    ['may depend on the error', (_attempt, error) => String(error).length, [0, 14, 28, 42]],
    ['may be left to the default', (n) => (n === 2 ? 5 : undefined), [0, 1_000, 1_005, 5_005]],
  ])('%s', async (_name, backoffMs, expected) => {
    const { db, starts } = await started({ backoffMs, attempts: 4 }, refuse)
    await db.advance(HOUR)
    expect(starts).toEqual(expected)
  })

  it('are spread by jitter, and never shortened', async () => {
    const options = { backoffMs: 10_000, jitter: 0.5, attempts: 2 }
    const { db, starts } = await started(options, refuse, 20)
    await db.advance(HOUR)
    const seconds = starts.slice(20)
    expect(seconds.filter((ms) => ms >= 10_000 && ms <= 15_000)).toHaveLength(20)
    expect(new Set(seconds).size).toBeGreaterThan(10)
  })

  it.each([
    [() => Number.NaN, 'its result must be a finite, non-negative number, got NaN'],
    [() => JSON.parse('{'), 'JSON'],
    [() => Object(refuse()), 'must not be async'],
  ])('are the default if the function fails', async (backoffMs, why) => {
    const { db, starts, errors } = await started({ backoffMs, attempts: 2 }, refuse)
    await db.advance(HOUR)
    expect(starts).toEqual([0, 1_000])
    expect(errors[0]?.message).toMatch(new RegExp(`^jobs "0": backoffMs failed: .*${why}`))
  })
})

describe('a dead job', () => {
  it('follows a permanent error at once, and has its time and stacks', async () => {
    class NoMailbox extends PermanentError {}
    const { db, errors, from, dead } = await started({}, function deliver() {
      throw new NoMailbox('no mailbox', { cause: new RangeError('550') })
    })
    await db.advance(HOUR)
    expect(errors).toMatchObject([{ kind: 'JobDead' }])
    const stack = expect.stringMatching(/no mailbox\n.* deliver [\s\S]*Caused by: RangeError: 550/)
    expect(await dead()).toEqual([
      { id: '0', data: 'mail', attempts: 1, error: 'no mailbox', failedAt: new Date(from), stack },
    ])
  })

  it('has the name of an error without a message', async () => {
    const { db, dead } = await started({}, () => Promise.reject(new PermanentError()))
    await db.advance(0)
    expect(await dead()).toMatchObject([{ error: 'PermanentError' }])
  })

  it('expires, unless it is retried before', async () => {
    const { db, dead } = await started({ attempts: 1, deadTtlMs: HOUR }, refuse, 2)
    await db.advance(HOUR - 1)
    await db.write(({ jobs }) => jobs.retry('1'))
    await db.advance(1)
    expect(await dead()).toMatchObject([{ id: '1' }])
    await db.advance(HOUR)
    expect(await dead()).toEqual([])
  })

  it('is one of a full batch whose claims have run out', async () => {
    stopTime()
    const store = new SharedStore()
    const due = new Date().toISOString()
    for (const id of upTo(80)) {
      await store.set(`jobs/${id}`, JSON.stringify({ due, data: '', attempts: 1, claim: 'old' }))
      await store.set(`jobs~due/${due}/jobs/${id}`, '')
      await store.set(`jobs~dead/${id}`, '{"expires":"2100-01-01T00:00:00.000Z","data":""}')
    }
    store.open(layout).work('jobs', () => {}, { attempts: 1, concurrency: 100, deadTtlMs: HOUR })
    await pass(3_000, 250)
    expect(store.errors.map((error) => Object(error).kind)).toEqual(Array(80).fill('JobDead'))
  })

  it('has a stack of limited length', () => {
    const circular = new Error('x'.repeat(10_000))
    circular.cause = circular
    expect(stackOf(circular)).toHaveLength(4_000)
    expect(stackOf(circular)).toMatch(/\n +at /)
    expect([stackOf('text'), stackOf(null)]).toEqual([undefined, undefined])
  })
})

it.each([
  [{ timeoutMs: 0 }, 'jobs: timeoutMs must be above 0, got 0'],
  [{ deadTtlMs: '7d' }, "jobs: deadTtlMs must be above 0, got '7d'"],
  [{ backoffMs: -1 }, 'jobs: backoffMs must be a finite, non-negative number, got -1'],
  [{ jitter: 50 }, 'jobs: jitter must be between 0 and 1, got 50'],
])('refuses a worker with %o', (options, message) => {
  expect(() => testTables(layout).work('jobs', () => {}, options as WorkOptions)).toThrow(message)
})

describe('a handler that throws', () => {
  function revoked(): object {
    const { proxy, revoke } = Proxy.revocable({}, {})
    revoke()
    return proxy
  }
  const withMessage = (message: unknown) => Object.assign(new Error(), { message })
  const UNREADABLE = 'the thrown value cannot be read'

  it.each<[string, () => unknown, string]>([
    ['an object as the message', () => withMessage({ to: 'no address' }), "{ to: 'no address' }"],
    ['a number as the message', () => withMessage(422), '422'],
    ['a revoked Proxy', revoked, UNREADABLE],
    ['a revoked Proxy as the cause', () => new Error('x', { cause: revoked() }), UNREADABLE],
    ['a promise', () => new Promise(() => {}), UNREADABLE],
  ])('%s fails an ordinary attempt', async (_name, thrown, error) => {
    const { starts, errors, dead } = await started({ attempts: 2, backoffMs: 2_000 }, () => {
      throw thrown()
    })
    await pass(3_000, 1_000)
    expect(starts).toEqual([0, 2_000])
    expect(errors.map((one) => Object(one).kind)).toEqual(['JobFailed', 'JobDead'])
    expect(await dead()).toMatchObject([{ error }])
  })
})
