import { afterEach, beforeEach, expect, it } from 'vitest'
import { etcdKv, etcdMaintenance } from '../../../../src/rpc/etcd-services.js'
import type { Channel } from '../../../../src/rpc/types.js'
import { SpaceGuard } from '../../../../src/server/etcd/space-guard.js'
import { command, del, put } from '../../machine/helpers.js'
import { Member, refusal } from './member.js'

const NO_SPACE = '8 etcdserver: mvcc: database space exceeded'
const QUOTA = 10_000

let member: Member
let channel: Channel
let close: () => Promise<void>

beforeEach(async () => {
  member = new Member(QUOTA)
  ;({ channel, close } = await member.serve())
})
afterEach(() => close())

const write = (key: string, value = 'v') =>
  channel.unary(etcdKv.put, command.put(put({ key, value })).subarray(1))
/** Checks for ten seconds. */
const lookOften = (guard: SpaceGuard) => {
  for (let i = 0; i < 20; i++) guard.look()
}
const errors = async () => (await channel.unary(etcdMaintenance.status, {})).errors

it('raises an alarm above the quota, and ends it when there is space for what was rejected', async () => {
  await write('a', 'x'.repeat(9_000))
  expect(await refusal(write('b', 'x'.repeat(1_100)))).toBe(NO_SPACE)
  // The alarm is in the log, so writes through other nodes are rejected as well.
  await expect.poll(() => member.kv.alarms).toHaveLength(1)
  expect(await refusal(write('b'))).toBe(NO_SPACE)
  expect(member.apply(command.put(put({ key: 'b' })))[0]).toBe(8)
  const id = member.ids.memberOf('n1')
  expect(await errors()).toEqual([`memberID:${id} alarm:NOSPACE `])
  // A deletion alone frees nothing; a compaction does.
  await channel.unary(etcdKv.deleteRange, command.del(del({ key: 'a' })).subarray(1))
  lookOften(member.space)
  expect(member.kv.alarms).toHaveLength(1)
  member.apply(command.compact(member.kv.revision))
  while (member.kv.collect(1_000));
  // `alarm disarm`, run right after the compaction, finds the alarm.
  member.space.look()
  expect(member.kv.alarms).toHaveLength(1)
  lookOften(member.space)
  await expect.poll(() => member.kv.alarms).toEqual([])
  await write('c', 'x'.repeat(9_000))
  expect(await errors()).toEqual([])
})

it('keeps an alarm from before a restart while the store is nearly full', async () => {
  member.apply(command.put(put({ key: 'a', value: 'x'.repeat(9_000) })))
  member.apply(command.alarm(1, 1, member.ids.memberOf('n1')))
  lookOften(member.space)
  expect(member.kv.alarms).toHaveLength(1)
})

it('an alarm raised by an operator has to be disarmed by one', async () => {
  member.space.look()
  await errors()
  const id = member.ids.memberOf('n1')
  member.apply(command.alarm(1, 1, id))
  lookOften(member.space)
  expect(await refusal(write('a'))).toBe(NO_SPACE)
  member.apply(command.alarm(2, 1, id))
  await write('a')
})

it('ends an alarm from before a restart if there is space', async () => {
  member.apply(command.alarm(1, 1, member.ids.memberOf('n1')))
  member.apply(command.alarm(1, 1, '5'))
  lookOften(member.space)
  await expect.poll(() => member.kv.alarms).toEqual([{ memberID: '5', alarm: 1 }])
})

it('ends an alarm from before a restart that the member applies after it has begun to serve', async () => {
  member.orders = false
  member.space.look()
  await errors()
  member.orders = true
  member.apply(command.alarm(1, 1, member.ids.memberOf('n1')))
  lookOften(member.space)
  await expect.poll(() => member.kv.alarms).toEqual([])
})

it('rejects nothing without a quota', async () => {
  await close()
  member = new Member(null)
  ;({ channel, close } = await member.serve())
  for (let i = 0; i < 30; i++) await write('a', 'x'.repeat(1_000))
  member.space.look()
  expect(member.kv.alarms).toEqual([])
})

/**
 * 1. A container gets less memory. 2. Without this rule its node would reject every write, although it stores no
 * more than before.
 */
it('a default quota includes what is stored already', async () => {
  const { kv, backend } = member
  member.apply(command.put(put({ key: 'a', value: 'x'.repeat(50_000) })))
  const guard = new SpaceGuard({
    store: kv,
    backend,
    member: '1',
    quotaBytes: QUOTA,
    isDefault: true,
  })
  guard.look()
  expect(guard.quotaBytes).toBe(Math.ceil(1.1 * kv.bytesHeld))
  expect(kv.alarms).toEqual([])
})

it('rejects writes when the memory of the process is nearly used up', async () => {
  const { kv, backend } = member
  let isLow = true
  const memory = { look() {}, isLow: () => isLow }
  const id = member.ids.memberOf('n1')
  const guard = new SpaceGuard({ store: kv, backend, member: id, quotaBytes: null, memory })
  guard.look()
  await expect.poll(() => kv.alarms).toEqual([{ memberID: id, alarm: 1 }])
  isLow = false
  lookOften(guard)
  await expect.poll(() => kv.alarms).toEqual([])
})
