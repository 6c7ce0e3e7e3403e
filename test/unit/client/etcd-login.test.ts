/** A client that logs in. It calls the services of a member without a socket. */
import { expect, test } from 'vitest'
import { EtcdClient } from '../../../src/client/etcd/client.js'
import { Login } from '../../../src/client/etcd/login.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { callsOf } from '../server/etcd/users/calls.js'
import { dialer } from '../server/etcd/users/dialer.js'

function setup() {
  const member = callsOf()
  const calls: string[] = []
  const dial = dialer(member, calls)
  const client = (name: string, password = `${name}-password`) =>
    new EtcdClient({ endpoints: ['h:1'], dial, user: { name, password }, requestTimeoutMs: 200 })
  return { ...member, calls, client }
}

test('logs in once for many calls, and again when the token has ended', async () => {
  const { calls, client, enable } = setup()
  await enable()
  const [ann, root] = [client('ann'), client('root')]
  await Promise.all([ann.put('a', '1'), ann.put('a', '2'), ann.get('a')])
  expect(calls.filter((name) => name === 'Authenticate')).toHaveLength(1)
  await root.userChangePassword('ann', 'ann-password')
  calls.length = 0
  expect((await ann.get('a'))?.version).toBe(2)
  expect(calls).toEqual(['Range', 'Authenticate', 'Range'])
})

test('works while the cluster has no users, and continues when they are enabled', async () => {
  const { client, enable } = setup()
  const ann = client('ann')
  await ann.put('a', '1')
  await enable()
  await ann.put('a', '2')
  await expect(ann.put('b', '1')).rejects.toThrow('etcdserver: permission denied')
})

test.each([
  ['root', "root's"],
  ['proxy', "a proxy's"],
])('does not act as the user %s of %s certificate once users are enabled', async (commonName) => {
  const member = callsOf()
  const user = { name: 'ann', password: 'ann-password' }
  const ann = new EtcdClient({ endpoints: ['h:1'], dial: dialer(member, [], commonName), user })
  await ann.put('b', '1')
  await member.enable()
  await expect(ann.put('b', '2')).rejects.toThrow('etcdserver: permission denied')
  await ann.put('a', '2')
})

test('gets no token from a member that would forget it', async () => {
  const { client, enable, member } = setup()
  await enable()
  const ann = client('ann')
  member.caughtUp = false
  await expect(ann.put('a', '1')).rejects.toThrow('the node is starting')
  member.caughtUp = true
  await ann.put('a', '1')
})

test('logs in again if the token of another call is outdated too, but only once', async () => {
  const login = new Login({ name: 'ann', password: 'x' })
  const refusal = new RpcError(Code.UNAUTHENTICATED, 'etcdserver: invalid auth token')
  let logins = 0
  const member = { endpoint: 'h:1', authenticate: async () => `token ${++logins}` }
  const sent: unknown[] = []
  const call = login.call(member, async (token) => {
    if (sent.push(token) === 1) login.renew(refusal.message, member)
    await new Promise((resolve) => setImmediate(resolve))
    throw refusal
  })
  await expect(call).rejects.toBe(refusal)
  expect(sent).toEqual(['token 1', 'token 2', 'token 3'])
})

test('reports a wrong password', async () => {
  const { client, enable } = setup()
  await enable()
  const failed = 'etcdserver: authentication failed, invalid user ID or password'
  await expect(client('ann', 'x').get('a')).rejects.toThrow(failed)
})

test('logs in at another member if one does not answer', async () => {
  const login = new Login({ name: 'ann', password: 'x' })
  const silent = { endpoint: 'h:1', authenticate: () => new Promise<string>(() => {}) }
  void login.call(silent, () => Promise.resolve())
  const other = { endpoint: 'h:2', authenticate: () => Promise.resolve('token') }
  expect(await login.call(other, (token) => Promise.resolve(token))).toBe('token')
})

test('a login that ends with the time of one call fails no other', async () => {
  const login = new Login({ name: 'ann', password: 'x' })
  const send = (token: string | null) => Promise.resolve(token)
  const late = () => Promise.reject(new RpcError(Code.DEADLINE_EXCEEDED, 'Deadline exceeded'))
  const hasty = login.call({ endpoint: 'h:1', authenticate: late }, send)
  const member = { endpoint: 'h:1', authenticate: () => Promise.resolve('token') }
  const patient = login.call(member, send)
  await expect(hasty).rejects.toThrow('Deadline exceeded')
  expect(await patient).toBe('token')
})

test('manages users and roles', async () => {
  const { client, enable } = setup()
  await enable()
  const root = client('root')
  await root.userAdd('bob', null)
  await root.userGrantRole('bob', 'some')
  expect((await root.userGet('bob')).roles).toEqual(['some'])
  expect((await root.userList()).users).toEqual(['ann', 'bob', 'root'])
  const [key, rangeEnd] = [Buffer.from('x'), new Uint8Array(0)]
  await root.roleGrantPermission('some', { permType: 0, key, rangeEnd })
  expect((await root.roleGet('some')).perm).toHaveLength(2)
  await root.roleRevokePermission('some', { key, rangeEnd })
  expect((await root.authStatus()).enabled).toBe(true)
  await root.userRevokeRole('bob', 'some')
  await root.userDelete('bob')
  await root.roleDelete('some')
  expect((await root.roleList()).roles).toEqual([])
  await root.authDisable()
  expect((await root.authStatus()).enabled).toBe(false)
})

test.each([
  [Code.DEADLINE_EXCEEDED, true],
  [Code.RESOURCE_EXHAUSTED, true],
  [Code.INVALID_ARGUMENT, false],
])('a stream logs in again unless the last login was rejected: status %i', async (code, renews) => {
  const login = new Login({ name: 'ann', password: 'x' })
  const member = { endpoint: 'h:1', authenticate: () => Promise.reject(new RpcError(code, 'no')) }
  await expect(login.call(member, () => Promise.resolve())).rejects.toThrow('no')
  expect(login.renew('etcdserver: user name is empty', member)).toBe(renews)
})

test('a stream logs in again after a learner has refused the login', async () => {
  const login = new Login({ name: 'ann', password: 'x' })
  const error = new RpcError(Code.FAILED_PRECONDITION, 'etcdserver: rpc not supported for learner')
  const member = { endpoint: 'h:1', authenticate: () => Promise.reject(error) }
  await expect(login.call(member, () => Promise.resolve())).rejects.toBe(error)
  expect(login.renew('etcdserver: user name is empty', member)).toBe(true)
})

test('a stream logs in again after it has reported a rejected login', async () => {
  const login = new Login({ name: 'ann', password: 'x' })
  const error = new RpcError(Code.INVALID_ARGUMENT, 'etcdserver: authentication failed')
  const member = { endpoint: 'h:1', authenticate: () => Promise.reject(error) }
  await expect(login.call(member, () => Promise.resolve())).rejects.toBe(error)
  const renews = () => login.renew('etcdserver: user name is empty', member)
  expect([renews(), renews()]).toEqual([false, true])
})
