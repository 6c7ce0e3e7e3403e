/** Which waiting requests the primary puts into its next batch. */
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { makeAuth } from '../../../../src/consensus/auth.js'
import { encodeWarrantProof } from '../../../../src/consensus/authentication/warrants.js'
import type { Request } from '../../../../src/consensus/contract.js'
import { cutBatch, type Flows } from '../../../../src/consensus/pbft/requests/queue.js'
import { bytesOf, manifestBytes } from '../../../../src/consensus/pbft/requests/size.js'

const bounds = { batchRequestsMax: 32, batchBytesMax: 32_000 }

function asked(client: number, seq: number, length = 1): Request {
  const auth = new Uint8Array(40).fill(client)
  return { session: client, seq, ackedThrough: 0, command: new Uint8Array(length), auth }
}

const many = (client: number, count: number, length = 1) =>
  Array.from({ length: count }, (_, i) => asked(client, i + 1, length))

const of = (client: number, requests: readonly Request[]) =>
  requests.filter(({ session }) => session === client).map(({ seq }) => seq)

const byClient = (): Flows => ({ leads: new Map(), of: ({ session }) => [`${session}`] })

/** Returns the first batches. */
function batchesOf(queue: Request[], count: number, flows = byClient()): (readonly Request[])[] {
  const batches: (readonly Request[])[] = []
  for (let rest = queue; rest.length > 0 && batches.length < count;) {
    const cut = cutBatch(rest, bounds, flows)
    batches.push(cut.batch)
    rest = cut.rest
  }
  return batches
}

describe('a batch', () => {
  it('has all waiting requests in order if they fit', () => {
    const queue = [asked(1, 1), asked(2, 1), asked(1, 2), asked(3, 1)]
    expect(cutBatch(queue, bounds, byClient())).toEqual({ batch: queue, rest: [] })
  })

  it('28: has some requests of each client, be they many or large', () => {
    for (const length of [1, 10_000]) {
      const queue = [...many(1, 100, length), asked(2, 1), asked(3, 1)]
      const { batch, rest } = cutBatch(queue, bounds, byClient())
      expect([of(2, batch), of(3, batch)]).toEqual([[1], [1]])
      expect(of(1, batch).length).toBe(length === 1 ? 30 : 3)
      expect(of(1, rest)[0]).toBe(of(1, batch).length + 1)
    }
  })

  it('gives flows equal bytes over several batches, whatever the size of their requests', () => {
    const taken = batchesOf([...many(1, 50, 30_000), ...many(2, 500, 3_000)], 20).flat()
    expect(of(1, taken).length).toBe(10)
    expect(Math.abs(of(2, taken).length - 100)).toBeLessThan(10)
  })

  it('has each manifest once, although the flows take turns', () => {
    const queue = [1, 2, 3].flatMap((client) => {
      const manifest = new Uint8Array(2_000).fill(client)
      return many(client, 20, 1_000).map((request) => ({ ...request, manifest }))
    })
    const { batch } = cutBatch(queue, bounds, byClient())
    expect(new Set(batch.map(({ session }) => session)).size).toBe(3)
    expect(bytesOf({ time: 0, requests: batch })).toBe(3 * 2_000 + batch.length * 1_072)
  })

  it('is full, with each manifest once, if the requests of several clients arrived in turns', () => {
    const manifests = [0, 1, 2].map((client) => new Uint8Array(2_000).fill(client))
    const queue = many(0, 60).map((_, i) => ({
      ...asked(1 + (i % 3), i, 1_000),
      manifest: manifests[i % 3]!,
    }))
    const { batch } = cutBatch(queue, bounds, byClient())
    expect(manifestBytes(batch)).toBe(3 * 2_000)
    expect(batch.length).toBe(Math.floor((bounds.batchBytesMax - 3 * 2_000) / 1_072))
  })

  describe('of clients that share their connections', () => {
    const warrant = { delegate: new Uint8Array(32).fill(99), signature: new Uint8Array(64) }
    const manifests = [0, 1, 2].map((turn) => new Uint8Array(4_000).fill(turn))
    const warranted = manifests.flatMap((manifest, turn) =>
      Array.from({ length: 16 }, (_, place) => ({
        ...asked(1 + place, 1 + turn),
        auth: makeAuth(new Uint8Array(32).fill(1 + place), encodeWarrantProof(warrant, place)),
        manifest,
      })),
    )

    it('is full, with each shared manifest once', () => {
      const { batch } = cutBatch(warranted, bounds, byClient())
      expect([batch.length, manifestBytes(batch)]).toEqual([32, 2 * 4_000])
    })

    it('keeps the order of a client that has signed one request itself', () => {
      const queue = warranted.with(16, asked(1, 2))
      const { batch } = cutBatch(queue, { ...bounds, batchRequestsMax: 40 }, byClient())
      expect(of(1, batch)).toEqual([1, 2, 3])
    })
  })

  it('takes a small request before the large ones of any number of flows', () => {
    const [large, small] = [[1, 2, 3, 4].map((id) => asked(id, 1, 20_000)), asked(5, 1, 4_000)]
    expect(batchesOf([...large, small], 1)[0]).toContain(small)
  })

  it('takes a large request within 32 KiB of small ones, although more keep waiting', () => {
    const large = asked(2, 1, 1_000_000)
    const taken = batchesOf([...many(1, 500, 1_024 - 32), large], 20).flat()
    expect(taken.indexOf(large)).toBe(31)
  })

  it('takes a request in several flows at its earliest turn', () => {
    const backlog = many(1, 500)
    const relayed = backlog.at(-1)
    const flows = { ...byClient(), of: (one: Request) => (one === relayed ? ['a', 'b'] : ['a']) }
    expect(cutBatch(backlog, bounds, flows).batch).toContain(relayed)
  })

  it('does not charge a flow for the requests that another one brings forward', () => {
    const queue = [...many(1, 400, 1_000), ...many(2, 400, 1_000)]
    const isCopied = ({ session, seq }: Request) => session === 1 && seq > 200
    const flows = {
      ...byClient(),
      of: (one: Request) => [`${one.session}`, ...(isCopied(one) ? ['faulty'] : [])],
    }
    const taken = batchesOf(queue, 10, flows).flat()
    const front = of(1, taken).filter((seq) => seq <= 200)
    expect(Math.abs(front.length - of(2, taken).length)).toBeLessThan(3)
  })

  it('has at least one request, however large', () => {
    const queue = [asked(1, 1, 100_000), asked(1, 2)]
    expect(cutBatch(queue, bounds, byClient()).batch).toEqual([queue[0]])
  })

  it('stays within its bounds with manifests, and keeps the order of each flow', () => {
    const manifests = Array.from({ length: 6 }, () => new Uint8Array(4_000))
    const request = fc.record({ client: fc.nat(5), length: fc.nat(20_000) })
    fc.assert(
      fc.property(fc.array(request, { minLength: 1, maxLength: 200 }), (asks) => {
        const queue = asks.map(({ client, length }, i) => ({
          ...asked(client, i, length),
          manifest: manifests[client]!,
        }))
        const flows = byClient()
        const batches = batchesOf(queue, queue.length, flows)
        for (const requests of batches)
          expect(bytesOf({ time: 0, requests })).toBeLessThanOrEqual(bounds.batchBytesMax)
        for (let client = 0; client <= 5; client++)
          expect(of(client, batches.flat())).toEqual(of(client, queue))
        expect(flows.leads.size).toBe(0)
      }),
    )
  })
})
