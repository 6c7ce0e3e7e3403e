/** The table and the queue of program.ts as a plain Map. It shares no code with tables, and runs no schema. */
import { isDeepStrictEqual } from 'node:util'
import { type Any, type Call, FAR_MS, INDEXES, perform, type Release, type Row } from './program.ts'

type Parts = readonly (string | number)[]

export interface Stored {
  readonly key: Parts
  readonly row: Row
  /** Its `row` has `data` and `due`. */
  readonly isJob?: true
  readonly ttlMs?: number | undefined
  /** A call that begins later must not see it. */
  readonly expiredBy?: number | undefined
}

export type State = ReadonlyMap<string, Stored>

const without = (row: Row, isOut: (name: string) => boolean): Row =>
  Object.fromEntries(
    Object.entries(row).filter(([name, value]) => value !== undefined && !isOut(name)),
  )
const defined = (row: Row) => without(row, () => false)

function readBy(release: Release, row: Row): Row {
  const { v, mail, euros, team, nick, seen, plan = 'free', role = 'user' } = row
  if (release === 1) {
    if (v !== 1) throw Object.assign(new Error('a newer row'), { kind: 'Invalid' })
    return defined({ v, mail, euros, team, nick })
  }
  const [email, cents] = v === 1 ? [mail, 100 * euros] : [row.email, row.cents]
  const own = release === 3 ? { role, seen } : { role: role === 'owner' ? 'user' : role, nick }
  return defined({ v: 2, email: email?.toLowerCase(), cents, team, plan, ...own })
}

/** Without fields, it returns the row that a rewrite stores. */
export function updatedBy(release: Release, row: Row, fields: Row): Row {
  const before = readBy(release, row)
  const wanted = readBy(release, { ...before, ...fields })
  const isRewrite = Object.keys(fields).length === 0
  const readsRight = (tried: Row) => isDeepStrictEqual(readBy(release, tried), wanted)
  const isReplaced = (name: string) =>
    name in fields && (fields[name] === undefined || name in wanted)
  const unknown = without(row, (name) => name in before || isReplaced(name))
  const upgraded = { ...unknown, ...wanted }
  const withRole = { ...upgraded, ...defined({ role: row.role }) }
  return !isRewrite && !('role' in fields) && readsRight(withRole) ? withRole : upgraded
}

/** Compares as many parts as the bound has. */
function compare(parts: Parts, bound: Parts): number {
  const signs = bound.map((part, at) =>
    typeof part === 'number'
      ? Number(parts[at]) - part
      : Buffer.from(`${parts[at]}`).compare(Buffer.from(part)),
  )
  return Math.sign(signs.find((sign) => sign !== 0) ?? 0)
}

export function select(state: State, on: readonly string[], query: Row, isJob?: true): Stored[] {
  const direction = query.reverse ? -1 : 1
  const signs = {
    equals: [0],
    prefix: [0],
    gt: [1],
    gte: [0, 1],
    lt: [-1],
    lte: [-1, 0],
    after: [direction],
  }
  const partsOf = ({ row, key }: Stored) => [...on.map((name) => row[name]), ...key]
  const isWithin = (parts: Parts) =>
    Object.entries(signs).every(
      ([name, allowed]) => !query[name] || allowed.includes(compare(parts, query[name])),
    )
  return [...state.values()]
    .filter((stored) => stored.isJob === isJob)
    .filter((stored) => !partsOf(stored).includes(undefined) && isWithin(partsOf(stored)))
    .sort((a, b) => direction * compare(partsOf(a), partsOf(b)))
    .slice(0, query.limit)
}

/** Returns what the call sees, or 'Duplicate', and the state after it. `upgrades` counts updates of older rows. */
export async function run(before: State, call: Call, ranAt = Number.POSITIVE_INFINITY) {
  const { release, calledAt } = call
  const state = new Map(before)
  let [upgrades, isOverdue, isAmbiguous] = [0, false, false]
  const find = (on: readonly string[], query: Row) => {
    const found = select(state, on, query)
    isOverdue ||= found.some(({ expiredBy = calledAt }) => expiredBy < calledAt)
    return found
  }
  const at = (key: Parts) => find([], { prefix: key })[0]
  const get = (key: Parts) => at(key) && readBy(release, at(key)!.row)
  const put = (stored: Stored, { ttlMs }: Row) =>
    void state.set(JSON.stringify(stored.key), {
      ...stored,
      ...(ttlMs && { ttlMs, expiredBy: ranAt + ttlMs }),
    })
  const queriesOf = (on: readonly string[]) => ({
    list: (query: Row) => find(on, query).map(({ key, row }) => [key, readBy(release, row)]),
    count: (query: Row) => find(on, query).length,
    keyOf(value: Any) {
      const found = find(on, { prefix: [value] })
      isAmbiguous ||= found.length > 1
      return found[0]?.key
    },
  })
  const users = {
    ...queriesOf([]),
    by: { email: queriesOf(INDEXES.email.on), team: queriesOf(INDEXES.team.on) },
    raw: { get: (key: Parts) => at(key)?.row },
    get,
    set: (key: Parts, row: Row, expiry: Row) => put({ key, row: readBy(release, row) }, expiry),
    delete: (key: Parts) => void state.delete(JSON.stringify(key)),
    update(key: Parts, fields: Row, expiry: Row) {
      const old = at(key)
      if (old === undefined) return undefined
      const updated = updatedBy(release, old.row, fields)
      const isEmpty = Object.keys(fields).length === 0
      put({ ...old, row: isEmpty ? old.row : updated }, expiry)
      if (!isEmpty && old.row.v === 1 && release > 1) upgrades++
      return get(key)
    },
  }
  const jobsIn = ({ state: name, after, limit }: Row) => {
    const query = {
      [name === 'waiting' ? 'lt' : 'gte']: [FAR_MS],
      after: after && [+after.dueAt, after.id],
      limit,
    }
    return select(state, ['due'], query, true)
  }
  const jobs = {
    add(data: unknown, { id, at }: Row) {
      state.set(id, { key: [id], row: { data, due: +at }, isJob: true })
      return id
    },
    cancel: (id: string) => void state.delete(id),
    has: (id: string) => state.has(id),
    list: (query: Row) =>
      jobsIn(query).map(({ key: [id], row }) => ({
        id,
        data: row.data,
        attempts: 0,
        dueAt: new Date(row.due),
      })),
    counts() {
      const [waiting, delayed] = ['waiting', 'delayed'].map(
        (name) => jobsIn({ state: name }).length,
      )
      return { waiting, delayed, running: 0, dead: 0 }
    },
  }
  const seen = await perform({ users, jobs }, call)
  const emails = select(state, INDEXES.email.on, {}).map(({ row }) => row.email)
  const isDuplicate = isAmbiguous || new Set(emails).size < emails.length
  return { state, upgrades, seen: isOverdue ? 'an expired row' : isDuplicate ? 'Duplicate' : seen }
}
