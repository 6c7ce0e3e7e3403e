/** Which errors of members and of the transport allow a retry. */
import { expect, it } from 'vitest'
import { compare, op, retryClassOf, Txn } from '../../../src/client/etcd/txn.js'
import { failureOf, runWithRetries } from '../../../src/client/retry.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { noSpace } from '../../../src/server/etcd/errors.js'

const CASES: readonly (readonly [Code, string, string])[] = [
  // Errors of proxies, which may have sent the request to a member before.
  [Code.UNAVAILABLE, 'No connection established. Last error: ECONNREFUSED', 'Unknown'],
  [Code.UNAVAILABLE, 'etcdserver: no leader', 'NotExecuted'],
  [Code.UNAVAILABLE, 'etcdserver: request timed out', 'Unknown'],
  [Code.UNAVAILABLE, 'etcdserver: leader changed', 'Unknown'],
  [Code.UNAVAILABLE, 'Connection dropped', 'Unknown'],
  [Code.DEADLINE_EXCEEDED, 'Deadline exceeded after 5s', 'Unknown'],
  [Code.CANCELLED, 'cancelled', 'Unknown'],
  [Code.RESOURCE_EXHAUSTED, 'etcdserver: too many requests', 'NotExecuted'],
  [Code.RESOURCE_EXHAUSTED, 'etcdserver: mvcc: database space exceeded', 'Refused'],
  [Code.INVALID_ARGUMENT, 'etcdserver: key is not provided', 'Refused'],
  [Code.NOT_FOUND, 'etcdserver: requested lease not found', 'Refused'],
  [Code.OUT_OF_RANGE, 'etcdserver: mvcc: required revision has been compacted', 'Refused'],
  [Code.PERMISSION_DENIED, 'etcdserver: permission denied', 'Refused'],
]

it.each(CASES)('code %i, %s: %s', (code, text, type) => {
  expect(failureOf(new RpcError(code, text), 'n1').type).toBe(type)
})

/**
 * Retrying does not free any space. etcd also returns this error for writes that it has executed; Quorate does
 * not.
 */
it('a write without space fails with a certain outcome', () => {
  const text = 'etcdserver: mvcc: database space exceeded'
  const kindOf = (error: RpcError) => failureOf(error, 'n1').error.kind
  expect(kindOf(new RpcError(Code.RESOURCE_EXHAUSTED, text))).toBe('Indeterminate')
  expect(kindOf(noSpace())).toBe('Overloaded')
})

it('a transaction that only reads is repeated like a read, one that may write is not', () => {
  const run = () => Promise.reject(new Error('not run'))
  const reads = new Txn(run).if(compare.version('k', '>', 0)).success(op.get('k'))
  expect(retryClassOf(reads.request)).toBe('read')
  expect(retryClassOf(new Txn(run).success(op.txn(reads)).request)).toBe('read')
  expect(retryClassOf(reads.failure(op.delete('k')).request)).toBe('write')
  expect(
    retryClassOf(new Txn(run).failure(op.txn(new Txn(run).success(op.put('k', 'v')))).request),
  ).toBe('write')
})

it.each([
  ['repeatable', Code.DEADLINE_EXCEEDED, true],
  ['repeatable', Code.FAILED_PRECONDITION, false],
  ['read', Code.DEADLINE_EXCEEDED, false],
] as const)(
  'a %s that is rejected after code %i may have had an effect: %s',
  async (repeat, code, mayHaveEffect) => {
    const errors = [new RpcError(code, 'not leader'), new RpcError(Code.NOT_FOUND, 'no such lease')]
    const result = runWithRetries({ repeat, timeoutMs: 5_000, attemptTimeoutMs: 5_000 }, () => ({
      endpoint: 'n1',
      send: () => Promise.reject(errors.shift()),
      failureOf: (thrown) => failureOf(thrown as RpcError, 'n1'),
    }))
    await expect(result).rejects.toMatchObject({ message: 'no such lease', mayHaveEffect })
  },
)

it('a read whose last attempt meets the deadline still names the refusal before it', async () => {
  const errors = [
    new RpcError(Code.UNAVAILABLE, 'etcdserver: no leader'),
    new RpcError(Code.DEADLINE_EXCEEDED, 'Deadline exceeded'),
  ]
  const attempt = {
    endpoint: 'n1',
    send: () => Promise.reject(errors.shift()),
    failureOf: (thrown: unknown) => failureOf(thrown as RpcError, 'n1'),
  }
  const retries = { repeat: 'read', timeoutMs: 60_000, attemptTimeoutMs: 60_000 } as const
  await expect(
    runWithRetries(retries, () => (errors.length > 0 ? attempt : null)),
  ).rejects.toMatchObject({
    kind: 'Unavailable',
    message: expect.stringMatching(/Deadline exceeded; before that: .*no leader/),
  })
})

it.each([
  ['n2', 'connection refused', 'NoLeader'],
  ['n1', 'connection refused', 'Unavailable'],
  ['n1', 'no connection in time', 'NoLeader'],
])('reports the lost quorum of n1 only while it holds: %s: %s', async (second, why, kind) => {
  const failures = [
    ['n1', new RpcError(Code.UNAVAILABLE, 'etcdserver: no leader')],
    [second, new RpcError(Code.UNAVAILABLE, why, {}, 'unsent')],
  ] as const
  const attempts = failures.map(([endpoint, error]) => ({
    endpoint,
    send: () => Promise.reject(error),
    failureOf: () => failureOf(error, endpoint),
  }))
  const retries = { repeat: 'write', timeoutMs: 60_000, attemptTimeoutMs: 60_000 } as const
  await expect(runWithRetries(retries, () => attempts.shift() ?? null)).rejects.toMatchObject({
    kind,
    mayHaveEffect: false,
  })
})
