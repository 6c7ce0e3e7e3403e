// `node instance.ts RECIPE RELEASE OPTIONS`, on Node 24: a release of a recipe, whose methods its parent calls.
import assert from 'node:assert/strict'
import { openTables } from 'quorate/tables'
import type { Any, Row } from '../model/program.ts'
import { layoutOf, recipeOf } from './page.ts'

const ROWS_PER_CALL = 100
const [title = '', release = '', place = ''] = process.argv.slice(2)
const recipe = await recipeOf(title)
const layout = layoutOf(recipe[release])
const db: Any = openTables(JSON.parse(place), layout)

const methods: Row = {
  open: () => db.open(),
  async fill(rows: [string, Row][]) {
    await db.read(({ users }: Any) => users.by.load.count(), {
      timeoutMs: Number.POSITIVE_INFINITY,
    })
    while (rows.length > 0) {
      const some = rows.splice(0, ROWS_PER_CALL)
      await db.write(({ users }: Any) => some.map((row) => users.set(...row)))
    }
  },
  /** Returns the row before it. A repeat through another release gets the fields that have committed. */
  write: (once: string, method: string, key: string, fields: Row) =>
    db.write(
      async ({ users }: Any) => {
        const [before] = await Promise.all([users.raw.get(key), users.get(key)])
        // JSON cannot carry `undefined`, so remove the other name of a renamed field here.
        const isRenamed = 'readAs' in recipe && ('mail' in fields || 'email' in fields)
        const removed = isRenamed && { mail: undefined, email: undefined }
        await users[method](key, { ...removed, ...fields })
        return { before, fields }
      },
      { once },
    ),
  run: (name: string) => recipe[name](db),
  /** Dies while a later batch than the first is under way. */
  dieIn(name: string, afterMs: number) {
    const rewrite = db.rewrite.bind(db)
    db.rewrite = (table: string, options: Row = {}) =>
      rewrite(table, {
        ...options,
        onProgress({ changed }: Row) {
          if (changed > 0 && !options.dryRun)
            setTimeout(() => process.kill(process.pid, 'SIGKILL'), afterMs)
        },
      })
    return recipe[name](db)
  },
  async dropOthers() {
    for (const { name } of await db.indexes())
      if (!(name in layout.users.indexes)) await db.dropIndex('users', name)
  },
  /** Compares each index with what a read gives, and returns the stored rows. */
  async check() {
    const rows: [string, Row][] = await db.read(({ users }: Any) => users.list())
    for (const [name, { on }] of Object.entries<Any>(layout.users.indexes)) {
      const groups = new Map<string, string[]>()
      for (const [key, row] of rows) {
        const values = JSON.stringify(on.map((field: string) => row[field]))
        if (groups.get(values)?.push(key) === undefined) groups.set(values, [key])
      }
      for (const left = [...groups]; left.length > 0;) {
        const compared = left.splice(0, ROWS_PER_CALL).map(async ([values, keys]) => {
          const found = await db.read(({ users }: Any) =>
            users.by[name].list({ equals: JSON.parse(values) }),
          )
          assert.deepEqual(
            found.map(([key]: Any) => key),
            keys,
            `the index ${name} at ${values}`,
          )
        })
        await Promise.all(compared)
      }
      const right = { rows: rows.length, missing: [], stale: [], unindexable: [], duplicates: [] }
      assert.deepEqual(await db.verifyIndex('users', name), right)
    }
    return db.read(({ users }: Any) => users.raw.list())
  },
}

process.on('message', ([id, name, ...values]: Any) =>
  methods[name](...values).then(
    (value: unknown) => process.send?.({ id, value }),
    ({ kind, stack }: Any) => process.send?.({ id, error: { kind, stack } }),
  ),
)
process.once('SIGTERM', () => db.close().then(() => process.exit()))
process.on('disconnect', () => process.exit(1))
console.log('listening')
