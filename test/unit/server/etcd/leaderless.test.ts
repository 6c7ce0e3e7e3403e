import { expect, it } from 'vitest'
import { RangeRequest } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { etcdKv } from '../../../../src/rpc/etcd-services.js'
import type { CallContext } from '../../../../src/rpc/types.js'
import { withAdmission } from '../../../../src/server/admission.js'
import { refusal } from './member.js'

const GO = 'grpc-go/1.71.1'
const linearizable = RangeRequest.decode(new Uint8Array(0))

/** Returns what becomes of a read while there was no leader for so long (ms), at first and after a pause. */
function read(userAgent: string, leaderless: number[], range = linearizable): Promise<string> {
  const served = { kind: 'unary', method: etcdKv.range, handler: () => 'served' } as const
  const [before = 0, after = 0] = leaderless
  let leaderlessMs = before
  const member = {
    leaderlessMs: () => leaderlessMs,
    leaderKnown: () => false,
    electionTimeoutMs: 1_000,
  }
  const [route] = withAdmission([served], { member })
  if (route?.kind !== 'unary') throw new Error('no route')
  const context = { metadata: () => userAgent } as unknown as CallContext
  const answer = Promise.resolve(route.handler(RangeRequest.encode(range).finish(), context))
  leaderlessMs = after
  return answer.then(String, () => refusal(answer))
}

it('a member that is without a leader for long sends a Go client to another one', async () => {
  expect(await read(GO, [3_000, 3_050])).toBe('14 etcdserver: no leader')
})

it.each([
  ['during an election', () => read(GO, [2_999])],
  ['if a leader is found meanwhile', () => read(GO, [3_000, 0])],
  ['of a client that would not repeat it', () => read('curl', [3_000, 3_050])],
  ['that is stale', () => read(GO, [3_000, 3_050], { ...linearizable, serializable: true })],
])('a member without a leader takes a request %s', async (_, ask) => {
  expect(await ask()).toBe('served')
})
