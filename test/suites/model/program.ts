/** Three releases of a program whose transactions are random. A seed says what one does, on tables or on the model. */
import fc from 'fast-check'
import { indexed, queue, type Tables, table } from 'quorate/tables'
import { z } from 'zod'

// biome-ignore lint/suspicious/noExplicitAny: one program runs on three layouts and on the model
export type Any = any
export type Row = Record<string, Any>
export type Release = 1 | 2 | 3

export const SHORT_MS = 200
/** Jobs are due long before a run or long after it, so that the time of a call does not decide their state. */
export const FAR_MS = 1e14
export const INDEXES = { email: { on: ['email'], unique: true }, team: { on: ['team', 'cents'] } }

const team = z.string()
const nick = z.string().optional()
const First = z.object({
  v: z.literal(1),
  mail: z.string().optional(),
  euros: z.number(),
  team,
  nick,
})
const Second = z.object({
  v: z.literal(2),
  email: z.string().toLowerCase().optional(),
  cents: z.number(),
  team,
  nick,
  plan: z.string().default('free'),
  role: z.enum(['user', 'admin']).catch('user'),
})
const Third = Second.omit({ nick: true }).extend({
  role: z.enum(['user', 'admin', 'owner']).catch('user'),
  seen: z.object({ at: z.date() }).optional(),
})
const upgrade = (row: Row) => ({ ...row, v: 2, email: row.mail, cents: 100 * row.euros })
const SCHEMAS = {
  1: First,
  2: z.union([Second, First.transform((row) => Second.parse(upgrade(row)))]),
  3: z.preprocess((row: Row) => (row.v === 1 ? upgrade(row) : row), Third),
}

/** The first release declares no index, and has to keep those of the others. */
export function layoutOf(release: Release): Any {
  const users = table<Row>(SCHEMAS[release])
  return {
    journal: table(),
    jobs: queue(),
    users: release === 1 ? users : indexed(users, INDEXES as Any),
  }
}

const one = fc.constantFrom
const some = (fields: Record<string, fc.Arbitrary<unknown>>, most: number) =>
  fc
    .tuple(fc.record(fields), fc.subarray(Object.keys(fields), { maxLength: most }))
    .map(([all, names]) => Object.fromEntries(names.map((name) => [name, all[name]])))
const key = fc.tuple(one('', 'a', 'a/b', 'a#', 'é', '😀'), one(-1, 2, 10))
const address = fc.tuple(one('u', 'U'), fc.nat(11)).map((parts) => parts.join(''))
const teams = one('red', 'reddish', 'blü')
const cents = one(-100, 0, 300, 1_000)
const common = { team: teams, nick: one('A', 'B', undefined) }
const email = fc.option(address, { nil: undefined, freq: 2 })
const later = { ...common, email, cents, plan: one('pro', undefined) }
const FIELDS = {
  1: { ...common, mail: email, euros: one(-1, 3, 10) },
  2: { ...later, role: one('user', 'admin') },
  3: { ...later, role: one('admin', 'owner'), seen: one({ at: new Date(-1) }, undefined) },
}

/** A step is the name of a method of the table or the queue, and its arguments. */
function stepsOf(release: Release, isWrite: boolean): fc.Arbitrary<[string, ...unknown[]][]> {
  const step = (name: string, ...args: fc.Arbitrary<unknown>[]) =>
    fc.tuple(fc.constant(name), ...args)
  const rangeOf = (whole: fc.Arbitrary<unknown[]>) => {
    const bound = fc.oneof(
      whole,
      whole.map(([first]) => [first]),
    )
    return { equals: bound, prefix: bound, gt: bound, gte: bound, lt: bound, lte: bound }
  }
  const [keys, values] = [rangeOf(key), rangeOf(fc.tuple(teams, cents))]
  const page = { limit: one(0, 1, 3), reverse: one(true) }
  const steps = [
    step('get', key),
    step('raw.get', key),
    step('list', some({ ...keys, ...page, after: key }, 3)),
    step('count', some(keys, 2)),
  ]
  if (release > 1)
    steps.push(
      step('by.team.list', some({ ...values, ...page }, 3)),
      step('by.team.count', some(values, 2)),
      step('by.email.keyOf', address),
    )
  const expiry = one({}, {}, {}, { ttlMs: SHORT_MS }, { ttlMs: 1e10 })
  const set = step(
    'set',
    key,
    fc.record<Row>({ v: one(Math.min(release, 2)), ...FIELDS[release] }),
    expiry,
  )
  const update = step('update', key, some(FIELDS[release], 3), expiry)
  if (isWrite) steps.push(set, set, update, update, update, update, step('delete', key))
  const id = one('a', 'a#', 'b', 'c', 'é')
  const at = one(1, 2, FAR_MS, FAR_MS + 1).map((ms) => new Date(ms))
  const add = step('jobs.add', one<unknown>(7, { at: new Date(-1) }), fc.record({ id, at }))
  const after = fc.option(fc.record({ id, dueAt: at }), { freq: 2 })
  const list = step(
    'jobs.list',
    fc.record({ state: one('waiting', 'delayed'), limit: one(1, 9), after }),
  )
  const ofJobs = isWrite
    ? [add, add, step('jobs.cancel', id), step('jobs.has', id)]
    : [list, list, step('jobs.counts')]
  const both = fc.tuple(
    fc.array(fc.oneof(...steps), { minLength: 1, maxLength: 4 }),
    fc.array(fc.oneof(...ofJobs), { maxLength: 1 }),
  )
  return fc.noBias(both.map((lists) => lists.flat()))
}
const STEPS = ([1, 2, 3] as const).map((release) => [
  stepsOf(release, false),
  stepsOf(release, true),
])

export interface Call {
  readonly kind: 'write' | 'read' | 'live'
  readonly release: Release
  /** No two calls of a run have the same. */
  readonly seed: number
  readonly calledAt: number
}

/** `seen` is what the steps have returned, and `error` the kind of a rejection. */
export type Answer = Call & {
  readonly endedAt: number
  readonly seen?: string
  readonly error?: string
}
/** Each write adds one to the journal. Nothing reads that table, so it causes no conflict. */
export type Commit = Call & { readonly ranAt: number; readonly seen: string }

export function drawn({ release, kind, seed }: Call) {
  return fc.sample(STEPS[release - 1]![Number(kind === 'write')]!, { seed, numRuns: 1 })[0]!
}

export async function perform({ users, jobs }: Any, call: Call): Promise<string> {
  const seen = []
  for (const [name, ...args] of drawn(call))
    try {
      seen.push(
        await name.split('.').reduce((holder, part) => holder[part], { ...users, jobs })(...args),
      )
    } catch (error) {
      // The first release cannot read the rows of the others.
      if (Object(error).kind !== 'Invalid') throw error
      seen.push('Invalid')
    }
  return JSON.stringify(seen, function canonical(this: Row, name, value) {
    if (this[name] instanceof Date) return { date: value }
    const isObject = typeof value === 'object' && value !== null && !Array.isArray(value)
    return isObject ? Object.fromEntries(Object.entries(value).sort()) : value
  })
}

export async function answerTo(db: Tables<Any>, call: Call): Promise<Answer> {
  const write = async (tx: Any) => {
    const seen = await perform(tx, call)
    tx.journal.set(call.seed, { ...call, seen, ranAt: db.now() })
    return seen
  }
  const done = call.kind === 'write' ? db.write(write) : db.read((view) => perform(view, call))
  const outcome = await done.then(
    (seen) => ({ seen }),
    (error) => ({ error: error.kind ?? String(error) }),
  )
  return { ...call, ...outcome, endedAt: db.now() }
}

/** Follows a live query until the tables are closed. */
export async function follow(db: Tables<Any>, call: Call, report: (answer: Answer) => void) {
  for await (const seen of db.watch((view) => perform(view, call)))
    report({ ...call, seen, endedAt: db.now() })
}
