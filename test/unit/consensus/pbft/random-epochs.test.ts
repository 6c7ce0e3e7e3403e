/**
 * Replicas get new keys under a random scheduler, with losses, partitions and crashes. The replica with the former
 * key continues to use it. The cluster checks after every step that no two correct replicas execute different
 * batches at one index.
 */
import { describe, expect, it } from 'vitest'
import { chance, nextInt, pick, seededRandom } from '../../../../src/base/random.js'
import { PbftCluster, type TestReplica } from '../../../support/pbft-cluster.js'

const SEEDS = Number(process.env.PBFT_SEEDS ?? 4)
const STEPS = 2_000

function run(seed: number, n: number): number {
  const random = seededRandom(seed)
  const c = new PbftCluster(n, { autoSync: false })
  const faults = Math.floor((n - 1) / 3)
  const loss = pick(random, [0, 0.02, 0.1])
  const former: TestReplica[] = []
  let asked = 0
  /** The replica that gets a new key. */
  let changing: { readonly id: string; readonly epoch: number } | null = null
  let epoch = 0
  const newest = () => {
    epoch = Math.max(epoch, ...c.up.map(({ core }) => core.state.epoch))
    return epoch
  }
  const changeKey = () => {
    if (changing === null) {
      changing = { id: pick(random, c.ids), epoch: newest() + 1 }
      const requests = [c.keyChange(changing.id, changing.epoch)]
      for (const replica of c.up) replica.step({ type: 'Propose', requests })
    } else if (newest() === changing.epoch) {
      former.push(c.replace(changing.id, changing.epoch))
      if (chance(random, 0.5)) former.at(-1)?.crash()
      changing = null
    }
  }
  for (let step = 0; step < STEPS; step++) {
    const replica = pick(random, [...c.replicas, ...former])
    switch (nextInt(random, 0, 11)) {
      case 0:
        if (replica.isUp) replica.tick()
        break
      case 1:
        replica.sync()
        break
      case 2:
        if (asked < 60 && chance(random, 0.3)) asked += c.ask(c.ids).length
        break
      case 3:
        if (former.includes(replica)) break
        if (chance(random, 0.05) && c.up.length > n - faults) replica.crash()
        else if (!replica.isUp && chance(random, 0.3)) replica.start()
        break
      case 4:
        if (chance(random, 0.02)) c.isolate(replica.id)
        else if (chance(random, 0.1)) c.heal()
        break
      case 5:
        c.runLater()
        if (chance(random, 0.1)) changeKey()
        break
      default: {
        if (c.flights.length === 0) break
        const flight = pick(random, c.flights)
        const heard = former.find((one) => one.isUp && one.id === flight.to)
        if (heard !== undefined && chance(random, 0.3))
          heard.step({ type: 'Receive', from: flight.from, message: flight.message })
        if (chance(random, loss)) c.flights = c.flights.filter((one) => one !== flight)
        else c.deliverOne(flight)
        if (chance(random, 0.05)) c.flights.push(flight)
        if (c.flights.length > 3_000) c.flights = c.flights.slice(1_500)
      }
    }
  }
  c.heal()
  for (const replica of former) replica.crash()
  for (const replica of c.replicas) if (!replica.isUp) replica.start()
  for (let i = 0; i < 800 && !isSettled(c); i++) {
    for (const replica of c.replicas) {
      replica.tick()
      replica.sync()
    }
    c.settle()
    for (const replica of c.replicas) replica.sync()
    c.settle()
    if (i % 10 === 0) changeKey()
  }
  expect(statesOf(c), `seed ${seed}`).toEqual(statesOf(c).map(() => statesOf(c)[0]))
  expect(isSettled(c), `seed ${seed}: ${JSON.stringify(statesOf(c))}`).toBe(true)
  return newest()
}

function statesOf(c: PbftCluster) {
  return c.replicas.map(({ core }) => {
    const { epoch, lastExecuted, ending, waiting } = core.state
    return { epoch, lastExecuted, isEnding: ending !== null, waiting: waiting.size }
  })
}

function isSettled(c: PbftCluster): boolean {
  const states = new Set(statesOf(c).map((one) => JSON.stringify(one)))
  return states.size === 1 && c.replicas[0]?.core.state.waiting.size === 0
}

describe('safety holds while keys change', () => {
  it(`four replicas, ${SEEDS} seeds`, { tags: 'slow' }, () => {
    let epochs = 0
    for (let seed = 1; seed <= SEEDS; seed++) epochs += run(seed, 4)
    expect(epochs).toBeGreaterThan(SEEDS)
  })

  it(`seven replicas, ${SEEDS / 4} seeds`, { tags: 'slow' }, () => {
    for (let seed = 1; seed <= SEEDS / 4; seed++) run(1_000 + seed, 7)
  })
})
