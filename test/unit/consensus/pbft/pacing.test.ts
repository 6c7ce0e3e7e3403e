/** The primary's proposals must arrive within the bounds of their timestamps. */
import { expect, it } from 'vitest'
import { DEFAULT_OPTIONS } from '../../../../src/consensus/pbft/options.js'
import { bytesOf } from '../../../../src/consensus/pbft/requests/size.js'
import { PbftCluster } from '../../../support/pbft-cluster.js'

const [BYTES_PER_MS, LATENCY_MS] = [750, 140]

it('a new primary with a backlog queues less than a second of it on a distant link', () => {
  const cluster = new PbftCluster(4, {
    ...DEFAULT_OPTIONS,
    statusTicks: 1_000,
    requestTicks: 2_000,
  })
  cluster.meet()
  const primary = cluster.replica('n1')
  let inFlight: { flight: (typeof cluster.flights)[number]; arrivesAt: number }[] = []
  const freeAt = new Map<string, number>()
  let queuedMsMax = 0
  cluster.tamper = (flight) => {
    if (flight.message.type !== 'PrePrepare') return [flight]
    const startsAt = Math.max(primary.now, freeAt.get(flight.to) ?? 0)
    const sentAt = startsAt + bytesOf(flight.message.batch) / BYTES_PER_MS
    freeAt.set(flight.to, sentAt)
    queuedMsMax = Math.max(queuedMsMax, sentAt - primary.now)
    inFlight.push({ flight, arrivesAt: sentAt + LATENCY_MS })
    return []
  }
  const sizes = [6_000, 20_000, 20_000, 20_000, ...Array<number>(100).fill(30_000)]
  const requests = sizes.map((bytes) => ({ ...cluster.request(), command: new Uint8Array(bytes) }))
  for (const request of requests) primary.step({ type: 'Propose', requests: [request] })
  for (let tick = 0; tick < 400 && cluster.timesExecuted(requests.at(-1)!) === 0; tick++) {
    const due = inFlight.filter(({ arrivesAt }) => arrivesAt <= primary.now)
    inFlight = inFlight.filter((one) => !due.includes(one))
    cluster.flights.push(...due.map(({ flight }) => flight))
    cluster.pass(1)
  }
  expect(cluster.timesExecuted(requests.at(-1)!)).toBe(1)
  expect(queuedMsMax).toBeLessThan(1_000)
})
