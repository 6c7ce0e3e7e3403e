// `node test/suites/tables/releases.mjs`, after a build: instances of the last release and of this build share tables,
// an index and a queue, while their three embedded nodes are killed and upgraded in turn.
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { checkLinearizable, listAppend } from '../../../dist/check/index.js'
import { counterexampleWords } from '../../../dist/check/report.js'
import { buildLastRelease } from '../upgrade/last-release.mjs'
import * as service from './service.mjs'

const { endpoints, failureOf, member, newId, start, THIS_BUILD, until } = service
/** So many calls of each instance succeed between two kills. */
const CALLS_BETWEEN_KILLS = 20
const FAULTS = ['Unavailable', 'Indeterminate']
const LISTS = [0, 1, 2, 3]

const released = buildLastRelease(service.scratch)
const embedded = await Promise.all([0, 1, 2].map((n) => start(released, member(n))))
// Both builds take part from the first write to the last.
const [old, current] = await Promise.all([released, THIS_BUILD].map((b) => start(b, { endpoints })))
const instances = () => [...embedded, old, current]
const orders = new service.Orders()
const events = []
const holds = []
const expired = new Set()

await upgrade()
await addFirstIndex()
console.log('releases: 1 passed, 0 failed')
process.exit()

async function upgrade() {
  for (const instance of instances()) await serve(instance)
  await underLoad(async (moreCalls) => {
    // The first goes back once, which it can only if the load has enabled no feature.
    for (const [n, build] of [0, 1, 2, 0, 0].map((n, at) => [
      n,
      at === 3 ? released : THIS_BUILD,
    ])) {
      await moreCalls()
      console.log(
        `n${n} is killed, and starts with ${build === released ? 'the release' : 'this build'}`,
      )
      await embedded[n].kill()
      embedded[n] = await serve(await start(build, member(n)))
    }
  })

  console.log('the upgrade is finished')
  await embedded[0].call('finishUpgrade')
  await underLoad(async () => {})

  const { verdict, counterexample } = checkLinearizable(events, listAppend())
  assert.equal(verdict, 'ok', counterexample && String(counterexampleWords(counterexample)))
  const { size } = orders.acknowledged
  console.log(`${events.length / 2} transactions, ${size} jobs, ${holds.length} rows that expire`)
}

/** An instance of the release, whose layout has no index, writes while this build adds one. */
async function addFirstIndex() {
  console.log('the first index is added')
  for (let id = 0; id < 50; id++) await current.call('place', id, 'first')
  const committed = new Map()
  let sets = 0
  let isAdded = false
  const keepPlacing = async (id) => {
    // The last write begins after the index is complete.
    for (let isLast = false; !isLast;) {
      isLast = isAdded
      const city = `city ${++sets}`
      await old.call('place', id, city)
      committed.set(id, city)
    }
  }
  const placing = [1, 2, 3, 50].map(keepPlacing)
  await until('both builds write', () => committed.size === placing.length)
  await current.call('byCity')
  isAdded = true
  await Promise.all(placing)

  const listed = new Map(await current.call('byCity'))
  assert.deepEqual(listed, new Map(await old.call('people')))
  for (const [id, city] of committed) assert.deepEqual(listed.get(id), { city })
  const right = { rows: 51, missing: [], stale: [], unindexable: [], duplicates: [] }
  assert.deepEqual(await current.call('verify'), right)
  console.log(`the index has all rows after ${sets} sets by the release`)
}

async function serve(instance) {
  await instance.call('work')
  await instance.call('shown', 0)
  return instance
}

/** Afterwards all jobs and rows have to end, and all live queries to catch up. */
async function underLoad(disturb) {
  let isOver = false
  const successes = instances().map(() => 0)
  const callers = successes.map(async (_, at) => {
    for (; !isOver; await sleep(10)) {
      const step = [access, access, order, hold][randomInt(4)]
      if ((await step(instances()[at])) === null) successes[at]++
      else await sleep(200)
    }
  })
  const moreCalls = () => {
    successes.fill(0)
    return until('more calls', () => successes.every((count) => count >= CALLS_BETWEEN_KILLS))
  }
  await disturb(moreCalls)
  await moreCalls()
  isOver = true
  await Promise.all(callers)
  await orders.awaitDeliveries(current)
  await until(
    'all rows expire',
    async () => (await old.call('count', '~expiry')) === (await old.call('count', '~once')),
  )
  await until('live queries catch up', async () => {
    const [[, , last]] = await old.call('access', [['r', 0, null]])
    const shown = await Promise.all(instances().map((one) => one.call('shown', 0)))
    return shown.every((one) => isDeepStrictEqual(one, last))
  })
  for (const instance of [old, current])
    await access(
      instance,
      LISTS.map((list) => ['r', list, null]),
    )
}

function someAccesses() {
  return Array.from({ length: randomInt(1, 3) }, () => {
    const list = randomInt(LISTS.length)
    return randomInt(2) === 0 ? ['append', list, newId()] : ['r', list, null]
  })
}

/** A third of the writes is repeated through both builds, and must count once. */
async function access(instance, value = someAccesses()) {
  const event = { process: newId(), f: 'txn', value }
  const isRepeated = randomInt(3) === 0
  const once = isRepeated ? [`request-${event.process}`] : []
  events.push({ ...event, type: 'invoke' })
  const call = instance.call('access', value, ...once)
  const kind = await failureOf(call, ...FAULTS)
  if (kind !== null) events.push({ ...event, type: kind === 'Indeterminate' ? 'info' : 'fail' })
  else {
    const results = await call
    events.push({ ...event, type: 'ok', value: results })
    for (const other of isRepeated ? [old, current] : []) {
      const repeat = other.call('access', value, ...once)
      if ((await failureOf(repeat, ...FAULTS)) === null) assert.deepEqual(await repeat, results)
    }
  }
  return kind
}

function order(instance) {
  return orders.add(instance, 1, 100, [0, 500][randomInt(2)])
}

/** What one instance has seen expire is absent for all. */
function hold(instance) {
  const holding = async () => {
    const id = newId()
    await instance.call('hold', id, randomInt(1, 1_000))
    holds.push(id)
    const earlier = holds[Math.max(0, holds.length - randomInt(1, 20))]
    const wasExpired = expired.has(earlier)
    if (await instance.call('isHeld', earlier)) assert(!wasExpired, `hold ${earlier} has returned`)
    else expired.add(earlier)
  }
  return failureOf(holding(), ...FAULTS)
}
