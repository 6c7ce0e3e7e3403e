import { setTimeout as sleep } from 'node:timers/promises'
import { DuplicateError, simulateTables } from 'quorate/tables'
import { describe, expect, it } from 'vitest'
import * as accounts from '../../../examples/accounts/accounts.js'
import * as cron from '../../../examples/cron/cron.js'
import * as ordered from '../../../examples/ordered-jobs/ordered-jobs.js'
import * as priorities from '../../../examples/priorities/priorities.js'
import * as paced from '../../../examples/rate-limit/paced-jobs.js'
import * as limit from '../../../examples/rate-limit/rate-limit.js'
import * as seats from '../../../examples/seats/seats.js'
import { retried } from '../../suites/tables/simulated/support.ts'

const seeds = process.env.QUORATE_TESTS === 'all' ? 100 : 3

describe('under simulated faults', { tags: 'slow' }, () => {
  it('seats: a seat is sold once, and each sale is mailed', async () => {
    await simulateTables(seats.layout, {
      seeds,
      outside: () => ({ mailed: new Set<string>(), told: new Map<string, string>() }),
      instance(db, { outside }) {
        db.work('mail', ({ to }) => outside.mailed.add(to))
        return {
          hold: (id: string, email: string) => db.write((tx) => seats.hold(tx, id, email)),
          buy: (id: string, email: string) => db.write((tx) => seats.buy(tx, id, email)),
        }
      },
      async client(office, { name, draw, outside }) {
        const id = `A${draw.int(1, 4)}`
        try {
          await office.hold(id, name)
          await retried(() => office.buy(id, name))
          outside.told.set(name, id)
        } catch (error) {
          if (!(error instanceof seats.Declined)) throw error
        }
      },
      async atEnd(db, { mailed, told }) {
        await sleep(600_000)
        const sold = await db.read((view) => view.seats.list())
        for (const [name, id] of told) expect(new Map(sold).get(id)?.email).toBe(name)
        expect(new Set(sold.map(([, { email }]) => email))).toEqual(mailed)
      },
    })
  })

  it('accounts: an address has one user, who is welcomed, and a live page follows', async () => {
    await simulateTables(accounts.layout, {
      seeds,
      startAt: new Date('2030-01-01T07:59:45Z'),
      outside: () => ({ sent: new Set<string>(), totals: new Map<string, number>() }),
      instance(db, { name, outside }) {
        accounts.start(db, (to) => outside.sent.add(to))
        void (async () => {
          for await (const { total } of accounts.watchTeam(db, 'red'))
            outside.totals.set(name, total)
        })()
        return {
          signUp: (email: string) =>
            db.write((tx) => accounts.signUp(tx, { email, name: 'A', team: 'red' })),
        }
      },
      async client(app, { draw }) {
        const email = `user${draw.int(1, 4)}@example.org`
        await retried(() => app.signUp(email)).catch((error) =>
          expect(error).toBeInstanceOf(DuplicateError),
        )
      },
      async atEnd(db, { sent, totals }) {
        const emails = (await db.read(({ users }) => users.list())).map(([, { email }]) => email)
        // With three attempts, faults may use up those of a mail. It is then kept as dead.
        const dead = (await db.read(({ mail }) => mail.dead())).map(({ data }) => Object(data).to)
        expect([...new Set([...sent, ...dead])].sort()).toEqual(
          ['team@example.org', ...emails].sort(),
        )
        expect([...totals.values()]).toEqual(Array(3).fill(emails.length))
      },
    })
  })

  it('cron: each report is for its planned time, and none is stored again', async () => {
    await simulateTables(cron.layout, {
      seeds,
      outside: () => new Map<string, string>(),
      instance: (db) => void cron.runCron(db, '*/15 * * * * *', () => crypto.randomUUID()),
      async always({ reports }, seen) {
        for (const [time, text] of await reports.list()) {
          expect([Date.parse(time) % 15_000, seen.get(time) ?? text]).toEqual([0, text])
          seen.set(time, text)
        }
      },
      atEnd: (db, seen) => db.now() - Date.parse([...seen.keys()].at(-1) ?? '') < 20_000,
    })
  })

  it('ordered jobs: the events of a key begin in the order of their commits', async () => {
    await simulateTables(ordered.layout, {
      seeds,
      outside: () => ({ committed: new Set<string>(), begun: new Set<string>() }),
      instance(db, { outside }) {
        ordered.workInOrder(db, (_, event) => sleep(2_000, outside.begun.add(event)))
        return {
          add: (key: string, event: string) => db.write((tx) => ordered.enqueue(tx, key, event)),
        }
      },
      client(app, { name, draw }) {
        const key = draw.pick(['a', 'b'])
        return app.add(key, `${key} ${name}`)
      },
      async always({ events }, { committed }) {
        for (const [, event] of await events.list()) committed.add(event)
      },
      atEnd(_, { committed, begun }) {
        const byKey = (events: Set<string>) =>
          [...events].sort((a, b) => a.charCodeAt(0) - b.charCodeAt(0))
        expect(byKey(begun)).toEqual(byKey(committed))
      },
    })
  })

  it('priorities: an urgent mail passes those that wait, also with wrong clocks', async () => {
    let prioritiesMax = 0
    await simulateTables(priorities.layout, {
      seeds,
      outside: () => ({ added: 0 }),
      instance: (db) => ({
        add: (priority: 'urgent' | 'high' | 'normal') =>
          db.write((tx) => priorities.addMail(tx, priority, priority, db.now())),
      }),
      async client(app, { draw, outside }) {
        await app.add(draw.pick(['urgent', 'high', 'normal']))
        outside.added++
      },
      async atEnd(db, { added }) {
        const ranks: number[] = []
        db.work('mail', (text) => ranks.push(['urgent', 'high', 'normal'].indexOf(text)))
        await sleep(10_000)
        expect(ranks.length).toBeGreaterThanOrEqual(added)
        expect(ranks).toEqual(ranks.toSorted())
        prioritiesMax = Math.max(prioritiesMax, new Set(ranks).size)
      },
    })
    expect(prioritiesMax).toBe(3)
  })

  it('rate limit: all instances together admit a burst, and one call for each refill', async () => {
    await simulateTables(limit.layout, {
      seeds,
      faults: { clocks: false },
      outside: () => ({ admitted: 0, from: Date.now() }),
      instance: (db) => ({ admit: () => limit.admit(db, 'ada', { burst: 2, refillMs: 10_000 }) }),
      async client(app, { outside }) {
        if ((await app.admit()) === 0) outside.admitted++
        expect(outside.admitted).toBeLessThanOrEqual(2 + (Date.now() - outside.from) / 10_000)
      },
    })
  })

  it('paced jobs: all are sent, and never more than the rate has allowed', async () => {
    await simulateTables(paced.layout, {
      seeds,
      faults: { clocks: false },
      outside: () => ({ sent: [] as string[], from: Date.now() }),
      setup: (db) => db.write(({ messages }) => [...'abcd'].map((text) => messages.add(text))),
      instance(db, { outside: { sent, from } }) {
        paced.workPaced(db, 0.2, (text) =>
          expect(sent.push(text)).toBeLessThanOrEqual(1 + (Date.now() - from) / 5_000),
        )
      },
      atEnd: (_, { sent }) => new Set(sent).size === 4,
    })
  })
})
