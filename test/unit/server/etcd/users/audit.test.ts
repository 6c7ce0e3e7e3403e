import { expect, test, vi } from 'vitest'
import { etcdAuth } from '../../../../../src/rpc/etcd-services.js'
import { withAdmission } from '../../../../../src/server/admission.js'
import { SimpleTokens } from '../../../../../src/server/etcd/users/simple-tokens.js'
import {
  AuditTrail,
  type Refusal,
  RefusalLogLimiter,
} from '../../../../../src/server/etcd/users/trail.js'
import { refusal } from '../member.js'
import { callsOf } from './calls.js'

function setup() {
  const calls = callsOf()
  const { member, identity } = calls
  const lines: Record<string, unknown>[] = []
  const write = (fields: Readonly<Record<string, unknown>>) => lines.push(fields)
  const trail = new AuditTrail({ info: write, warn: write })
  const routes = withAdmission(member.routes, { identity, trail })
  member.routes.splice(0, member.routes.length, ...routes)
  return { ...calls, lines, trail }
}

test('each change of users and roles is one line, with names and without secrets', async () => {
  const { enable, lines, call, login } = setup()
  await enable()
  expect(lines.map(({ method }) => String(method).split('/').at(-1))).toEqual([
    'UserAdd',
    'UserAdd',
    'UserGrantRole',
    'RoleAdd',
    'RoleGrantPermission',
    'UserGrantRole',
    'AuthEnable',
  ])
  const token = await login('root')
  await call(etcdAuth.userDelete, { name: 'ann' }, { token })
  expect(lines.at(-1)).toEqual({
    user: 'root',
    address: '127.0.0.1',
    method: '/etcdserverpb.Auth/UserDelete',
    subject: { name: 'ann' },
  })
  expect(JSON.stringify(lines)).not.toMatch(/password"|-password|\$2b|perm"/)
  expect(JSON.stringify(lines)).not.toContain(token)
})

test('a change names its user although the member did not know the token when it arrived', async () => {
  const { enable, lines, call, login } = setup()
  await enable()
  const token = await login('root')
  const lagging = vi.spyOn(SimpleTokens.prototype, 'userOf').mockReturnValueOnce(null)
  await call(etcdAuth.roleAdd, { name: 'late' }, { token })
  lagging.mockRestore()
  expect(lines.at(-1)).toMatchObject({ user: 'root', subject: { name: 'late' } })
})

test('a rejection is a line without what was sent', async () => {
  const { enable, lines, login, put, trail } = setup()
  await enable()
  const token = await login('ann')
  lines.length = 0
  expect(await put('secret-key', { token })).toMatch('permission denied')
  expect(await refusal(login('typed-password', 'x'))).toMatch('authentication failed')
  expect(lines).toMatchObject([
    { user: 'ann', method: '/etcdserverpb.KV/Put', count: 1 },
    { user: '', method: '/etcdserverpb.Auth/Authenticate', count: 1 },
  ])
  expect(JSON.stringify(lines)).not.toMatch(/secret|typed/)
  expect([...trail.counters]).toEqual([
    ['logins_refused', 1],
    ['requests_refused', 1],
  ])
})

test('a rejected watch is a line, although its stream goes on', async () => {
  const { enable, lines, login, watch, trail } = setup()
  await enable()
  const token = await login('ann')
  lines.length = 0
  await watch('a', '', { token })
  expect(lines).toEqual([])
  await watch('secret-key', '', { token })
  await watch('secret-key', '')
  expect(lines).toMatchObject([
    { user: 'ann', method: '/etcdserverpb.Watch/Watch', reason: 'etcdserver: permission denied' },
    { user: '', method: '/etcdserverpb.Watch/Watch', reason: 'etcdserver: user name is empty' },
  ])
  expect(JSON.stringify(lines)).not.toContain('secret')
  expect(trail.counters.get('requests_refused')).toBe(2)
})

test('rejections of one user and address are reported once a second, with their number', () => {
  const reports: [string, number][] = []
  const timers: (() => void)[] = []
  const refusals = new RefusalLogLimiter({
    report: ({ user }, count) => reports.push([user, count]),
    later: (_, callback) => timers.push(callback),
  })
  const pass = () => {
    for (const timer of timers.splice(0)) timer()
  }
  const one = (user: string): Refusal => ({ user, address: 'a', method: 'm', reason: 'r' })
  for (let i = 0; i < 5; i++) refusals.add(one('ann'))
  refusals.add(one('bob'))
  expect(reports.splice(0)).toEqual([
    ['ann', 1],
    ['bob', 1],
  ])
  pass()
  expect(reports.splice(0)).toEqual([['ann', 4]])
  pass()
  pass()
  expect(reports).toEqual([])
  expect(timers).toEqual([])
  for (let i = 0; i < 1_500; i++) refusals.add(one(`${i}`))
  expect(reports).toHaveLength(1_001)
})
