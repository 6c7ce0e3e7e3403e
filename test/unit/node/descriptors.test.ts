import { expect, test } from 'vitest'
import {
  connectionLimitsFor,
  descriptorsMax,
  rejectionReporter,
} from '../../../src/node/host/descriptors.js'

test.each([
  // The usual limits of a login and of a service.
  [1_024, { clients: 704, peers: 128, probes: 64 }],
  [10_240, { clients: 9_792, peers: 256, probes: 64 }],
  [1_048_576, { clients: 65_536, peers: 256, probes: 64 }],
  [Number.POSITIVE_INFINITY, { clients: 65_536, peers: 256, probes: 64 }],
  [128, { clients: 16, peers: 16, probes: 8 }],
])('of %d descriptors some are reserved for files', (descriptors, limits) => {
  expect(connectionLimitsFor(descriptors)).toEqual(limits)
})

test('reads the limit of this process', () => {
  expect(descriptorsMax()).toBeGreaterThanOrEqual(256)
})

test('counts each rejected connection, and warns once a minute', () => {
  let count = 0
  let now = 0
  const warned: object[] = []
  const log = { info() {}, error() {}, warn: (fields: object) => warned.push(fields) }
  const metrics = { rejected: () => () => count++ }
  const port = { port: 'client', connectionsMax: 9, advice: '' } as const
  const onRejected = rejectionReporter({ log, metrics }, port, () => now)
  for (now = 0; now <= 60_000; now += 20_000) onRejected()
  expect(count).toBe(4)
  expect(warned).toEqual([
    { connectionsMax: 9, rejected: 1 },
    { connectionsMax: 9, rejected: 3 },
  ])
})
