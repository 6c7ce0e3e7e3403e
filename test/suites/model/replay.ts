/** Replays the commits on the model in the order of the store's history, and holds each answer against that. */
import type { Tables } from 'quorate/tables'
import { expect } from 'vitest'
import type { WatchBatch } from '../../../src/client/etcd/watch.js'
import { keyOf } from '../../../src/tables/format/paths.js'
import { decode } from '../../../src/tables/format/values.js'
import { run, type State, select, updatedBy } from './model.ts'
import {
  type Answer,
  type Any,
  type Call,
  type Commit,
  drawn,
  INDEXES,
  SHORT_MS,
} from './program.ts'

export const PREFIX = '/tables/'

interface Change {
  readonly table: string
  readonly key: string
  readonly row: unknown
}

const about = (call: Call) => JSON.stringify({ ...call, steps: drawn(call) })

/** `db` is of the third release. All other instances have ended. Returns what has been compared. */
export async function replay(
  db: Tables<Any>,
  history: AsyncIterable<WatchBatch>,
  answers: readonly Answer[],
) {
  const last = await db.rewrite('users')
  const indexed = await db.write(async ({ users, journal }: Any) => {
    journal.set('end', true)
    return Promise.all(Object.keys(INDEXES).map((name) => users.by[name].list()))
  })
  const counts = {
    commits: 0,
    upgrades: 0,
    expiries: 0,
    rewrites: 0,
    duplicates: 0,
    reads: 0,
    live: 0,
  }
  const states: State[] = [new Map()]
  const commits = new Map<number, Commit & { at: number }>()
  const stored = new Map<string, unknown>()
  for (const changes of await revisionsOf(history)) {
    const journal = changes
      .filter(({ table }) => table === 'journal')
      .map(({ row }) => row as Commit)
    for (const commit of journal) {
      const { state, seen, upgrades } = await run(states.at(-1)!, commit, commit.ranAt)
      expect(commit.seen, about(commit)).toBe(seen)
      expect(commits.get(commit.seed), 'an earlier commit of this write').toBeUndefined()
      commits.set(commit.seed, { ...commit, at: states.push(state) - 1 })
      counts.commits++
      counts.upgrades += upgrades
    }
    for (const { key, row } of changes.filter(({ table }) => table === 'users'))
      if (row === undefined) stored.delete(key)
      else stored.set(key, row)
    if (journal.length === 0) {
      const left = [...states.at(-1)!].filter(
        ([key, { ttlMs }]) => stored.has(key) || ttlMs !== SHORT_MS,
      )
      const state = new Map(left)
      // Only a rewrite puts rows without the journal. Its instance makes no other write meanwhile.
      for (const { key, row } of changes) {
        counts[row === undefined ? 'expiries' : 'rewrites']++
        if (row === undefined) continue
        const old = state.get(key)
        expect(
          old && [updatedBy(2, old.row, {}), updatedBy(3, old.row, {})],
          `a rewrite of ${key}`,
        ).toContainEqual(row)
        state.set(key, { ...old!, row: row as Any })
      }
      states.push(state)
    }
    const wanted = select(states.at(-1)!, [], {}).map(({ key, row }) => [JSON.stringify(key), row])
    expect(Object.fromEntries(stored), journal.map(about).join()).toEqual(
      Object.fromEntries(wanted),
    )
  }
  expect(indexed.map((rows) => rows.map(([key]: Any) => key))).toEqual(
    Object.values(INDEXES).map(({ on }) => select(states.at(-1)!, on, {}).map(({ key }) => key)),
  )
  const refused = last.first.duplicates.map(({ key }) => String(key))
  for (const { key, row, ttlMs } of select(states.at(-1)!, [], {}))
    if (ttlMs !== SHORT_MS && !refused.includes(String(key)))
      expect(row, 'a row after the last rewrite').toEqual(updatedBy(3, row, {}))

  const inOrder = [...commits.values()]
  const acknowledged = new Map(
    answers.flatMap(({ seed, seen, endedAt }) => (seen ? [[seed, endedAt]] : [])),
  )
  const shown = new Map<number, number>()
  for (const answer of answers) {
    const { kind, seed, calledAt, endedAt, seen, error } = answer
    const commit = commits.get(seed)
    const first = inOrder.findLast((one) => acknowledged.get(one.seed)! < calledAt)?.at ?? 0
    if (error === 'Indeterminate') continue
    if (kind === 'write' && error === undefined) {
      expect(commit?.seen, `the commit of ${about(answer)}`).toBe(seen)
      expect(commit!.at, `the place of ${about(answer)}`).toBeGreaterThan(first)
      continue
    }
    expect(commit, `a commit of ${about(answer)}`).toBeUndefined()
    if (error === 'Unavailable') continue
    // It has left no trace in the history, so any state between its call and its answer may explain it.
    const end = inOrder.find((one) => one.calledAt > endedAt)?.at ?? states.length
    let at = shown.get(seed) ?? first
    while (at < end && (await run(states[at]!, answer)).seen !== (seen ?? error)) at++
    expect(at, `no state of its time explains ${about(answer)}`).toBeLessThan(end)
    shown.set(seed, at)
    counts[({ write: 'duplicates', read: 'reads', live: 'live' } as const)[kind]]++
  }
  return counts
}

async function revisionsOf(history: AsyncIterable<WatchBatch>): Promise<Change[][]> {
  const revisions = new Map<number, Change[]>()
  for await (const { events } of history)
    for (const { type, kv } of events) {
      const path = Buffer.from(kv.key).toString('latin1', PREFIX.length)
      if (path === 'journal/end') return [...revisions.values()]
      const [, table] = /^(users|journal)\//.exec(path) ?? []
      if (table === undefined) continue
      const row =
        type === 'put' ? decode(Buffer.from(kv.value).toString(), 'row', undefined, {}) : undefined
      const change = { table, key: JSON.stringify(keyOf(path)), row }
      revisions.set(kv.modRevision, [...(revisions.get(kv.modRevision) ?? []), change])
    }
  throw new Error('the history has no end')
}
