import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { LocalLockQueues } from '../../../src/client/etcd/lock-queue.js'

const patient = new AbortController().signal

it('grants the lock in the order of the requests, without cancelled ones', async () => {
  const turns = new LocalLockQueues()
  const first = await turns.take('a', patient)
  const happened: string[] = []
  const hurried = new AbortController()
  const second = turns.take('a', hurried.signal)
  const others = ['third', 'fourth'].map(async (name) => {
    const turn = await turns.take('a', patient)
    happened.push(name)
    turn.close()
  })
  hurried.abort(new Error('enough'))
  await expect(second).rejects.toThrow('enough')
  expect(happened).toEqual([])
  first.end()
  // A repeated attempt with an unknown outcome does not let the next request pass.
  first.end()
  await Promise.all(others)
  expect(happened).toEqual(['third', 'fourth'])
  expect(first.isPassedOn()).toBe(true)
})

it('keeps no memory of cancelled requests', { tags: 'slow' }, async () => {
  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  const turns = new LocalLockQueues()
  await turns.take('a', patient)
  const tries = 5_000
  collect()
  const before = process.memoryUsage().heapUsed
  for (let i = 0; i < tries; i++) {
    const hurried = new AbortController()
    const turn = turns.take('a', hurried.signal)
    hurried.abort('enough')
    await turn.catch(() => {})
  }
  collect()
  expect((process.memoryUsage().heapUsed - before) / tries).toBeLessThan(500)
})
