// `node test/suites/tables/rollback.mjs [--built FOLDER]`, after a build: a directory goes from a program of 0.4.0 to
// `openTables({ dataDir })`, and back after several starts. `--built`: a built checkout of 0.4.0.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { openTables, table } from '../../../dist/tables/index.js'
import { buildRelease } from '../upgrade/releases.mjs'
import { failureOf, member, scratch, start, until } from './service.mjs'

const STARTS = 3
const FAULTS = ['Unavailable', 'Indeterminate']
const { values } = parseArgs({ options: { built: { type: 'string' } } })
const released = resolve(values.built ?? buildRelease('0.4.0', scratch))
const open = (options) => openTables(options, { holds: table() })
const written = (instance, id) =>
  until('a write', async () => (await failureOf(instance.call('hold', id), ...FAULTS)) === null)

await goAndReturn({ dataDir: join(scratch, 'lone') })
await Promise.all([1, 2].map((n) => start(released, member(n))))
await goAndReturn(member(0))
// The peers would refuse a start whose number they have seen.
const { starts } = JSON.parse(readFileSync(join(member(0).dataDir, 'node.json'), 'utf8'))
assert.equal(starts, STARTS + 2)
console.log('rollback: 2 passed, 0 failed')
process.exit()

async function goAndReturn(options) {
  const old = await start(released, options)
  await written(old, 'old')
  const waiting = open(options)
  await assert.rejects(
    waiting.read(({ holds }) => holds.get('old')),
    { kind: 'Unavailable', message: /does not share it.*stop it, or pass its endpoints/ },
  )
  await old.kill()
  for (let count = 1; count <= STARTS; count++) {
    const db = count === 1 ? waiting : open(options)
    const copy = async ({ holds }) => holds.set(`new ${count}`, await holds.get('old'))
    await db.write(copy, { timeoutMs: 120_000 })
    await db.close()
  }
  const returned = await start(released, options)
  await written(returned, 'returned')
  assert.equal(await returned.call('isHeld', `new ${STARTS}`), true)
  await returned.kill()
}
