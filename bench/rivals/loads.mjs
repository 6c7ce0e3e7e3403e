// The work that each store gets. `begin` returns the `step` that each caller repeats, and may return an `end`.
// A step that stands for several operations returns their number. Each load checks what it reads.
import assert from 'node:assert/strict'

export const ROWS = 10_000
/** The most callers of any load. */
export const CALLERS = 32
const PAGE_ROWS = 100
const JOBS_PER_CALLER = 8
const VIEWERS = 1_000
const TEAM_ROWS = 20
const BATCH_ROWS = 1_000

export const keyOf = (id) => `user${String(id).padStart(5, '0')}`
/** About 100 bytes of JSON. */
export const rowOf = (id) => ({
  id,
  visits: 0,
  email: `user${id}@example.org`,
  about: 'a'.repeat(40),
})
export const teamOf = (id) => id % (ROWS / TEAM_ROWS)
export const together = (length, work) => Promise.all(Array.from({ length }, (_, at) => work(at)))
const idBelow = (end) => Math.floor(Math.random() * end)
const visited = (row) => ({ ...row, visits: row.visits + 1 })

/** Beside Redis and Postgres. */
export const SERVER_LOADS = {
  'read-1': { label: 'read, one caller', callers: 1, begin: reads('get') },
  'read-32': { label: 'read, 32 callers', callers: CALLERS, begin: reads('get') },
  'stale-1': { label: 'stale read, one caller', callers: 1, begin: reads('getStale') },
  'stale-32': { label: 'stale read, 32 callers', callers: CALLERS, begin: reads('getStale') },
  list: { label: 'list of 100 rows', callers: 1, begin: lists },
  'update-1': { label: 'update, one caller', callers: 1, begin: updates },
  'update-32': { label: 'update, 32 callers', callers: CALLERS, begin: updates },
  counter: { label: 'one counter, 32 callers', callers: CALLERS, begin: increments },
  'jobs-1': { label: 'job, one at a time', callers: 1, begin: jobs(1) },
  'jobs-32': { label: 'job, 32 at a time', callers: 1, begin: jobs(CALLERS) },
  viewers: { label: 'change with 1,000 viewers', callers: 1, begin: viewers },
}

/** Beside SQLite. A load with `isOnce` takes one step in each turn. */
export const LOCAL_LOADS = {
  'read-1': SERVER_LOADS['read-1'],
  'read-32': SERVER_LOADS['read-32'],
  lookup: { label: 'lookup in an index', callers: 1, begin: lookups },
  team: { label: '20 rows by an index', callers: 1, begin: teams },
  scan: { label: 'scan, for each row', callers: 1, begin: scans },
  'update-1': SERVER_LOADS['update-1'],
  'update-32': SERVER_LOADS['update-32'],
  load: { label: 'loading, for each row', callers: 1, begin: loading, isOnce: true },
  fill: { label: 'filling an index, for each row', callers: 1, begin: filling, isOnce: true },
}
export const LOADS = { ...SERVER_LOADS, ...LOCAL_LOADS }

function reads(method) {
  return (store, callers) => ({
    async step() {
      const id = idBelow(ROWS)
      assert.equal((await store[method](keyOf(id), callers > 1)).id, id)
    },
  })
}

function lists(store) {
  return {
    async step() {
      const id = idBelow(ROWS - PAGE_ROWS)
      const rows = await store.list(keyOf(id), PAGE_ROWS)
      assert.equal(rows[PAGE_ROWS - 1].id, id + PAGE_ROWS)
    },
  }
}

function lookups(store) {
  return {
    async step() {
      const id = idBelow(ROWS)
      assert.equal((await store.byEmail(rowOf(id).email)).id, id)
    },
  }
}

function teams(store) {
  return {
    step: async () => assert.equal((await store.byTeam(teamOf(idBelow(ROWS)))).length, TEAM_ROWS),
  }
}

function scans(store) {
  return {
    async step() {
      assert.equal(await store.sumOfIds(), (ROWS * (ROWS - 1)) / 2)
      return ROWS
    },
  }
}

async function loading(store) {
  const table = await store.newTable()
  return { step: () => load(table), end: table.close }
}

async function filling(store) {
  const table = await store.newTable()
  await load(table)
  return {
    async step() {
      assert.equal(await table.index(), ROWS)
      return ROWS
    },
    end: table.close,
  }
}

async function load(table) {
  for (let from = 0; from < ROWS; from += BATCH_ROWS) {
    const ids = Array.from({ length: BATCH_ROWS }, (_, at) => from + at)
    await table.insert(ids.map((id) => [keyOf(id), rowOf(id)]))
  }
  return ROWS
}

/** The program reads a row, computes the new one and writes it, in one transaction. */
function updates(store) {
  return {
    step: async (caller) => void (await store.update(keyOf(idBelow(ROWS)), visited, caller)),
  }
}

async function increments(store) {
  let expected = await store.increment()
  return {
    async step() {
      expected++
      await store.increment()
    },
    end: async () => assert.equal(await store.increment(), expected + 1, 'the counter'),
  }
}

/** In each step, 32 callers add jobs one by one while a worker runs them. */
function jobs(concurrency) {
  return async (store) => {
    const open = new Set()
    let [next, repeated, drained] = [0, 0, null]
    const stop = await store.work(({ id }) => {
      if (!open.delete(id)) repeated++
      if (open.size === 0) drained.resolve()
    }, concurrency)
    return {
      async step() {
        const ids = Array.from({ length: CALLERS * JOBS_PER_CALLER }, () => next++)
        for (const id of ids) open.add(id)
        drained = Promise.withResolvers()
        await together(CALLERS, async () => {
          while (ids.length > 0) await store.add({ id: ids.pop(), to: 'user@example.org' })
        })
        await drained.promise
        return CALLERS * JOBS_PER_CALLER
      },
      async end() {
        await stop()
        assert.equal(repeated, 0, 'jobs that ran twice')
      },
    }
  }
}

/** All viewers follow the same row. A step changes it, and ends when the last of them has the change. */
async function viewers(store) {
  const key = keyOf(0)
  let row = await store.get(key, false)
  let left = VIEWERS
  let shown = Promise.withResolvers()
  const show = ({ visits }) => {
    if (visits === row.visits && --left === 0) shown.resolve()
  }
  const stop = await store.follow(
    key,
    Array.from({ length: VIEWERS }, () => show),
  )
  await shown.promise
  return {
    async step() {
      row = visited(row)
      left = VIEWERS
      shown = Promise.withResolvers()
      await Promise.all([store.publish(key, row), shown.promise])
    },
    end: stop,
  }
}
