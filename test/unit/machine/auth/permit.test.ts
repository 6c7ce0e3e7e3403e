/** Permissions of users. Most of these cases were vulnerabilities of etcd. */
import fc from 'fast-check'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { encodeCall } from '../../../../src/machine/auth/caller.js'
import {
  COMMAND_BYTES_MAX,
  CommandTag,
  encodeCommand,
} from '../../../../src/machine/kv/commands.js'
import { PagedVersions } from '../../../../src/machine/kv/paged-versions.js'
import { command, compare, del, op, put, range, txn } from '../helpers.js'
import { auth, enabled, FEATURES, READ, READWRITE, WRITE } from './helpers.js'

const DENIED = '7 etcdserver: permission denied'

/** `ann` may read r, write w, and do both with b. */
function withKeys() {
  const users = enabled()
  users.root(auth.grant('some', READ, 'r'), auth.grant('some', WRITE, 'w'))
  users.root(auth.grant('some', READWRITE, 'b'))
  const put1 = (key: string, lease = '0') => command.put(put({ key, value: '1', lease }))
  users.root(put1('r'), put1('w'), put1('b'), put1('x'))
  const may = (bytes: Uint8Array) => users.as('ann', bytes) !== DENIED
  return { ...users, may, put1 }
}

test('reading needs READ, and writing needs WRITE', () => {
  const { may, put1 } = withKeys()
  const allowed = (check: (key: string) => boolean) => ['r', 'w', 'b', 'x'].filter(check).join('')
  expect(allowed((key) => may(command.range(range({ key }))))).toBe('rb')
  expect(allowed((key) => may(put1(key)))).toBe('wb')
  expect(allowed((key) => may(command.del(del({ key }))))).toBe('wb')
})

test('prev_kv needs READ too, in a Put, a DeleteRange, and within transactions', () => {
  const { may } = withKeys()
  const prevKv = true
  for (const [key, expected] of [
    ['w', false],
    ['b', true],
  ] as const) {
    const put1 = put({ key, prevKv })
    expect(may(command.put(put1))).toBe(expected)
    expect(may(command.del(del({ key, prevKv })))).toBe(expected)
    for (const one of [op.put({ key, prevKv }), op.del({ key, prevKv })])
      expect(may(command.txn(txn({ success: [op.txn({ failure: [one] })] })))).toBe(expected)
  }
})

test('nested transactions are checked, in both branches and whichever runs (CVE-2026-33343)', () => {
  const { may } = withKeys()
  const nest = (inner: Parameters<typeof op.txn>[0]) => [
    command.txn(txn({ success: [op.txn(inner)] })),
    command.txn(txn({ failure: [op.txn({ success: [op.txn(inner)] })] })),
  ]
  const allowed = (inner: Parameters<typeof op.txn>[0]) => nest(inner).map(may)
  expect(allowed({ success: [op.put({ key: 'x' })] })).toEqual([false, false])
  expect(allowed({ failure: [op.range({ key: 'x' })] })).toEqual([false, false])
  expect(allowed({ failure: [op.del({ key: 'r' })] })).toEqual([false, false])
  expect(allowed({ compare: [compare({ key: 'w' })] })).toEqual([false, false])
  expect(allowed({ compare: [compare({ key: 'r', rangeEnd: 's' })] })).toEqual([false, false])
  expect(allowed({ compare: [compare({ key: 'r' })], success: [op.put({ key: 'w' })] })).toEqual([
    true,
    true,
  ])
})

describe('leases', () => {
  test('whose keys a user may not write can neither get its keys, nor be renewed or revoked', () => {
    const { as, may, put1, root } = withKeys()
    root(command.grant('7', 60), command.grant('8', 60), put1('x', '7'), put1('w', '8'))
    expect(may(put1('w', '7'))).toBe(false)
    expect(may(command.txn(txn({ success: [op.put({ key: 'w', lease: '7' })] })))).toBe(false)
    const nested = op.txn({ failure: [op.put({ key: 'w', lease: '7' })] })
    expect(may(command.txn(txn({ success: [nested] })))).toBe(false)
    expect(may(command.keepAlive('7'))).toBe(false)
    expect(may(command.keepAlive('8', '7'))).toBe(false)
    expect(may(command.revoke('7'))).toBe(false)
    expect(may(put1('b', '8'))).toBe(true)
    expect(may(command.keepAlive('8'))).toBe(true)
    expect(may(command.revoke('8'))).toBe(true)
    expect(as('ann', command.revoke('9'))).toBe('5 etcdserver: requested lease not found')
  })

  test('are renewed exactly by a user who may write each of their keys', () => {
    const keys = fc.constantFrom('a', 'a\0', 'aa', 'b', 'b\0', 'c', 'd')
    const ranges = fc.tuple(keys, fc.oneof(keys, fc.constantFrom('', '\0')))
    const isSame = (granted: [string, string][], attached: string[]) => {
      const { as, root } = enabled()
      // An empty range may be rejected.
      for (const [key, end] of granted) as('root', auth.grant('some', WRITE, key, end))
      root(command.grant('7', 60), command.grant('70', 60))
      root(command.put(put({ key: '!', lease: '70' })))
      const mayWrite = attached.every((key) => as('ann', command.put(put({ key }))) !== DENIED)
      root(...attached.map((key) => command.put(put({ key, lease: '7' }))))
      expect(as('ann', command.keepAlive('7')) !== DENIED).toBe(mayWrite)
    }
    const few = { maxLength: 4 }
    fc.assert(fc.property(fc.array(ranges, few), fc.array(keys, few), isSame), { seed: 1 })
  })

  test('are checked by reading one key for each permission', () => {
    const { may, put1, root } = withKeys()
    root(auth.grant('some', WRITE, 'k', 'l'), command.grant('7', 60), put1('w', '7'))
    for (let i = 0; i < 200; i++) root(put1(`k${i}`, '7'))
    const attached = vi.spyOn(PagedVersions.prototype, 'attached')
    onTestFinished(() => attached.mockRestore())
    expect(may(command.keepAlive('7'))).toBe(true)
    expect(attached.mock.results.flatMap(({ value }) => value)).toEqual(['k0', 'w'])
  })

  test('show their keys only to users who may read them', () => {
    const { may, put1, root } = withKeys()
    root(command.grant('7', 60), command.grant('8', 60), put1('r', '8'))
    expect(may(command.leases())).toBe(true)
    root(put1('w', '7'))
    expect(may(command.leases())).toBe(false)
    expect(may(command.timeToLive('7', true))).toBe(false)
    expect(may(command.timeToLive('7'))).toBe(true)
    expect(may(command.timeToLive('8', true))).toBe(true)
  })

  test('are granted to every user, and expire without one', () => {
    const { machine, may, put1, root } = withKeys()
    expect(may(command.grant('7', 60))).toBe(true)
    root(put1('x', '7'))
    const { revision } = machine
    machine.advance({ index: 100, time: 100_000 })
    expect(machine.revision).toBe(revision + 1)
  })
})

test('a range without end is the key alone, also for a watch (GHSA-xg4h-6gfc-h4m8)', () => {
  const { machine, may } = withKeys()
  const caller = { type: 'User', name: 'ann', revision: machine.auth.revision } as const
  const watch = (key: string, end: string | null) => machine.permitWatch(caller, { key, end })
  expect(watch('r', '')).toBeNull()
  expect(watch('r', 's')).toMatchObject({ code: 7 })
  expect(watch('r', null)).toMatchObject({ code: 7 })
  expect(watch('x', '')).toMatchObject({ code: 7 })
  expect(may(command.range(range({ key: 'r', rangeEnd: '\0' })))).toBe(false)
  expect(may(command.range(range({ key: 'r', rangeEnd: 'r\0' })))).toBe(true)
})

test('maintenance is for root (CVE-2026-33413)', () => {
  const { may } = withKeys()
  expect(may(command.compact(2))).toBe(false)
  expect(may(command.alarm(1, 1))).toBe(false)
  expect(may(command.alarm(2, 1))).toBe(false)
  expect(may(command.alarm(0, 0))).toBe(true)
})

test('the history of all keys is for users who may read all of them', () => {
  const { may, root } = withKeys()
  const changes = encodeCommand(CommandTag.CHANGES, new Uint8Array(0))
  expect(may(changes)).toBe(false)
  root(auth.grant('some', READ, '\0', '\0'))
  expect(may(changes)).toBe(true)
})

test('permissions of several roles are united', () => {
  const { may, root } = withKeys()
  root(auth.grant('some', READ, 'a', 'b'), auth.roleAdd('more'), auth.grant('more', READ, 'b', 'c'))
  const all = command.range(range({ key: 'a', rangeEnd: 'c' }))
  expect(may(all)).toBe(false)
  root(auth.grantRole('ann', 'more'))
  expect(may(all)).toBe(true)
  root(auth.roleDelete('more'))
  expect(may(all)).toBe(false)
})

describe('the caller', () => {
  test('is needed for every command while users are on, also for one sent before', () => {
    const { apply, machine } = withKeys()
    const noUser = '3 etcdserver: user name is empty'
    expect(apply(command.put(put({ key: 'b' })))).toBe(noUser)
    expect(apply(command.range(range({ key: 'b' })))).toBe(noUser)
    expect(apply(command.grant('7', 60))).toBe(noUser)
    expect(apply(auth.disable())).toBe(noUser)
    expect(machine.permitWatch(null, { key: 'b', end: '' })).toMatchObject({ code: 3 })
  })

  test('is rejected if users have changed since it was identified', () => {
    const { apply, machine, root } = withKeys()
    const ann = { type: 'User', name: 'ann', revision: machine.auth.revision } as const
    root(auth.userDelete('ann'), auth.userAdd('ann'), auth.grantRole('ann', 'some'))
    const old = '3 etcdserver: revision of auth store is old'
    expect(apply(command.put(put({ key: 'b' })), ann)).toBe(old)
    expect(apply(command.range(range({ key: 'b' })), ann)).toBe(old)
  })

  test('cannot be replaced by one within the command', () => {
    const { machine } = withKeys()
    const revision = machine.auth.revision
    const forged = encodeCall({ type: 'Cluster', revision }, auth.disable())
    const bytes = encodeCall({ type: 'User', name: 'ann', revision }, forged)
    const result = machine.apply(bytes, { index: 100, time: 100, features: FEATURES })
    expect(Buffer.from(result).toString('latin1')).toBe('\x0cquorate: unknown command')
    expect(machine.auth.enabled).toBe(true)
  })

  test('does not count as a part of the command, which may have its full size', () => {
    const { as } = withKeys()
    const around = command.put(put({ key: 'b', value: 'x'.repeat(100_000) })).length - 100_000
    const textFor = (bytes: number) => 'x'.repeat(bytes - around)
    const full = command.put(put({ key: 'b', value: textFor(COMMAND_BYTES_MAX) }))
    expect(full.length).toBe(COMMAND_BYTES_MAX)
    expect(as('ann', full)).toMatchObject({ prevKv: undefined })
    const larger = command.put(put({ key: 'b', value: textFor(COMMAND_BYTES_MAX + 1) }))
    expect(as('ann', larger)).toBe('3 etcdserver: request is too large')
  })

  test('without a name is nobody, not the cluster itself', () => {
    const { as, may } = withKeys()
    expect(as('', command.range(range({ key: 'r' })))).toBe(DENIED)
    expect(as('', command.compact(2))).toBe('9 etcdserver: user name not found')
    expect(may(command.range(range({ key: 'r' })))).toBe(true)
  })

  test('may be the cluster itself, for automatic compaction and alarms', () => {
    const { apply, machine } = withKeys()
    const cluster = { type: 'Cluster', revision: machine.auth.revision } as const
    expect(apply(command.compact(2), cluster)).toMatchObject({})
    expect(apply(command.alarm(1, 1), cluster)).toMatchObject({ alarms: [{}] })
  })
})
