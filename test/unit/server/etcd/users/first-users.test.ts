import { expect, test, vi } from 'vitest'
import { bcrypt } from '../../../../../src/server/etcd/users/bcrypt.js'
import { FirstUsers } from '../../../../../src/server/etcd/users/first-users.js'
import { asCluster } from '../../../../../src/server/etcd/users/identity.js'
import { Passwords } from '../../../../../src/server/etcd/users/passwords.js'
import { auth as commands } from '../../../machine/auth/helpers.js'
import { callsOf } from './calls.js'

function setup() {
  const calls = callsOf()
  const { member } = calls
  const { auth } = member.kv
  const backend = asCluster(member.backend, auth)
  const passwords = new Passwords(bcrypt, 4)
  const first = () => new FirstUsers({ backend, auth, passwords, password: 'root-password' })
  return { ...calls, first, auth, backend }
}

test('a new cluster creates root and enables users, also if all members do so at once', async () => {
  const { first, auth } = setup()
  const members = [first(), first(), first()]
  expect(members.map(({ isDone }) => isDone)).toEqual([false, false, false])
  await Promise.all(members.map((one) => one.create()))
  expect(members.map(({ isDone }) => isDone)).toEqual([true, true, true])
  expect(auth.user('root')?.roles).toEqual(['root'])
  expect(await bcrypt.compare('root-password', auth.user('root')?.passwordHash ?? '')).toBe(true)
})

test('continues after a member has stopped in between, and serves no clients before', async () => {
  const { first, member, auth } = setup()
  const { backend } = member
  const submit = backend.submit.bind(backend)
  let left = 2
  backend.submit = (...args) =>
    left-- > 0 ? submit(...args) : Promise.resolve({ type: 'NotLeader', leader: null })
  const one = first()
  expect(await one.create()).toBe(false)
  expect([auth.untouched, one.isDone, first().isDone]).toEqual([false, false, false])
  left = 99
  expect(await first().create()).toBe(true)
  expect(one.isDone).toBe(true)
})

test('leaves users off if root has turned them off', async () => {
  const { first, auth, backend } = setup()
  await first().create()
  await backend.submit(commands.disable(), 1_000)
  const later = first()
  expect(await later.create()).toBe(true)
  expect([auth.enabled, later.isDone]).toEqual([false, true])
})

test('reports no open store while another member is enabling authentication', async () => {
  const { first, member, auth, backend } = setup()
  for (const role of ['a', 'b', 'c']) await backend.submit(commands.roleAdd(role), 1_000)
  const onOpenStore = vi.fn()
  const passwords = new Passwords(bcrypt, 4)
  const late = new FirstUsers({ backend, auth, passwords, password: 'other', onOpenStore })
  const submit = member.backend.submit.bind(member.backend)
  member.backend.submit = async (...args) => {
    const outcome = await submit(...args)
    expect(await late.create()).toBe(auth.enabled)
    return outcome
  }
  await first().create()
  expect(onOpenStore).not.toHaveBeenCalled()
  expect(late.isDone).toBe(true)
})

test('reports an open store that no member changes, and serves no clients', async () => {
  const { first, auth, backend } = setup()
  await first().create()
  await backend.submit(commands.disable(), 1_000)
  const onOpenStore = vi.fn()
  const passwords = new Passwords(bcrypt, 4)
  const later = new FirstUsers({ backend, auth, passwords, password: 'other', onOpenStore })
  expect([await later.create(), await later.create(), later.isDone]).toEqual([false, true, false])
  expect(onOpenStore).toHaveBeenCalledOnce()
})
