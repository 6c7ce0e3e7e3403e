// `node test/suites/tables/full-store.mjs`, after a build: a backlog fills three embedded nodes while their workers
// rest. They have to work it off and accept writes again, five times, without a command or a restart. Then two of
// them have to do that without the third.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { failureOf, member, Orders, QUOTA_BYTES, start, THIS_BUILD, until } from './service.mjs'

const ROUNDS = 5
const HOLD_MS = 8_000

const instances = await Promise.all([0, 1, 2].map((n) => start(THIS_BUILD, member(n))))
const all = (name, ...args) => Promise.all(instances.map((one) => one.call(name, ...args)))
const orders = new Orders()

for (let round = 1; round <= ROUNDS; round++) {
  const [one, other] = [instances[round % 3], instances[(round + 1) % 3]]
  await one.call('hold', 'lasting')
  await one.call('hold', 'expiring', HOLD_MS)
  const expired = sleep(HOLD_MS)
  await orders.fill(instances)
  await until('the alarm is raised', async () => (await one.call('alarms')) > 0)
  const backlog = await one.call('count', 'mail')
  assert(backlog * 10_000 > 0.8 * QUOTA_BYTES, `history has left space for only ${backlog} jobs`)

  await assert.rejects(other.call('hold', 'more'), { kind: 'Refused' })
  await other.call('release', 'lasting')
  await expired
  assert.deepEqual(await all('isHeld', 'expiring'), [false, false, false])
  assert.equal(await one.call('isHeld', 'lasting'), false)

  // Users do not stop trying.
  const trying = setInterval(() => failureOf(other.call('hold', 'more'), 'Refused'), 100)
  const began = performance.now()
  const seconds = () => ((performance.now() - began) / 1000).toFixed(1)
  await all('work')
  await until('the backlog is gone', async () => (await one.call('count', 'mail')) === 0)
  const drained = seconds()
  await until('the alarm ends', async () => (await one.call('alarms')) === 0)
  console.log(`round ${round}: ${backlog} jobs ended in ${drained} s, writes after ${seconds()} s`)
  clearInterval(trying)
  for (const instance of instances) assert.equal(await orders.add(instance, 1, 100), null)
  await orders.awaitDeliveries(one)
  await all('rest')
}

// The node that has raised the alarm cannot clear it any more.
const [first, second, last] = instances
await orders.fill([last])
await until('the alarm is raised', async () => (await first.call('alarms')) > 0)
await last.kill()
for (const instance of [first, second]) await instance.call('work')
await until('two accept writes', async () => (await orders.add(first, 1, 100)) === null)
await orders.awaitDeliveries(second)
console.log(`${orders.acknowledged.size} jobs have ended once each`)
console.log('full-store: 1 passed, 0 failed')
process.exit()
