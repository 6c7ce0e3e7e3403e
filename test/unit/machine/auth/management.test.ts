import { describe, expect, test } from 'vitest'
import type { AuthStatusResponse } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { KvMachine } from '../../../../src/machine/kv/kv-machine.js'
import { b } from '../helpers.js'
import { auth, DIGEST, enabled, HASH, READ, READWRITE, usersOf, WRITE } from './helpers.js'

const DENIED = '7 etcdserver: permission denied'
const INVALID = '3 etcdserver: invalid auth management'
const NOT_HASHED = '3 quorate: a password or token has to be hashed before it is sent'

test('users are turned on only with a user root that has the role root', () => {
  const { apply } = usersOf()
  expect(apply(auth.enable())).toBe('9 etcdserver: root user does not exist')
  apply(auth.userAdd('root'))
  expect(apply(auth.enable())).toBe('9 etcdserver: root user does not have root role')
  // A role can be granted before it exists.
  expect(apply(auth.grantRole('root', 'root'))).toBe('ok')
  expect(apply(auth.enable())).toBe('ok')
  expect(apply(auth.status())).toBe('3 etcdserver: user name is empty')
})

test('while users are on, root keeps its user and its role', () => {
  const { as, root } = enabled()
  root(auth.roleAdd('root'))
  expect(as('root', auth.userDelete('root'))).toBe(INVALID)
  expect(as('root', auth.roleDelete('root'))).toBe(INVALID)
  expect(as('root', auth.revokeRole('root', 'root'))).toBe(INVALID)
  root(auth.disable(), auth.revokeRole('root', 'root'), auth.userDelete('root'))
})

test.each([
  ['an empty user name', auth.userAdd(''), '3 etcdserver: user name is empty'],
  ['an empty role name', auth.roleAdd(''), '3 etcdserver: role name is empty'],
  [
    'a long name',
    auth.roleAdd('\u00e9'.repeat(513)),
    '3 quorate: the name of a user or role may have 1,024 bytes',
  ],
  ['an existing user', auth.userAdd('ann'), '9 etcdserver: user name already exists'],
  ['an existing role', auth.roleAdd('some'), '9 etcdserver: role name already exists'],
  ['a grant to an unknown user', auth.grantRole('x', 'some'), '9 etcdserver: user name not found'],
  ['a grant of no role', auth.grantRole('ann', 'x'), '9 etcdserver: role name not found'],
  ['a role that the user has', auth.grantRole('ann', 'some'), 'ok'],
  [
    'revoking a role that the user does not have',
    auth.revokeRole('ann', 'x'),
    '9 etcdserver: role is not granted to the user',
  ],
  [
    'revoking a permission that the role does not have',
    auth.revoke('some', 'k'),
    '9 etcdserver: permission is not granted to the role',
  ],
  ['revoking from no role', auth.revoke('x', 'k'), '9 etcdserver: role name not found'],
  ['a permission for no role', auth.grant('x', READ, 'k'), '9 etcdserver: role name not found'],
  ['no permission', auth.grantNothing('some'), '3 etcdserver: permission not given'],
  ['a range that ends before it begins', auth.grant('some', READ, 'b', 'a'), INVALID],
  ['an empty range', auth.grant('some', READ, 'b', 'b'), INVALID],
  ['an unknown type of permission', auth.grant('some', 3 as 2, 'b'), INVALID],
  ['deleting no user', auth.userDelete('x'), '9 etcdserver: user name not found'],
  ['deleting no role', auth.roleDelete('x'), '9 etcdserver: role name not found'],
  ['the password of no user', auth.password('x'), '9 etcdserver: user name not found'],
  ['reading no user', auth.userGet('x'), '9 etcdserver: user name not found'],
  ['reading no role', auth.roleGet('x'), '9 etcdserver: role name not found'],
])('%s is answered as in etcd', (_, command, expected) => {
  expect(enabled().as('root', command)).toBe(expected)
})

test('lists users and roles by name, and permissions by range', () => {
  const { as, root } = enabled()
  root(auth.userAdd('\u{1f600}'), auth.userAdd('\uff5e'), auth.roleAdd('a'), auth.roleAdd('root'))
  root(auth.grant('some', READ, 'b', 'd'), auth.grant('some', WRITE, 'b'))
  root(auth.grant('some', READ, 'a', '\0'), auth.grant('some', READWRITE, 'b', 'd'))
  root(auth.grantRole('ann', 'a'))
  // Names are ordered by their UTF-8 bytes, which differs from the order of UTF-16.
  expect(as('root', auth.userList())).toMatchObject({
    users: ['ann', 'root', '\uff5e', '\u{1f600}'],
  })
  expect(as('root', auth.roleList())).toMatchObject({ roles: ['a', 'root', 'some'] })
  expect(as('root', auth.userGet('ann'))).toMatchObject({ roles: ['a', 'some'] })
  expect(as('root', auth.roleGet('some'))).toMatchObject({
    perm: [
      { permType: READ, key: b('a'), rangeEnd: b('\0') },
      { permType: WRITE, key: b('b'), rangeEnd: b('') },
      { permType: READWRITE, key: b('b'), rangeEnd: b('d') },
    ],
  })
  expect(as('root', auth.roleGet('root'))).toMatchObject({
    perm: [{ permType: READWRITE, key: b(''), rangeEnd: b('\0') }],
  })
})

test('the revision grows with each change and with disable, but not with enable', () => {
  const { machine, root } = usersOf()
  const after = (...commands: Uint8Array[]) => {
    root(...commands)
    return machine.auth.revision
  }
  expect(machine.auth.revision).toBe(1)
  expect(after(auth.userAdd('root'))).toBe(2)
  expect(after(auth.grantRole('root', 'root'))).toBe(3)
  expect(after(auth.grantRole('root', 'root'))).toBe(3)
  expect(after(auth.enable())).toBe(3)
  expect(after(auth.roleAdd('r'))).toBe(4)
  expect(after(auth.grant('r', READ, 'k'))).toBe(5)
  expect(after(auth.password('root'))).toBe(6)
  expect(after(auth.status())).toBe(6)
  expect(after(auth.disable())).toBe(7)
  expect(after(auth.disable())).toBe(7)
})

test('a deleted role is taken from its users, who do not get a later one of the same name', () => {
  const { as, root } = enabled()
  root(auth.roleDelete('some'), auth.roleAdd('some'), auth.grant('some', READ, 'k'))
  expect(as('root', auth.userGet('ann'))).toMatchObject({ roles: [] })
})

describe('who may manage users', () => {
  test('only root changes and lists them', () => {
    const { as } = enabled()
    for (const command of [
      auth.enable(),
      auth.disable(),
      auth.status(),
      auth.userAdd('x'),
      auth.userList(),
      auth.userDelete('ann'),
      auth.password('ann'),
      auth.grantRole('ann', 'root'),
      auth.revokeRole('ann', 'some'),
      auth.roleAdd('x'),
      auth.roleList(),
      auth.roleDelete('some'),
      auth.grant('some', READWRITE, 'k'),
      auth.revoke('some', 'k'),
      auth.login('ann'),
    ]) {
      expect(as('ann', command)).toBe(DENIED)
      expect(as('nobody', command)).toBe('9 etcdserver: user name not found')
    }
  })

  test('a user reads itself and its roles', () => {
    const { as, query, root } = enabled()
    root(auth.roleAdd('other'))
    expect(as('ann', auth.userGet('ann'))).toMatchObject({ roles: ['some'] })
    expect(query('ann', auth.roleGet('some'))).toMatchObject({ perm: [] })
    expect(as('ann', auth.userGet('root'))).toBe(DENIED)
    expect(query('ann', auth.roleGet('other'))).toBe(DENIED)
  })

  test('any user with the role root has the rights of root', () => {
    const { as, root } = enabled()
    root(auth.grantRole('ann', 'root'))
    expect(as('ann', auth.userAdd('x'))).toBe('ok')
  })
})

describe('passwords and tokens', () => {
  test('are never accepted in clear text (CVE-2021-28235)', () => {
    const { as } = enabled()
    expect(as('root', auth.userAdd('x', { password: 'secret', hashedPassword: '' }))).toBe(
      NOT_HASHED,
    )
    expect(as('root', auth.userAdd('x', { hashedPassword: 'secret' }))).toBe(NOT_HASHED)
    expect(as('root', auth.password('ann', HASH, 'secret'))).toBe(NOT_HASHED)
    expect(as('root', auth.login('ann', 'secret'))).toBe(NOT_HASHED)
  })

  test('a user without password never gets one', () => {
    const { machine, root } = enabled()
    root(auth.userAdd('bob', { options: { noPassword: true } }), auth.password('bob'))
    expect(machine.auth.user('bob')).toMatchObject({ noPassword: true, passwordHash: '' })
    expect(machine.auth.user('ann')).toMatchObject({ noPassword: false, passwordHash: HASH })
  })

  test('a login fails if anything has changed since the password was checked', () => {
    const { machine, apply, root } = enabled()
    const logins: unknown[] = []
    machine.listenTokens({ loggedIn: (one) => logins.push(one), loggedOut: () => undefined })
    const checked = { type: 'Cluster', revision: machine.auth.revision } as const
    expect(apply(auth.login('ann'), checked)).toMatchObject({ token: '.7' })
    expect(logins).toEqual([{ user: 'ann', digest: DIGEST, index: 7 }])
    root(auth.password('ann'))
    expect(apply(auth.login('ann'), checked)).toBe('3 etcdserver: revision of auth store is old')
    expect(logins).toHaveLength(1)
  })

  test('a login needs users that are on, and a user with a password', () => {
    const { machine, apply, root } = enabled()
    root(auth.userAdd('bob', { options: { noPassword: true } }))
    const now = () => ({ type: 'Cluster', revision: machine.auth.revision }) as const
    const failed = '3 etcdserver: authentication failed, invalid user ID or password'
    expect(apply(auth.login('bob'), now())).toBe(failed)
    expect(apply(auth.login('nobody'), now())).toBe(failed)
    root(auth.disable())
    expect(apply(auth.login('ann'), now())).toBe('9 etcdserver: authentication is not enabled')
  })

  test('tokens end with a new password, with the user, and with users being turned off', () => {
    const { machine, root } = enabled()
    const ended: (string | null)[] = []
    machine.listenTokens({ loggedIn: () => undefined, loggedOut: (user) => ended.push(user) })
    root(auth.roleAdd('x'), auth.grantRole('ann', 'x'), auth.revokeRole('ann', 'x'))
    expect(ended).toEqual([])
    root(auth.password('ann'), auth.userDelete('ann'), auth.disable(), auth.disable())
    expect(ended).toEqual(['ann', 'ann', null])
  })
})

test('limits the size of all users and roles, and still deletes', { tags: 'slow' }, () => {
  const { as } = enabled()
  const long = 'x'.repeat(1_000_000)
  const grants = Array.from({ length: 17 }, (_, i) => auth.grant('some', READ, `${i}${long}`))
  const results = grants.map((grant) => as('root', grant))
  expect(results.filter((result) => result === 'ok')).toHaveLength(16)
  const full = '8 quorate: users and roles may have 16 MiB in all: delete some first'
  expect(results.at(-1)).toBe(full)
  expect(as('root', auth.revoke('some', `0${long}`))).toBe('ok')
  expect(as('root', auth.grant('some', READ, `16${long}`))).toBe('ok')
})

test('status reports the revision of the users', () => {
  const { machine, query } = enabled()
  const status = query('root', auth.status()) as AuthStatusResponse
  expect(status).toMatchObject({ enabled: true, authRevision: machine.auth.revision })
})

test('all members answer as 0.1.0 does until all know users', () => {
  const machine = new KvMachine()
  const before = machine.hash()
  const result = machine.apply(auth.userAdd('root'), { index: 1, time: 1 })
  expect(Buffer.from(result).toString('latin1')).toBe('\x0cquorate: unknown command')
  expect(machine.hash()).toBe(before)
})
