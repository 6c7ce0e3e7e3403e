import { describe, expect, it } from 'vitest'
import { PbftCluster } from '../../../support/pbft-cluster.js'
import { LIES, Liars, type LieName } from '../../../support/pbft-liars.js'

const NAMES = Object.keys(LIES) as LieName[]

/** Behaviours with which two faulty replicas can do more than one. */
const SEVEN: readonly LieName[] = [
  'silent',
  'two batches for one index',
  'a new view that drops what was prepared',
]

/** Clients send to all correct replicas, a primary fails meanwhile, and in the end all correct replicas must agree. */
function live(name: LieName, n: number, liars: readonly string[]): void {
  const cluster = new PbftCluster(n)
  new Liars(cluster, liars, name)
  const honest = cluster.replicas.filter(({ id }) => !liars.includes(id))
  const ids = honest.map(({ id }) => id)
  const asked = []
  for (let round = 0; round < 4; round++) {
    asked.push(...cluster.ask(ids, 2))
    cluster.pass(12)
    // All correct replicas time out while a batch is prepared, so that it has to be carried over to the next view.
    asked.push(...cluster.ask(ids))
    for (const replica of honest) replica.wait(11)
    cluster.pass(12)
  }
  cluster.pass(80)
  // A faulty replica can have a request ordered twice. Sessions execute it only once.
  for (const request of asked) expect(cluster.timesExecuted(request)).toBeGreaterThan(0)
  expect(new Set(honest.map(({ core }) => core.state.lastExecuted)).size).toBe(1)
}

describe('f faulty replicas: the correct ones agree on one order, and execute everything', () => {
  it.each(NAMES)('%s: the first primary', { tags: 'slow' }, (name) => live(name, 4, ['n1']))
  it.each(NAMES)('%s: a later one', (name) => live(name, 4, ['n2']))
  it.each(SEVEN)('%s: two of seven', (name) => live(name, 7, ['n1', 'n2']))
})

describe('f+1 faulty replicas', () => {
  it('two that propose two batches for one index divide the correct ones, which is detected', () => {
    expect(() => live('two batches for one index', 4, ['n1', 'n2'])).toThrow(/executed .* at \d+/)
  })
})
