// `node app.mjs JSON`: adds rows to a store, verifies all rows, and prints their number.
import assert from 'node:assert/strict'
import { openTables, table } from 'quorate/tables'

const EMULATED = { timeoutMs: 120_000 }

const { add = 0, stayOpen = false, ...options } = JSON.parse(process.argv[2])
const db = openTables(options, { rows: table() })
const textOf = (number) => `é${number}`.repeat(2_000)

for (let i = 0; i < add; i++) {
  await db.write(async ({ rows }) => {
    const count = (await rows.get('count')) ?? 0
    rows.set(`row-${count}`, textOf(count))
    rows.set('count', count + 1)
  }, EMULATED)
  if (i === 0) console.log('writing')
}
const count = await db.read(async ({ rows }) => {
  const count = await rows.get('count')
  for (let i = 0; i < count; i++) assert.equal(await rows.get(`row-${i}`), textOf(i))
  return count
}, EMULATED)
console.log(`has ${count} rows`)
if (stayOpen) process.stdin.resume()
else await db.close()
