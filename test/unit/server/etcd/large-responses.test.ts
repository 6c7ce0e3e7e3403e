/** Responses above 64 KiB: their copies, and the writes that would return more than fits into memory. */
import { expect, test } from 'vitest'
import {
  DeleteRangeRequest,
  DeleteRangeResponse,
  RangeRequest,
  RangeResponse,
} from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { encodeOk } from '../../../../src/machine/answers.js'
import { CommandTag, decodeCommand } from '../../../../src/machine/kv/commands.js'
import { SpaceGuard } from '../../../../src/node/data/space-guard.js'
import { WorkQueue } from '../../../../src/rpc/work-queue.js'
import { runCommand } from '../../../../src/server/etcd/commands.js'
import { Headers } from '../../../../src/server/etcd/header.js'
import { TestCaller } from '../../../support/caller.js'
import { command, del, op, put, range, txn } from '../../machine/helpers.js'
import { Member } from './member.js'

const ALL = { key: 'k', rangeEnd: 'l' }
const headers = new Headers({ cluster: '1', member: '2' }, () => 3)
const caller = () => Object.assign(new TestCaller(), { yieldTurn: async () => {} }) as never

function filled(keys: number): Member {
  const member = new Member()
  const value = 'x'.repeat(20_000)
  for (let i = 0; i < keys; i++) member.apply(command.put(put({ key: `k${i}`, value })))
  return member
}

test('completes the header of a large query without a copy', async () => {
  const { kv, backend, space } = filled(5)
  const result = kv.query(command.range(range(ALL)))
  const parts = { backend: { ...backend, query: () => result }, headers, space }
  const request = RangeRequest.encode(range(ALL)).finish()
  const response = await runCommand(parts, CommandTag.RANGE, request, caller())
  expect(response.buffer).toBe(result.buffer)
  const header = { clusterId: '1', memberId: '2', revision: 6, raftTerm: 3 }
  expect(RangeResponse.decode(response)).toMatchObject({ header, count: 5, kvs: { length: 5 } })
})

test("reserves a copy of a command's large response, and leaves the session's answer unchanged", async () => {
  const member = filled(5)
  const deletion = del({ ...ALL, prevKv: true })
  const result = member.apply(command.del(deletion))
  const answer = encodeOk(result)
  expect(answer.buffer).toBe(result.buffer)
  const kept = Buffer.from(answer)
  const submit = async () => ({ type: 'Result', result: answer.subarray(1) }) as const
  const responses = new WorkQueue({ width: 0, waitersMax: 1, responseBytesMax: 1, heldBytesMax: 1 })
  const parts = { backend: { ...member.backend, submit }, headers, space: member.space, responses }
  const request = DeleteRangeRequest.encode(deletion).finish()
  const response = await runCommand(parts, CommandTag.DELETE_RANGE, request, caller())
  expect(DeleteRangeResponse.decode(response).prevKvs).toHaveLength(5)
  expect([kept.equals(answer), responses.reservedBytes]).toEqual([true, result.length - 1])
})

test('rejects a write whose response would not fit into memory, and no other request', () => {
  const { kv, backend } = filled(200)
  let freeBytes = 10e6
  const pages = { bytesMax: 100e6, freeBytes: () => freeBytes }
  const guard = new SpaceGuard({ store: kv, backend, member: '1', quotaBytes: null, pages })
  const refusal = (bytes: Uint8Array) => guard.deletionRefusal(() => decodeCommand(bytes))
  const writing = (...more: ReturnType<typeof op.put>[]) =>
    command.txn(txn({ success: [op.put({ key: 'a' }), ...more] }))
  const large = [
    command.del(del({ ...ALL, prevKv: true })),
    writing(op.txn({ failure: [op.del({ ...ALL, prevKv: true })] })),
    writing(op.range(ALL)),
    // etcd's API serves this as a read, but `Client` sends it through the log.
    command.txn(txn({ success: [op.range(ALL)] })),
  ]
  const others = [
    command.del(del(ALL)),
    writing(op.range({ ...ALL, limit: 10 }), op.range({ ...ALL, keysOnly: true })),
  ]
  for (const one of large) expect(refusal(one)).toMatch(/response .* needs 8 MB .* 10 MB are free/)
  expect(others.map(refusal)).toEqual([null, null])
  freeBytes = 13e6
  expect(large.map(refusal)).toEqual([null, null, null, null])
})
