import { expect, it } from 'vitest'
import type { Request } from '../../../src/consensus/contract.js'
import { DEFAULT_LIMITS } from '../../../src/replica/driver/limits.js'
import type { SubmitOutcome } from '../../../src/replica/driver/outcomes.js'
import { PendingRequests } from '../../../src/replica/driver/pending.js'

it('limits the callers that wait for one request', () => {
  const pending = new PendingRequests({
    ...DEFAULT_LIMITS,
    queuedRequestsMax: 10,
    queuedBytesMax: 1_000,
    pendingRequestsMax: 10,
  })
  const request = { session: 1, seq: 1, ackedThrough: 0, command: Uint8Array.of(1) }
  const told: SubmitOutcome[] = []
  for (let i = 0; i < 300; i++)
    pending.submit(request, null, { deadline: 1_000, done: (outcome) => told.push(outcome) })
  expect([pending.size, told.length]).toEqual([1, 300 - 257])
  // The request may still be executed.
  for (const { type } of told) expect(type).toBe('Indeterminate')
})

it('does not propose a large copy whose entry waits for the machine', () => {
  const pending = new PendingRequests(DEFAULT_LIMITS)
  const of = (seq: number) => ({ session: 1, seq, ackedThrough: 0, command: new Uint8Array(2_000) })
  const told: string[] = []
  for (const seq of [1, 2]) {
    const done = ({ type }: SubmitOutcome) => told.push(type)
    pending.submit(of(seq), null, { deadline: 1_000, done }, true, { isCopy: true })
    pending.committed({ index: seq, time: 0, requests: [of(seq)] })
  }
  pending.applied(1)
  expect(pending.take(10, 10_000).toForward.map(({ seq }) => seq)).toEqual([1])
  pending.endAll()
  expect(told).toEqual(['Overloaded', 'Indeterminate'])
})

/** 1. Client B repeatedly uses the session and sequence number that A will use next. 2. A sends its request. */
it.each<[string, (client: number) => Pick<Request, 'auth' | 'user'>]>([
  ['client that signs', (client) => ({ auth: new Uint8Array(64).fill(client) })],
  ['user', (client) => ({ user: `user ${client}` })],
  ['member', (client) => (client === 1 ? {} : { user: '' })],
])('keeps a request apart from one of another %s with the same number', (_, sender) => {
  const pending = new PendingRequests({
    ...DEFAULT_LIMITS,
    queuedRequestsMax: 10,
    queuedBytesMax: 1_000,
    pendingRequestsMax: 10,
  })
  const of = (client: number) => ({
    ...{ session: 1, seq: 1, ackedThrough: 0, command: Uint8Array.of(client) },
    ...sender(client),
  })
  const told: [string, SubmitOutcome][] = []
  const ask = (name: string, client: number) =>
    pending.submit(
      of(client),
      null,
      { deadline: 1_000, done: (outcome) => told.push([name, outcome]) },
      true,
    )
  ask('B', 2)
  ask('A', 1)
  expect(pending.take(10, 1_000).toForward).toEqual([of(2), of(1)])
  pending.proposed(null, { term: 1, ms: 0 })
  const [refused, done] = [Uint8Array.of(0), Uint8Array.of(1)]
  pending.answer(of(2), refused)
  expect(told).toEqual([['B', { type: 'Answer', bytes: refused }]])
  pending.answer(of(1), done)
  expect(told[1]).toEqual(['A', { type: 'Answer', bytes: done }])
  expect(pending.size).toBe(0)
})
