/**
 * Requests with the session and sequence number of another client. Attack numbers are those of
 * test/mutants/README.md.
 */
import { expect, it } from 'vitest'
import type { Request } from '../../../../src/consensus/contract.js'
import { PbftCluster } from '../../../support/pbft-cluster.js'

it('26: a request with the number of another client does not replace it', () => {
  const cluster = new PbftCluster(4)
  const of = (client: number, command: number): Request => ({
    ...{ session: 5, seq: 1, ackedThrough: 0, command: Uint8Array.of(command) },
    auth: new Uint8Array(96).fill(client),
  })
  const ordered = new Set<number | undefined>()
  cluster.tamper = (flight) => {
    const { message: m } = flight
    if (m.type === 'PrePrepare')
      for (const one of m.batch?.requests ?? []) ordered.add(one.auth?.[0])
    return [flight]
  }
  // Mallory sends requests before each delivery, and Alice one.
  for (let round = 0; round < 20; round++) {
    const asked = round === 10 ? [of(2, round), of(1, 1)] : [of(2, round)]
    for (const replica of cluster.up) replica.step({ type: 'Propose', requests: asked })
    for (const flight of cluster.flights) cluster.deliverOne(flight)
    cluster.runLater()
  }
  expect(ordered).toEqual(new Set([1, 2]))
})

const TICKS = { requestTicks: 50, viewChangeTicks: 100, viewChangeTicksMax: 800, statusTicks: 10 }

const MALLORY = 2

const ALICE = 1

const asks = (client: number, seq: number, bytes = 1): Request => ({
  ...{ session: 5, seq, ackedThrough: 0, command: new Uint8Array(bytes).fill(client) },
  auth: new Uint8Array(96).fill(client),
})

it('26: a large request with the number of another client does not count as that one being proposed', () => {
  const cluster = new PbftCluster(4, TICKS)
  cluster.meet()
  const ask = (ids: readonly string[], request: Request) => {
    for (const id of ids) cluster.replica(id).step({ type: 'Propose', requests: [request] })
  }
  ask(['n1'], asks(MALLORY, 1, 5_000))
  // It is proposed, and the proposal is in flight.
  for (const flight of cluster.flights) cluster.deliverOne(flight)
  // Alice cannot reach the primary, and sends to the other replicas.
  ask(['n2', 'n3', 'n4'], asks(ALICE, 1, 5_000))
  cluster.pass(200)
  for (const { core } of cluster.replicas) {
    expect(core.state.waiting.size).toBe(0)
    expect(core.state).toMatchObject({ view: 0, active: true })
  }
})

it("27: counts a client's requests although another used its session with higher numbers", () => {
  const cluster = new PbftCluster(4)
  const { state } = cluster.replica('n2').core
  const executed = (request: Request) => {
    cluster.replica('n1').step({ type: 'Propose', requests: [request] })
    cluster.settle()
    return state.tenure.requests
  }
  expect(executed(asks(MALLORY, 1_000_000))).toBe(1)
  expect(executed(asks(ALICE, 1))).toBe(2)
  expect(executed(asks(ALICE, 2))).toBe(3)
})
