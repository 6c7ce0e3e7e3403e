/** The common manifest of requests that were signed together, in messages and in memory. */

import { describe, expect, it } from 'vitest'
import type { Request } from '../../../../src/consensus/contract.js'
import {
  decodeMessage,
  encodeMessage,
  FORWARD_REQUESTS_MAX,
} from '../../../../src/consensus/pbft/codec.js'
import { decodeBatch, encodeBatch } from '../../../../src/consensus/pbft/encoding.js'
import type { Message } from '../../../../src/consensus/pbft/messages.js'
import { FORWARD_BYTES_MAX } from '../../../../src/consensus/request-size.js'
import { PbftCluster } from '../../../support/pbft-cluster.js'

const MIB = 1024 * 1024
const MANIFEST_BYTES = 4_000
const manifest = (n: number): Uint8Array => new Uint8Array(MANIFEST_BYTES).fill(n)
const request = (seq: number, of?: Uint8Array): Request => {
  const asked = { session: 1, seq, ackedThrough: 0, command: Uint8Array.of(seq & 255) }
  return of === undefined ? asked : { ...asked, auth: new Uint8Array(33).fill(1), manifest: of }
}

const [A, B] = [manifest(1), manifest(2)]
const MIXED = [undefined, A, A, undefined, A, B, B, undefined].map((of, i) => request(i + 1, of))

describe('the manifest of a batch', () => {
  it('is encoded once, and decoded as one object', () => {
    const requests = Array.from({ length: 100 }, (_, i) => request(i + 1, A))
    const encoded = encodeBatch({ time: 1, requests })
    expect(encoded.length).toBeLessThan(MANIFEST_BYTES + 100 * 50)
    const batch = decodeBatch(encoded.slice(), 100)
    expect(batch).toEqual({ time: 1, requests })
    expect(new Set(batch?.requests.map((one) => one.manifest)).size).toBe(1)
  })

  it('belongs to the right requests, whatever comes before and after', () => {
    const batch = { time: 1, requests: MIXED }
    expect(decodeBatch(encodeBatch(batch).slice(), MIXED.length)).toEqual(batch)
  })

  it('gives the same bytes whether it is one object or several', () => {
    const copies = MIXED.map((one) =>
      one.manifest === undefined ? one : { ...one, manifest: one.manifest.slice() },
    )
    const encoded = [MIXED, copies].map((requests) => encodeBatch({ time: 1, requests }))
    expect(encoded[1]).toEqual(encoded[0])
  })
})

it('of requests that are forwarded one by one is copied once, and keeps no message', () => {
  const requests = [...MIXED, request(9, B)]
  const encoded = encodeMessage({ type: 'Forward', requests })
  const frame = new Uint8Array(MIB)
  frame.set(encoded, 100)
  const read = decodeMessage(frame.subarray(100, 100 + encoded.length))
  expect(read).toEqual({ type: 'Forward', requests })
  const kept = (read as Message & { type: 'Forward' }).requests.map((one) => one.manifest)
  expect(kept[1]).toBe(kept[2])
  for (const one of kept) expect(one?.buffer.byteLength ?? 0).toBeLessThanOrEqual(MANIFEST_BYTES)
})

it('is counted as encoded for the next snapshot, however many copies a replica has', () => {
  const requests = Array.from({ length: 100 }, (_, i) => request(i + 1, i % 2 === 0 ? A : B))
  const copies = requests.map((one) => ({ ...one, manifest: one.manifest!.slice() }))
  const executed = [requests, copies].map((asked) => {
    const cluster = new PbftCluster(4)
    cluster.replica('n1').step({ type: 'Propose', requests: asked })
    cluster.settle()
    return ['n1', 'n2', 'n3', 'n4'].map((id) => cluster.replica(id).core.state.executedBytes)
  })
  expect(new Set(executed.flat()).size).toBe(1)
  expect(executed[0]?.[0]).toBeGreaterThan(100 * MANIFEST_BYTES)
})

describe('with a manifest for each request, messages are no larger than others', () => {
  it.each([
    ['PrePrepare', 'n1', 1_024, MIB],
    ['Forward', 'n3', 2 * FORWARD_REQUESTS_MAX, FORWARD_BYTES_MAX],
  ] as const)('%s, requested from %s', { tags: 'slow' }, (type, asked, count, bytesMax) => {
    const requests = Array.from({ length: count }, (_, i) => request(i + 1, manifest(i & 255)))
    const cluster = new PbftCluster(4)
    const lengths: number[] = []
    cluster.tamper = (flight) => {
      const { message } = flight
      if (message.type === type) lengths.push(encodeMessage(message).length)
      return [flight]
    }
    cluster.replica(asked).step({ type: 'Propose', requests, forward: true })
    cluster.settle()
    for (const one of requests) expect(cluster.timesExecuted(one)).toBe(1)
    expect(Math.max(...lengths)).toBeGreaterThan(bytesMax / 2)
    expect(Math.max(...lengths)).toBeLessThan(1.1 * bytesMax)
  })
})
