/** A call that has written something never reports that it had no effect. */
import { describe, expect, it, vi } from 'vitest'
import { verdictOfError } from '../../../../src/client/verdict.js'
import { CompactionRequest } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { AUTH_ERRORS } from '../../../../src/machine/auth/errors.js'
import { etcdElection, etcdKv, etcdLock } from '../../../../src/rpc/etcd-services.js'
import { answerNotBuffered } from '../../../../src/rpc/status.js'
import { THIS_NODE } from '../../../../src/rpc/work-queue.js'
import { authError, etcdError, notServing } from '../../../../src/server/etcd/errors.js'
import { kvRoutes } from '../../../../src/server/etcd/kv-service.js'
import { b, command, put } from '../../machine/helpers.js'
import { memberOverHttp1, servedMember } from './served.js'

const at = servedMember((member) => member.apply(command.grant('1', 60)))

const REJECTIONS = [
  { type: 'NotLeader', leader: null },
  { type: 'Overloaded', reason: 'busy' },
]
const CALLS = [
  ['Lock', etcdLock.lock],
  ['Campaign', etcdElection.campaign],
]
const cases = CALLS.flatMap((call) => REJECTIONS.map((one) => [call[0], one.type, call[1], one]))

const verdictOf = (call) =>
  call.then(
    () => 'Answer',
    (error) => verdictOfError(error).type,
  )
const join = (method, lease) =>
  verdictOf(at.channel.unary(method, { name: b('l'), lease, value: b('v') }, { timeoutMs: 5_000 }))

it.for(cases)('%s is not executed if its first write meets %s', async ([, type, method, one]) => {
  at.member.refuses = one
  expect([await join(method, '1'), await join(method, '0')]).toEqual([type, type])
})

it.for(cases)('%s is indeterminate if it has a key and meets %s', async ([, , method, one]) => {
  // Only a call that finds the lock taken has to read.
  await join(method, '0')
  at.member.refusesReads = one
  expect(await join(method, '1')).toBe('Indeterminate')
})

it.for(cases)('%s is indeterminate if it has a lease and meets %s', async ([, , method, one]) => {
  const { backend } = at.member
  const { submit } = backend
  vi.spyOn(backend, 'submit').mockResolvedValue(one).mockImplementationOnce(submit)
  expect(await join(method, '0')).toBe('Indeterminate')
})

it.for(CALLS)('%s is indeterminate if it has a key and its token expires', async ([, method]) => {
  await join(method, '0')
  const expired = authError(AUTH_ERRORS.invalidToken)
  vi.spyOn(at.member.backend, 'read').mockRejectedValue(expired)
  expect(await join(method, '1')).toBe('Indeterminate')
})

describe('a response that cannot be sent as JSON', () => {
  const http = memberOverHttp1({ unreadJsonBytesMax: 1_024 })
  const all = { key: btoa('k'), range_end: btoa('l'), prev_kv: true }
  const post = async (path, body) => {
    const url = `http://127.0.0.1:${http.port}/v3/kv/${path}`
    const response = await fetch(url, { method: 'POST', body: JSON.stringify(body) })
    return { status: response.status, ...(await response.json()) }
  }

  it.for([
    ['is too large', 33, 2 ** 20, /was executed.*too large for JSON/],
    ['exceeds the budget', 1, 2_048, /may have been executed/],
  ])('because it %s gets 429 only for a Range', async ([, keys, bytes, text]) => {
    const value = Buffer.alloc(bytes)
    for (let i = 0; i < keys; i++)
      http.member.apply(command.put({ ...put({ key: `k${i}` }), value }))
    const message = expect.stringMatching(text)
    expect(await post('range', all)).toMatchObject({ status: 429, code: 8, message })
    expect(await post('deleterange', all)).toMatchObject({ status: 500, code: 2, message })
    expect(await post('range', all)).toEqual({ status: 200, header: expect.anything() })
  })

  it.for([
    [500, answerNotBuffered()],
    [429, etcdError({ type: 'Overloaded', reason: 'busy' })],
  ])('gets %i if the handler fails with %s', async ([status, error]) => {
    vi.spyOn(http.member.backend, 'submit').mockRejectedValue(error)
    expect(await post('deleterange', all)).toMatchObject({ status, message: error.message })
  })
})

it('a physical compaction is indeterminate if the node stops during its cleanup', async () => {
  const { backend, space, kv } = at.member
  const defragmenter = { finishCompaction: () => Promise.reject(notServing()) }
  const routes = kvRoutes({ backend, space, headers: { complete: (bytes) => bytes }, defragmenter })
  const { handler } = routes.find(({ method }) => method.path === etcdKv.compact.path)
  const request = CompactionRequest.encode({ revision: 1, physical: true }).finish()
  expect(await verdictOf(handler(request, THIS_NODE))).toBe('Indeterminate')
  expect(kv.compactRevision).toBe(1)
})
