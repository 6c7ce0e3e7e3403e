import { expect, it } from 'vitest'
import { RangeRequest } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { etcdKv, etcdMaintenance, etcdWatch } from '../../../../src/rpc/etcd-services.js'
import { Code, type RpcError } from '../../../../src/rpc/status.js'
import { type CallContext, type Route, streaming, unary } from '../../../../src/rpc/types.js'
import { withAdmission } from '../../../../src/server/admission.js'

const context = {} as CallContext
const refuseAtLearner = (routes: Route[], isLearner: () => boolean) =>
  withAdmission(routes, {
    member: { isLearner, leaderKnown: () => true, electionTimeoutMs: 1_000 },
  })

it('a learner answers stale reads and its status, and rejects the rest until it is promoted', () => {
  let isLearner = true
  const answer = () => 'answered' as never
  const served: Route[] = [
    unary(etcdKv.range, answer),
    unary(etcdKv.put, answer),
    unary(etcdMaintenance.status, answer),
  ]
  const [range, put, status] = refuseAtLearner(served, () => isLearner)
  const call = (route: Route | undefined, request: object) => {
    if (route?.kind !== 'unary') throw new Error('not unary')
    return route.handler(request, context)
  }
  const reading = (serializable: boolean) =>
    RangeRequest.encode({ ...RangeRequest.decode(new Uint8Array()), serializable }).finish()
  const refusal = { code: Code.FAILED_PRECONDITION }
  expect(call(range, reading(true))).toBe('answered')
  expect(call(status, {})).toBe('answered')
  expect(() => call(range, reading(false))).toThrow('etcdserver: rpc not supported for learner')
  expect(() => call(range, Uint8Array.of(255))).toThrow('not supported')
  expect(() => call(put, {})).toThrow(expect.objectContaining(refusal))
  isLearner = false
  expect(call(put, {})).toBe('answered')
})

it('a learner rejects watches', () => {
  let refused: RpcError | null = null
  const opened: unknown[] = []
  const served = [streaming(etcdWatch.watch, (stream) => void opened.push(stream))]
  const [watch] = refuseAtLearner(served, () => true)
  const stream = {
    fail: (error: RpcError) => {
      refused = error
    },
  }
  if (watch?.kind === 'stream') watch.handler(stream as never, context)
  expect(refused).toMatchObject({ code: Code.FAILED_PRECONDITION })
  expect(opened).toEqual([])
})
