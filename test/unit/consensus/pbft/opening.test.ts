/** A primary waits for its NEW-VIEW to arrive if that is large. */
import { expect, it } from 'vitest'
import { PbftCluster, type PbftFlight } from '../../../support/pbft-cluster.js'

const TICKS = { requestTicks: 50, viewChangeTicks: 150, viewChangeTicksMax: 800, statusTicks: 10 }
const WINDOW = { checkpointInterval: 128, windowIndices: 256, snapshotIndices: 1_000 }

/** Executes `indices` batches without a checkpoint. Then n1 hands over to n2, under `tamper`. */
function handedOver(indices: number, tamper: PbftCluster['tamper']): PbftCluster {
  const cluster = new PbftCluster(4, { ...TICKS, ...WINDOW })
  cluster.meet()
  for (let i = 0; i < indices; i++) {
    cluster.ask(['n1'])
    cluster.settle()
  }
  cluster.tamper = tamper
  cluster.replica('n1').step({ type: 'TransferLeadership', to: null })
  cluster.settle()
  return cluster
}

/** Holds back a NEW-VIEW and all that its sender sends after it, as a slow link does. */
function slowLinks(): { tamper: PbftCluster['tamper']; held: PbftFlight[] } {
  const held: PbftFlight[] = []
  const tamper = (flight: PbftFlight) => {
    if (flight.from !== 'n2' || (held.length === 0 && flight.message.type !== 'NewView'))
      return [flight]
    held.push(flight)
    return []
  }
  return { tamper, held }
}

const viewsOf = (cluster: PbftCluster) => cluster.up.map(({ core }) => core.state.view)

it('a view survives a NEW-VIEW that takes longer than a request timeout to arrive', () => {
  const { tamper, held } = slowLinks()
  const cluster = handedOver(100, tamper)
  const [request] = cluster.ask(['n2'])
  cluster.pass(TICKS.viewChangeTicks - 10)
  cluster.tamper = (flight) => [flight]
  cluster.flights.push(...held)
  cluster.settle()
  expect(cluster.timesExecuted(request!)).toBe(1)
  expect(viewsOf(cluster)).toEqual([1, 1, 1, 1])
})

it('a primary proposes right behind a small NEW-VIEW', () => {
  const { tamper, held } = slowLinks()
  handedOver(16, tamper).ask(['n2'])
  expect(held.map(({ message }) => message.type)).toContain('PrePrepare')
})

it('a prompt Status of the backups ends the wait if their PREPAREs are lost', () => {
  const cluster = handedOver(100, (flight) => (flight.message.type === 'Prepare' ? [] : [flight]))
  cluster.tamper = (flight) => [flight]
  const [request] = cluster.ask(['n2'])
  cluster.settle()
  expect(cluster.timesExecuted(request!)).toBe(0)
  cluster.pass(2)
  expect(cluster.timesExecuted(request!)).toBe(1)
})

it('a primary that restarts in its view does not wait again', () => {
  const cluster = handedOver(100, (flight) => [flight])
  const primary = cluster.replica('n2')
  primary.crash()
  primary.start()
  const [request] = cluster.ask(['n2'])
  cluster.settle()
  expect(cluster.indicesOf(request!)).toEqual([101])
})

it('a primary whose NEW-VIEW never arrives times its requests after a limited wait', () => {
  const cluster = handedOver(100, slowLinks().tamper)
  const primary = cluster.replica('n2')
  cluster.ask(['n2'])
  primary.wait(2 * TICKS.viewChangeTicks)
  expect(primary.core.state.view).toBe(1)
  primary.wait(2 * TICKS.requestTicks)
  expect(primary.core.state.view).toBe(2)
})
