import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { featuresUpTo, SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { type CommandTag, decodeCommand } from '../../../src/machine/kv/commands.js'
import { reserveLeaseId, reserveMark } from '../../../src/machine/kv/reserve.js'
import { SpaceCompaction } from '../../../src/node/data/space-compaction.js'
import { SpaceGuard, type SpaceParts } from '../../../src/node/data/space-guard.js'
import { runWrite } from '../../../src/server/etcd/commands.js'
import { Headers } from '../../../src/server/etcd/header.js'
import { b, command, op, put, txn } from '../machine/helpers.js'
import { Member, refusal } from '../server/etcd/member.js'

const NO_SPACE = '8 etcdserver: mvcc: database space exceeded'
const [ACTIVATE, NOSPACE, CORRUPT] = [1, 1, 2] as const
const MIB = 1024 * 1024
const QUOTA = MIB
const CALL = {
  remainingMs: () => 5_000,
  yieldTurn: async () => {},
  metadata: () => undefined,
  certificate: null,
}

let member: Member
let space: SpaceGuard

beforeEach(() => {
  member = new Member()
  member.features = SUPPORTED_FEATURES
  const compacted = () => {
    while (member.kv.collect(1_000));
  }
  member.kv.listen({ changed() {}, restored() {}, compacted })
  guardWith({})
})

function guardWith(parts: Partial<SpaceParts>): void {
  const { kv: store, backend } = member
  space = new SpaceGuard({ store, backend, member: '1', quotaBytes: QUOTA, ...parts })
  space.look()
}

/** Returns the error, or 'null'. */
function send(bytes: Uint8Array): Promise<string> {
  const headers = new Headers({ cluster: '1', member: '1' }, () => 1)
  const parts = { backend: member.backend, headers, space }
  return refusal((async () => runWrite(parts, bytes[0] as CommandTag, bytes.subarray(1), CALL))())
}

const plain = (key: string, bytes: number) => command.put(put({ key, value: 'x'.repeat(bytes) }))

function marked(key: string, bytes: number): Uint8Array {
  const inner = op.txn({ success: [op.put({ key, value: 'x'.repeat(bytes) })] })
  return command.txn(txn({ compare: [reserveMark(b('receipt'))], success: [inner] }))
}

/** Returns the size of the store at which the first command is refused. */
async function fill(next: (n: number) => Uint8Array): Promise<number> {
  for (let n = 0; n < 1_000; n++) {
    const error = await send(next(n))
    if (error === 'null') continue
    expect(error).toBe(NO_SPACE)
    return member.kv.bytesInUse
  }
  throw new Error('nothing is refused')
}

const fillToQuota = () => fill((n) => plain(`plain${n}`, 50_000))
const fillWithJobs = () => fill((n) => marked(`job${n}`, 50_000))

async function lookOften(): Promise<void> {
  for (let i = 0; i < 21; i++) await space.look()
}

describe('the reserve', () => {
  it('lets marked commands pass the alarm, and no others', async () => {
    await fillToQuota()
    expect(await send(marked('job', 50_000))).toBe('null')
    expect(member.kv.keys).toBeGreaterThan(20)
    expect(await send(command.grant(reserveLeaseId(2 ** 40 - 1), 600))).toBe('null')
    expect(await send(plain('other', 1))).toBe(NO_SPACE)
    expect(await send(command.txn(txn({ success: [op.put({ key: 'a' })] })))).toBe(NO_SPACE)
    expect(await send(command.grant('7', 600))).toBe(NO_SPACE)
    expect(await send(command.grant(reserveLeaseId(1), 601))).toBe(NO_SPACE)
  })

  it('gives half of itself to values, and the rest to deletions', async () => {
    const full = await fillToQuota()
    expect(((await fillWithJobs()) - full) / MIB).toBeCloseTo(2, 0.8)
    const all = await fill((n) => marked(`mark${n}`.padEnd(20_000), 0))
    expect((all - full) / MIB).toBeCloseTo(4, 0.8)
  })

  it('counts leases', async () => {
    await fillToQuota()
    await fill((n) => marked(`mark${n}`.padEnd(20_000), 0))
    await fill((n) => command.grant(reserveLeaseId(n), 600))
  })

  it('begins at the size of a store that is far above its quota, and is a sixteenth of it', {
    tags: 'slow',
  }, async () => {
    for (let n = 0; n < 96; n++) member.apply(plain(`old${n}`, MIB))
    const full = member.kv.bytesInUse
    guardWith({})
    expect(((await fillWithJobs()) - full) / MIB).toBeCloseTo(3, 0.6)
  })

  it('begins after the writes that came before the alarm', async () => {
    member.orders = false
    member.apply(plain('first', 1.1 * MIB))
    space.look()
    for (let n = 0; n < 5; n++) member.apply(plain(`late${n}`, MIB))
    member.orders = true
    member.apply(command.alarm(ACTIVATE, NOSPACE))
    expect(await send(marked('job', 1_000))).toBe('null')
  })

  it('does not grow while the store stays full', async () => {
    await fillToQuota()
    await fillWithJobs()
    member.apply(command.alarm(2, NOSPACE))
    await lookOften()
    expect(await send(marked('job', 60_000))).toBe(NO_SPACE)
  })

  it('bounds the commands that only the alarm would stop', async () => {
    const exceeds = (bytes: Uint8Array) =>
      space.exceedsReserve(() => decodeCommand(bytes), bytes.length)
    await fillToQuota()
    expect(exceeds(marked('job', 60_000))).toBe(false)
    await fillWithJobs()
    expect(exceeds(marked('job', 60_000))).toBe(true)
    expect(exceeds(command.compact(2))).toBe(false)
  })

  it('does not exist before the upgrade is finished', async () => {
    member.features = featuresUpTo('0.4.0')
    const job = marked('job', QUOTA)
    expect(await send(plain('full', QUOTA))).toBe(NO_SPACE)
    expect(member.kv.alarms).toHaveLength(1)
    expect(await send(job)).toBe(NO_SPACE)
    expect(member.apply(job)[0]).toBe(8)
    expect(member.apply(command.grant(reserveLeaseId(1), 600))[0]).toBe(8)
  })

  it('does not exist on a full disk', async () => {
    guardWith({ disk: { isFull: () => true, leads: () => true, isAlone: () => true } })
    expect(await send(marked('job', 1))).toBe(NO_SPACE)
  })

  it('does not pass the alarm CORRUPT', async () => {
    member.apply(command.alarm(ACTIVATE, CORRUPT))
    expect(await send(marked('job', 1))).toContain('corrupt')
  })
})

describe('a store that may compact itself', () => {
  function compacting(parts: Partial<SpaceParts> = {}, isAllowed = true): void {
    const { backend, kv: store } = member
    const compaction = new SpaceCompaction({ backend, store, isAllowed: () => isAllowed })
    guardWith({ compaction, ...parts })
  }

  it('accepts many times its quota for one key, without an alarm', async () => {
    compacting()
    for (let n = 0; n < 100; n++) expect(await send(plain('key', 50_000))).toBe('null')
    expect(member.kv.alarms).toEqual([])
  })

  it('keeps its history while it has space, or if it may not', async () => {
    compacting()
    for (let n = 0; n < 15; n++) await send(plain('key', 50_000))
    await lookOften()
    compacting({}, false)
    await fill(() => plain('key', 50_000))
    await lookOften()
    expect(member.kv.compactRevision).toBe(-1)
  })

  it('raises the alarm if the rows themselves do not fit', async () => {
    compacting()
    expect(await fillToQuota()).toBeLessThanOrEqual(QUOTA)
    expect(member.kv.alarms).toHaveLength(1)
  })

  it('raises no alarm for history that has come through other members', async () => {
    compacting()
    for (let n = 0; n < 30; n++) member.apply(plain('key', 50_000))
    await lookOften()
    expect(member.kv.bytesInUse).toBeLessThan(QUOTA / 10)
    expect(member.kv.alarms).toEqual([])
  })

  it('frees the history in its reserve', async () => {
    compacting()
    await fillToQuota()
    for (let n = 0; n < 20; n++) expect(await send(marked('job', 500_000))).toBe('null')
  })

  it('ends its alarm after deletions alone', async () => {
    compacting()
    await fillToQuota()
    await send(marked('job', 500_000))
    await send(command.txn(txn({ success: [op.del({ key: 'a', rangeEnd: 'z' })] })))
    await lookOften()
    expect(member.kv.alarms).toEqual([])
  })

  it('reports a timeout instead of a full store if it has no leader', async () => {
    compacting()
    for (let n = 0; n < 15; n++) await send(plain('key', 50_000))
    member.orders = false
    const sent = send(plain('key', 500_000))
    const later = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 5_000)
    expect(await sent.finally(() => later.mockRestore())).toContain('request timed out')
  })

  it('reports a full store if its key may not compact', async () => {
    const submit = async () => ({ type: 'Result', result: Uint8Array.of(7) }) as const
    const backend = { ...member.backend, submit }
    guardWith({
      compaction: new SpaceCompaction({ backend, store: member.kv, isAllowed: () => true }),
    })
    await fill(() => plain('key', 50_000))
  })

  it.each([
    ['ends', true, 0, ['3']],
    ['leaves, if it may not compact,', false, 0, ['2', '3']],
    ['leaves, without space,', true, 900_000, ['2', '3']],
  ])('%s the alarm of a member that is down', async (_what, isAllowed, bytes, left) => {
    member.apply(plain('key', bytes))
    compacting({ standsInFor: (id) => id === '2' }, isAllowed)
    for (const id of ['2', '3']) member.apply(command.alarm(ACTIVATE, NOSPACE, id))
    await lookOften()
    expect(member.kv.alarms.map(({ memberID }) => memberID)).toEqual(left)
  })
})

it('a replica votes again after its own pause, whatever others have had compacted', async () => {
  const { kv: store, backend } = member
  const now = vi.spyOn(performance, 'now')
  onTestFinished(() => now.mockRestore())
  const cast = vi.fn(async () => {})
  const votes = { areEnabled: true, asksForAlarm: true, askForAlarm: async () => {}, cast }
  const compaction = new SpaceCompaction({ backend, store, votes, isAllowed: () => true })
  for (let i = 0; i < 10; i++) await send(plain('key', 10))
  for (let second = 0; second <= 6; second++) {
    now.mockReturnValue(1_000 * second)
    await send(command.compact(2 + second))
    compaction.look(true)
  }
  expect(cast).toHaveBeenCalledTimes(2)
})
