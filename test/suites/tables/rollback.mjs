// `node test/suites/tables/rollback.mjs`, after a build: a directory goes from an application of the last release to
// `openTables({ dataDir })`, and back after several starts.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { openTables, table } from '../../../dist/tables/index.js'
import { buildLastRelease } from '../upgrade/last-release.mjs'
import { failureOf, member, scratch, start, until } from './service.mjs'

const STARTS = 3
const FAULTS = ['Unavailable', 'Indeterminate']
const released = buildLastRelease(scratch)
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
  const sharing = open(options)
  assert.equal(await sharing.read(({ holds }) => holds.get('old')), true)
  await old.kill()
  for (let count = 1; count <= STARTS; count++) {
    const db = count === 1 ? sharing : open(options)
    const copy = async ({ holds }) => holds.set(`new ${count}`, await holds.get('old'))
    await db.write(copy, { timeoutMs: 120_000 })
    await db.close()
  }
  const returned = await start(released, options)
  await written(returned, 'returned')
  assert.equal(await returned.call('isHeld', `new ${STARTS}`), true)
  await returned.kill()
}
