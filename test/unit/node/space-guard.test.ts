import { afterEach, beforeEach, expect, it } from 'vitest'
import { decodeCommand } from '../../../src/machine/kv/commands.js'
import { SpaceGuard, type SpaceParts } from '../../../src/node/data/space-guard.js'
import { etcdKv, etcdMaintenance } from '../../../src/rpc/etcd-services.js'
import type { Channel } from '../../../src/rpc/types.js'
import { command, del, put } from '../machine/helpers.js'
import { Member, refusal } from '../server/etcd/member.js'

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

it('has a write above the quota sent again while the member catches up, without an alarm', async () => {
  member.caughtUp = false
  await write('small')
  expect(await refusal(write('a', 'x'.repeat(QUOTA)))).toMatch(/^14 .*the node is starting/)
  expect(member.kv.alarms).toEqual([])
  member.caughtUp = true
  expect(await refusal(write('a', 'x'.repeat(QUOTA)))).toBe(NO_SPACE)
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

function guardWith(parts: Partial<SpaceParts>): SpaceGuard {
  const { kv: store, backend } = member
  return new SpaceGuard({ store, backend, member: '1', quotaBytes: null, ...parts })
}

function putLongKeys(count: number): void {
  for (let i = 0; i < count; i++) member.apply(command.put(put({ key: `k${i}`.padEnd(1_000) })))
}

const DELETE_ALL = command.del(del({ key: 'k', rangeEnd: 'l' }))

function deleteAndCompact(): void {
  member.apply(DELETE_ALL)
  member.apply(command.compact(member.kv.revision))
  while (member.kv.collect(1_000));
}

it('does not count the deletions that only a further write and compaction can free', async () => {
  putLongKeys(10)
  deleteAndCompact()
  await write('a')
  expect(member.kv.bytesHeld).toBeGreaterThan(QUOTA)
})

it('lowers a default quota again when what it was raised for is freed', () => {
  putLongKeys(10)
  const guard = guardWith({ quotaBytes: QUOTA, isDefault: true })
  guard.look()
  expect(guard.quotaBytes).toBeGreaterThan(2 * QUOTA)
  deleteAndCompact()
  guard.look()
  expect(guard.quotaBytes).toBe(QUOTA)
})

it('does not raise the default quota of a store that was full before the start', () => {
  putLongKeys(10)
  member.apply(command.alarm(1, 1, '1'))
  const guard = guardWith({ quotaBytes: QUOTA, isDefault: true })
  guard.look()
  expect(guard.quotaBytes).toBe(QUOTA)
})

it('rejects writes while the memory still suffices to delete all keys', () => {
  const guard = guardWith({ pages: { bytesMax: 1e6, freeBytes: () => 1e9 } })
  guard.admit(null, 1)
  putLongKeys(200)
  expect(member.kv.bytesHeld).toBeLessThan(0.5e6)
  expect(() => guard.admit(null, 1)).toThrow('space exceeded')
  guard.admit(decodeCommand(DELETE_ALL), 1)
})

it('refuses a deletion that would exceed the memory, and accepts a part of it', () => {
  putLongKeys(2_000)
  const guard = guardWith({ pages: { bytesMax: 1e6, freeBytes: () => 2e6 } })
  expect(() => guard.admit(decodeCommand(DELETE_ALL), 1)).toThrow('needs 6 MB of memory, and 2 MB')
  guard.admit(decodeCommand(command.del(del({ key: 'k2', rangeEnd: 'l' }))), 1)
})

it('raises the alarm for a full disk only if the member finds no successor', async () => {
  const is = { full: true, leader: false }
  const guard = guardWith({
    disk: { isFull: () => is.full, leads: () => is.leader, isAlone: () => false },
  })
  lookOften(guard)
  is.leader = true
  guard.look()
  expect(await errors()).toEqual([])
  guard.look()
  expect(await errors()).toHaveLength(1)
  is.full = false
  guard.look()
  expect(await errors()).toEqual([])
})
