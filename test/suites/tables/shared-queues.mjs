// `node test/suites/tables/shared-queues.mjs`, after a build: tables of the last release meet the running marks, dead
// jobs and cron jobs of this build on one node.
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { buildLastRelease } from '../upgrade/last-release.mjs'
import { scratch, THIS_BUILD, until } from './service.mjs'

const NONE = { waiting: 0, delayed: 0, running: 0, dead: 0 }
const released = buildLastRelease(scratch)
const load = (build, name) => createRequire(join(build, 'package.json'))(name)

const node = await load(THIS_BUILD, 'quorate').createNode({ dataDir: join(scratch, 'data') })
const unexpected = []
const onError = (error) => /^(Job|ClaimLost)/.test(error.kind) || unexpected.push(error)
const open = (build) => {
  const { openTables, queue } = load(build, 'quorate/tables')
  return openTables(node, { mail: queue() }, { onError })
}
const old = open(released)
let db = open(THIS_BUILD)
const add = (id) => old.write(({ mail }) => mail.add(id, { id }))
const refuse = () => Promise.reject(new Error('refused'))
const summaryOf = ({ id, data, attempts, error }) => [id, data, attempts, error]
const keysOf = async (folder) =>
  (await node.client.range(`/tables/${folder}/`, { prefix: true })).count
const counted = (counts) =>
  until(JSON.stringify(counts), async () =>
    isDeepStrictEqual(await db.read(({ mail }) => mail.counts()), { ...NONE, ...counts }),
  )

console.log('the release cancels a running job, and takes another over')
let worker = db.work('mail', () => new Promise(() => {}), { concurrency: 2, claimMs: 3_000 })
await Promise.all([add('cancelled'), add('taken over')])
await counted({ running: 2 })
await old.write(({ mail }) => mail.cancel('cancelled'))
await counted({ running: 1 })
await worker.close({ graceMs: 0 })
worker = old.work('mail', refuse, { attempts: 1 })
await counted({ dead: 1 })
await worker.close()
const dead = await db.read(({ mail }) => mail.list({ state: 'dead' }))
assert.deepEqual(dead.map(summaryOf), [['taken over', 'taken over', 1, 'refused']])
assert.equal(await keysOf('mail~running'), 0)

console.log('the release lists and retries a dead job that expires')
worker = db.work('mail', refuse, { attempts: 1, deadTtlMs: 3_600_000 })
await db.write(({ mail }) => mail.retry('taken over'))
await counted({ dead: 1 })
await worker.close()
assert.deepEqual((await old.read(({ mail }) => mail.dead())).map(summaryOf), dead.map(summaryOf))
assert.deepEqual([await keysOf('~expiry'), await keysOf('mail~running')], [1, 0])
assert.equal(await old.write(({ mail }) => mail.retry('taken over')), true)
await counted({ waiting: 1 })
assert.equal(await keysOf('~expiry'), 0)

console.log('the release expires a dead job, and leaves a cron alone')
let runs = 0
db.cron('tick', '* * * * * *', () => runs++)
await until('the cron runs', () => runs > 0)
db.work('mail', refuse, { attempts: 1, deadTtlMs: 3_000 })
await counted({ dead: 1 })
await db.close()
await until('the dead job expires', async () => (await keysOf('mail~dead')) === 0)
db = open(THIS_BUILD)
assert.deepEqual([(await db.crons()).length, await keysOf('tick~cron~due')], [1, 1])

assert.deepEqual(unexpected, [])
console.log('shared queues: 1 passed, 0 failed')
process.exit()
