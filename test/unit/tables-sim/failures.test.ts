import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import {
  indexed,
  isQuorateError,
  simulateTables,
  type Tables,
  table,
} from '../../../src/tables/index.js'
import { PROGRAMS } from '../../suites/tables/simulated/programs.ts'
import { failureOf, layout, type Options, only, simulate } from './support.js'

describe('a failure', () => {
  const retrying: Options = {
    seeds: 50,
    clients: 1,
    async client(service) {
      await service.add().catch(() => service.add())
    },
    faults: only('kills'),
    async always({ rows }) {
      assert.ok(((await rows.get('n')) ?? 0) <= 1, 'a client was counted twice')
    },
  }

  it('has the check, the seed and the fault, and its seed alone gives the same story', {
    tags: 'slow',
  }, async () => {
    const error = await failureOf(simulate(retrying))
    expect(isQuorateError(error) && error.kind).toBe('SimulationFailed')
    expect([error.reason, error.cause]).toEqual(['Failed', expect.any(assert.AssertionError)])
    expect(error.message).toContain(
      `seed ${error.seed}: \`always\` has failed: a client was counted twice`,
    )
    expect(error.message).toMatch(
      /commits for client \d: rows 'n' = \d\n.* ! instance \d is killed/,
    )
    expect(error.story.filter((line) => line.includes(' ! '))).toHaveLength(1)
    expect((await failureOf(simulate({ ...retrying, seed: error.seed }))).message).toBe(
      error.message,
    )
  })

  it('is shortened to the clients that it needs, and has what they log', {
    tags: 'slow',
  }, async () => {
    const { message } = await failureOf(
      simulate({
        clients: 20,
        client: (service, { name }) => service.add().then(() => console.log('%s is done', name)),
        atEnd: async (db) => ((await db.read(({ rows }) => rows.get('n'))) ?? 0) < 2,
      }),
    )
    expect(message).toContain('it needs no fault')
    expect(message.match(/calls add\(\)/g)).toHaveLength(2)
    expect(message).toMatch(/logs: client \d+ is done/)
  })

  it('is found by `always` in a state that lasts for one commit', async () => {
    const instance: Options['instance'] = (db) => ({
      async add() {
        await db.write(({ rows }) => rows.set('n', -1))
        await db.write(({ rows }) => rows.delete('n'))
      },
    })
    const run = simulate({
      instance,
      faults: only('clocks'),
      always: async ({ rows }) => (await rows.get('n')) !== -1,
    })
    expect((await failureOf(run)).story.at(-1)).toContain("rows 'n' = -1")
  })

  const wrong = () => assert.fail('wrong')
  const service = { add: async () => {} }
  const starting = (start: (db: Tables<typeof layout>) => unknown): Options => ({
    instance(db) {
      start(db)
      return service
    },
  })
  it.each<[string, string, Options]>([
    ['a start', 'instance 1 has thrown', starting(wrong)],
    ['a timer', 'instance 1 has thrown', starting(() => setTimeout(wrong, 5))],
    ['a tick', 'instance 1 has thrown', starting(() => process.nextTick(wrong))],
    ['a microtask', 'instance 1 has thrown', starting(() => queueMicrotask(wrong))],
    ['a promise that nobody awaits', 'instance 1 has thrown', starting(() => sleep(5).then(wrong))],
    [
      'a read that atEnd does not await',
      'atEnd has thrown',
      { atEnd: (db) => void db.read(({ rows }) => rows.list()).then(wrong) },
    ],
    ['a client', 'client 1 has thrown', { client: wrong }],
    [
      'a method whose client catches it',
      'add on instance',
      { instance: () => ({ add: wrong }), client: ({ add }) => add().catch(() => {}) },
    ],
    [
      'a handler',
      "the handler of job jobs 'a' has thrown",
      {
        setup: (db) => db.write(({ jobs }) => jobs.add('', { id: 'a' })),
        ...starting((db) => db.work('jobs', () => expect('wrong').toBe(''))),
      },
    ],
  ])('comes of an assertion in %s', async (_, text, options) => {
    const { message, reason } = await failureOf(simulate(options))
    expect([reason, message]).toEqual(['Failed', expect.stringMatching(`^seed 1: ${text}.*wrong`)])
  })
})

describe('faults', () => {
  /** Instances that make their own load, and note what they meet. */
  const meeting = async (kind: string) => {
    const met = new Set<string>()
    const { faults } = await simulateTables(layout, {
      seeds: 4,
      instances: 2,
      faults: only(kind),
      outside: () => new Set<string>(),
      async instance(db, { name, signal, outside: started, trueNow }) {
        if (started.has(name)) met.add('a second start')
        started.add(name)
        while (!signal.aborted) {
          await db
            .write(({ rows }) => rows.set(name, trueNow()), { timeoutMs: 500 })
            .catch((error) => met.add(error.kind))
          const from = performance.now()
          await sleep(3_000)
          if (performance.now() - from > 3_001) met.add('a late timer')
          if (Date.now() !== trueNow()) met.add('a wrong time')
        }
      },
    })
    expect(Object.keys(faults).filter((one) => Reflect.get(faults, one) > 0)).toEqual([kind])
    return [...met]
  }

  it.each([
    ['kills', 'a second start'],
    ['pauses', 'a late timer'],
    ['lostAnswers', 'Indeterminate'],
    ['outages', 'Unavailable'],
    ['clocks', 'a wrong time'],
  ])('of the kind %s give the program %s', { tags: 'slow' }, async (kind, what) => {
    const met = await meeting(kind)
    expect(met).toContain(what)
    if (kind === 'kills' || kind === 'clocks') expect(met).toEqual([what])
  })

  it('let no code of a killed instance run, not even at the end of the load', async () => {
    await simulateTables(layout, {
      seeds: 3,
      faults: only('kills'),
      outside: () => new Map<string, object>(),
      async instance(db, { name, signal, outside: latest }) {
        const own = {}
        latest.set(name, own)
        await db.write(({ rows }) => rows.set(name, 1))
        await sleep(1e6, 0, { signal }).finally(() => assert.equal(latest.get(name), own))
      },
    })
  })

  it('crash an instance that does not catch an outage, and it starts again', {
    tags: 'slow',
  }, async () => {
    const run = simulateTables(layout, {
      faults: only('outages'),
      outside: () => ({ starts: 0 }),
      async instance(db, { signal, outside }) {
        for (outside.starts++; !signal.aborted; await sleep(5_000))
          await db.write(({ rows }) => rows.set('n', 1), { timeoutMs: 500 })
      },
      atEnd: (_, { starts }) => starts === 3,
    })
    expect((await failureOf(run)).message).toMatch(/instance \d crashes, since nothing catches/)
  })
})

it('a client is told that it cannot call a nested method', async () => {
  const { message } = await failureOf(
    simulate({ client: (service) => Object(service).users.add() }),
  )
  expect(message).toContain('only the top-level methods of what `instance` returns, not users.add')
})

it('process.exit ends only its instance, and fails the seed elsewhere', async () => {
  const { message } = await failureOf(
    simulate({
      clients: 1,
      faults: only('clocks'),
      instance: () => ({ add: () => process.exit(3) }),
      atEnd: () => process.exit(),
    }),
  )
  expect(message).toMatch(/^seed 1: atEnd calls process.exit\(0\)/)
  expect(message).toMatch(/instance \d calls process.exit\(3\)\n.*client 1 gets Indeterminate/)
})

it('a deploy runs both versions side by side, and its index comes only with it', {
  tags: 'slow',
}, async () => {
  const users = table<{ team: string }>()
  const met = new Set<string>()
  await simulateTables(
    { users },
    {
      seeds: 2,
      faults: only('clocks'),
      async instance(db, { name, signal }) {
        for (let nth = 0; !signal.aborted; await sleep(2_000)) {
          await db.write(({ users }) => users.set(`${name} ${nth++}`, { team: 'red' }))
          met.add(`${(await db.indexes()).length} indexes`)
        }
      },
      deploy: {
        layout: { users: indexed(users, { team: { on: ['team'] } }), more: table() },
        instance() {},
      },
      always: async ({ more }) => (await more.count()) === 0,
      atEnd: (db) =>
        db.read(async ({ users }) => (await users.by.team.count()) === (await users.count())),
    },
  )
  expect([...met]).toEqual(['0 indexes', '1 indexes'])
})

// `.ci/long simulated-tables` has a thousand seeds of each, and their mistakes.
describe.each(Object.entries(PROGRAMS))('the program %s', (_, { simulate }) => {
  it('passes', { tags: 'slow' }, async () => {
    expect((await simulate({ seeds: 3 })).commits).toBeGreaterThan(10)
  })
})
