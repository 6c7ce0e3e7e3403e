/** A bank: transfers, deposits that a job credits, notices to the payee, and a fee by a cron. */
import assert from 'node:assert/strict'
import {
  queue,
  type SeedOptions,
  simulateTables,
  type Tables,
  type Tx,
  table,
} from 'quorate/tables'
import { mayPass } from './support.ts'

export const MISTAKES = [
  'transfers in two writes',
  'credits by db.write in place of job.finish',
  'takes Indeterminate for a failure',
  'notifies inside the function',
] as const
type Mistake = (typeof MISTAKES)[number]

const OWNERS = ['ada', 'ben', 'cleo']
const OPENING = 100
const layout = {
  accounts: table<number>(),
  transfers: table<{ from: string; to: string; cents: number }>(),
  deposits: table<number>(),
  credits: queue<{ to: string; cents: number }>(),
  notices: queue<string>(),
}
type Bank = Tx<typeof layout>

async function add({ accounts }: Bank, owner: string, cents: number): Promise<void> {
  accounts.set(owner, ((await accounts.get(owner)) ?? 0) + cents)
}

function start(db: Tables<typeof layout>, notified: Set<string>, mistake?: Mistake) {
  db.work('notices', (transfer) => notified.add(transfer))
  db.work('credits', ({ to, cents }, job) => {
    const credit = (tx: Bank) => add(tx, to, cents)
    return mistake === 'credits by db.write in place of job.finish'
      ? db.write(credit)
      : job.finish(credit)
  })
  db.cron('fee', '*/30 * * * * *', (_, job) =>
    job.finish(async (tx) => {
      await add(tx, 'ada', -1)
      await add(tx, 'bank', 1)
    }),
  )
  async function move(id: string, from: string, to: string, cents: number): Promise<boolean> {
    const isSplit = mistake === 'transfers in two writes'
    const isDone = await db.write(async (tx) => {
      if (((await tx.accounts.get(from)) ?? 0) < cents) return false
      await add(tx, from, -cents)
      if (!isSplit) await add(tx, to, cents)
      tx.transfers.set(id, { from, to, cents })
      if (mistake === 'notifies inside the function') notified.add(id)
      else tx.notices.add(id)
      return true
    })
    if (isDone && isSplit) await db.write((tx) => add(tx, to, cents))
    return isDone
  }
  return {
    deposit: (id: string, to: string, cents: number) =>
      db.write(({ deposits, credits }) => {
        deposits.set(id, cents)
        credits.add({ to, cents })
      }),
    async transfer(id: string, from: string, to: string, cents: number) {
      try {
        return (await move(id, from, to, cents)) ? 'done' : 'declined'
      } catch (error) {
        if (mistake === 'takes Indeterminate for a failure' && mayPass(error)) return 'declined'
        throw error
      }
    },
  }
}

export const simulate = (options: SeedOptions, mistake?: Mistake) =>
  simulateTables(layout, {
    ...options,
    outside: () => ({ notified: new Set<string>(), told: new Map<string, string>() }),
    setup: (db) => db.write(({ accounts }) => OWNERS.map((one) => accounts.set(one, OPENING))),
    instance: (db, { outside }) => start(db, outside.notified, mistake),
    async client(bank, { name, draw, outside }) {
      const [from, to, cents] = [draw.pick(OWNERS), draw.pick(OWNERS), draw.int(1, 80)]
      if (draw.chance(0.3)) await bank.deposit(name, to, cents)
      else outside.told.set(name, await bank.transfer(name, from, to, cents))
    },
    async atEnd(db, { notified, told }) {
      const sum = (rows: [string, number][]) => rows.reduce((all, [, cents]) => all + cents, 0)
      const [held, paidIn, made] = await db.read(async ({ accounts, deposits, transfers }) => [
        sum(await accounts.list()),
        sum(await deposits.list()) + OWNERS.length * OPENING,
        new Map(await transfers.list()),
      ])
      assert.ok(held === paidIn, `the accounts hold ${held} cents, and ${paidIn} were paid in`)
      for (const [id, answer] of told)
        assert.ok(made.has(id) === (answer === 'done'), `${id} was wrongly told "${answer}"`)
      for (const id of notified) assert.ok(made.has(id), `the notice for ${id} has no transfer`)
      for (const id of made.keys()) assert.ok(notified.has(id), `${id} has no notice`)
    },
  })
