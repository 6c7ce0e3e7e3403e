import { generateKeyPairSync } from 'node:crypto'
import { expect, onTestFinished, test } from 'vitest'
import {
  AlarmRequest,
  LeaseGrantRequest,
} from '../../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import {
  etcdAuth,
  etcdCluster,
  etcdLease,
  etcdLock,
  etcdMaintenance,
} from '../../../../../src/rpc/etcd-services.js'
import { Jwts } from '../../../../../src/server/etcd/users/jwts.js'
import { refusal } from '../member.js'
import { callsOf } from './calls.js'

const OK = 'null'
const DENIED = '7 etcdserver: permission denied'
const NO_USER = '3 etcdserver: user name is empty'
const FAILED = '3 etcdserver: authentication failed, invalid user ID or password'
const INVALID_TOKEN = '16 etcdserver: invalid auth token'

test('without users, the responses are etcd\u2019s', async () => {
  const { call, put } = callsOf()
  const answer = async (request: Promise<unknown>) => refusal(request)
  expect(await answer(call(etcdAuth.authEnable, {}))).toBe('9 etcdserver: root user does not exist')
  expect(await answer(call(etcdAuth.userDelete, { name: 'ann' }))).toBe(
    '9 etcdserver: user name not found',
  )
  expect(await answer(call(etcdAuth.authenticate, { name: 'ann', password: 'x' }))).toBe(
    '9 etcdserver: authentication is not enabled',
  )
  expect(await call(etcdAuth.authStatus, {})).toMatchObject({ enabled: false, authRevision: 1 })
  expect(await put('a', { token: 'whatever' })).toBe(OK)
})

test('a cluster without the feature `users` names the step that enables it', async () => {
  const { member, call } = callsOf()
  member.features = new Set()
  expect(await refusal(call(etcdAuth.roleAdd, { name: 'app' }))).toMatch(
    /^9 .*quorate upgrade finish/,
  )
})

test('a user logs in and may do what its roles allow', async () => {
  const { enable, login, put, get } = callsOf()
  await enable()
  const token = await login('ann')
  expect(token).toMatch(/^[A-Za-z]{16}\.[0-9]+$/)
  expect(await put('a', { token })).toBe(OK)
  expect(await get('a', { token: `Bearer ${token}` })).toEqual(['v'])
  expect(await put('b', { token })).toBe(DENIED)
  expect(await refusal(get('b', { token }))).toBe(DENIED)
  expect(await put('b', { token: await login('root') })).toBe(OK)
})

test('a member checks the rights of a user that another member has identified', async () => {
  const { member, enable } = callsOf()
  const admit = (name: string) => refusal(member.identity?.admitRootNamed(name) ?? Promise.reject())
  expect(await admit('')).toBe(OK)
  await enable()
  expect(await Promise.all(['', 'ann', 'root'].map(admit))).toEqual([NO_USER, DENIED, OK])
})

test('a request without a valid user is rejected with the error on which clients log in', async () => {
  const { enable, login, put, get } = callsOf()
  await enable()
  expect(await put('a')).toBe(NO_USER)
  expect(await refusal(get('a'))).toBe(NO_USER)
  expect(await put('a', { token: 'AbCdEfGhIjKlMnOp.3' })).toBe(INVALID_TOKEN)
  expect(await put('a', { token: 'AbCdEfGhIjKlMnOp.999999' })).toBe(INVALID_TOKEN)
  expect(await refusal(login('ann', 'wrong'))).toBe(FAILED)
  expect(await refusal(login('nobody'))).toBe(FAILED)
})

test('tokens end with a new password, and the new one logs in', async () => {
  const { call, enable, login, put } = callsOf()
  await enable()
  const token = await login('ann')
  const root = { token: await login('root') }
  const change = { name: 'ann', password: 'new', hashedPassword: '' }
  expect(await refusal(call(etcdAuth.userChangePassword, change, { token }))).toBe(DENIED)
  await call(etcdAuth.userChangePassword, change, root)
  expect(await put('a', { token })).toBe(INVALID_TOKEN)
  expect(await refusal(login('ann'))).toBe(FAILED)
  expect(await put('a', { token: await login('ann', 'new') })).toBe(OK)
})

test('a password on the disk logs root in once, and nobody else', async () => {
  const { call, enable, login, member } = callsOf()
  await enable()
  member.fromDisk = 'found'
  expect(await refusal(login('root', 'guessed'))).toBe(FAILED)
  expect(await refusal(login('ann', 'found'))).toBe(FAILED)
  const root = { token: await login('root', 'found') }
  expect(await refusal(login('root', 'found'))).toBe(FAILED)
  const change = { name: 'root', password: 'new', hashedPassword: '' }
  await call(etcdAuth.userChangePassword, change, root)
  expect(await refusal(login('root'))).toBe(FAILED)
  expect(await login('root', 'new')).toMatch(/\./)
})

test('a login with the password on the disk also begins again if users change', async () => {
  let change: () => Promise<unknown> = async () => null
  const { call, enable, login, member } = callsOf(() => change())
  await enable()
  const root = { token: await login('root') }
  member.fromDisk = 'found'
  change = () => {
    change = async () => null
    return call(etcdAuth.roleAdd, { name: 'new' }, root)
  }
  expect(await login('root', 'found')).toMatch(/\./)
})

test('a login begins again if users change while its password is compared', async () => {
  let compared = 0
  let change: () => Promise<unknown> = async () => null
  const { call, enable, login } = callsOf(() => (++compared === 2 ? change() : Promise.resolve()))
  await enable()
  const root = { token: await login('root') }
  change = () => call(etcdAuth.roleAdd, { name: 'new' }, root)
  expect(await login('ann')).toMatch(/\./)
  expect(compared).toBe(3)
})

test('passwords and tokens are in no command (CVE-2021-28235)', async () => {
  const { member, enable, login, put } = callsOf()
  const commands: string[] = []
  const apply = member.apply.bind(member)
  member.apply = (command) => {
    commands.push(Buffer.from(command).toString('latin1'))
    return apply(command)
  }
  await enable()
  const token = await login('ann')
  expect(await put('a', { token })).toBe(OK)
  const all = commands.join()
  expect(all).toContain('ann')
  expect(all).not.toContain('password')
  expect(all).not.toContain(token.split('.')[0])
})

test('maintenance and changes of members are for root (CVE-2026-33413)', async () => {
  const { call, enable, login, stream } = callsOf()
  await enable()
  const ann = { token: await login('ann') }
  const root = { token: await login('root') }
  const forRoot = (proof: object) => [
    refusal(call(etcdMaintenance.defragment, {}, proof)),
    refusal(call(etcdMaintenance.hash, {}, proof)),
    refusal(call(etcdMaintenance.hashKV, { revision: 0 }, proof)),
    refusal(call(etcdMaintenance.downgrade, { action: 2, version: '' }, proof)),
  ]
  expect(new Set(await Promise.all(forRoot({})))).toEqual(new Set([NO_USER]))
  expect(new Set(await Promise.all(forRoot(ann)))).toEqual(new Set([DENIED]))
  expect(new Set(await Promise.all(forRoot(root)))).toEqual(new Set([OK]))
  expect(await stream(etcdMaintenance.snapshot, [{}], ann)).toEqual([DENIED])
  const add = { peerURLs: ['http://127.0.0.1:9'], isLearner: false }
  expect(await refusal(call(etcdCluster.memberAdd, add, ann))).toBe(DENIED)
  expect(await refusal(call(etcdMaintenance.moveLeader, { targetID: '1' }, ann))).toBe(DENIED)
  const raise = AlarmRequest.encode({ action: 1, memberID: '1', alarm: 1 }).finish()
  expect(await refusal(call(etcdMaintenance.alarm, raise, ann))).toBe(DENIED)
})

test('anybody may ask whether users are on, and gets no stale answer', async () => {
  const { call, enable, member } = callsOf()
  await enable()
  const authRevision = member.kv.auth.revision
  expect(await call(etcdAuth.authStatus, {})).toMatchObject({ enabled: true, authRevision })
  member.orders = false
  expect(await refusal(call(etcdAuth.authStatus, {}))).toMatch(/^14 /)
})

test('every user sees status and members', async () => {
  const { call, enable, login } = callsOf()
  await enable()
  const ann = { token: await login('ann') }
  expect(await call(etcdMaintenance.status, {}, ann)).toMatchObject({ isLearner: false })
  expect(await call(etcdCluster.memberList, { linearizable: true }, ann)).toMatchObject({})
  expect(await refusal(call(etcdMaintenance.status, {}))).toBe(NO_USER)
})

test('a watch outside the ranges is created and cancelled with the reason', async () => {
  const { enable, login, watch } = callsOf()
  await enable()
  const ann = { token: await login('ann') }
  const refused = (code: string, why: string) => ({
    created: true,
    canceled: true,
    watchId: -1,
    cancelReason: `rpc error: code = ${code} desc = etcdserver: ${why}`,
  })
  expect(await watch('a', '', ann)).toMatchObject({ created: true, canceled: false })
  const denied = refused('PermissionDenied', 'permission denied')
  expect(await watch('a', 'b', ann)).toMatchObject(denied)
  expect(await watch('a', '\0', ann)).toMatchObject(denied)
  expect(await watch('b', '', ann)).toMatchObject(denied)
  expect(await watch('a', '')).toMatchObject(refused('InvalidArgument', 'user name is empty'))
})

test('a lease is renewed by who may write its keys', async () => {
  const { call, enable, login, member, stream } = callsOf()
  await enable()
  const ann = { token: await login('ann') }
  const grant = LeaseGrantRequest.encode({ ID: '7', TTL: '60' }).finish()
  await call(etcdLease.leaseGrant, grant, ann)
  const renew = (proof: object) => stream(etcdLease.leaseKeepAlive, [{ ID: '7' }], proof)
  expect(await renew(ann)).toMatchObject([{ ID: '7', TTL: 60 }])
  expect(await renew({})).toEqual([NO_USER])
  expect(member.kv.auth.enabled).toBe(true)
})

test.each([
  ['without users', false, true, { ID: '7', TTL: 60 }],
  ['with the permission', true, true, { ID: '7', TTL: 60 }],
  ['without a user', true, false, NO_USER],
])('a replaying member checks a keep-alive after the replay: %s', async (...row) => {
  const [, hasUsers, hasToken, outcome] = row
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const config = { algorithm: 'ES256', signingKey: privateKey, verifyingKey: publicKey, ttlMs: 1e6 }
  const peer = callsOf()
  await peer.enable()
  const token = await new Jwts(config).sign({ name: 'ann', revision: peer.member.kv.auth.revision })
  const { call, enable, member } = callsOf(undefined, new Jwts(config))
  await call(etcdLease.leaseGrant, LeaseGrantRequest.encode({ ID: '7', TTL: '60' }).finish())
  member.caughtUp = false
  const { read } = member.backend
  member.backend.read = async (timeoutMs) => {
    member.backend.read = read
    if (hasUsers) await enable()
    return read(timeoutMs)
  }
  const { channel, close } = await member.serve()
  onTestFinished(close)
  const answer = await new Promise((resolve) => {
    const stream = channel.stream(etcdLease.leaseKeepAlive, { metadata: hasToken ? { token } : {} })
    stream.onMessage(resolve)
    stream.onClose((error) => resolve(`${error?.code} ${error?.message}`))
    stream.write({ ID: '7' })
  })
  expect([answer]).toMatchObject([outcome])
  expect(member.kv.auth.enabled).toBe(hasUsers)
})

test('a lock needs the rights of its client, also for giving up its place', async () => {
  const { call, enable, login, member } = callsOf()
  await enable()
  const ann = { token: await login('ann') }
  const root = { token: await login('root') }
  const perm = {
    permType: 2,
    key: Buffer.from('lock/'),
    rangeEnd: Buffer.from('lock0'),
  } as const
  await call(etcdAuth.roleGrantPermission, { name: 'some', perm }, root)
  const lock = (name: string, proof: object) =>
    call(etcdLock.lock, { name: Buffer.from(name), lease: '0' }, proof)
  expect(await refusal(lock('other', ann))).toBe('2 etcdserver: permission denied')
  const { key } = await lock('lock', ann)
  expect(Buffer.from(key).toString()).toMatch(/^lock\/[0-9a-f]+$/)
  const { revision } = member.kv
  expect(await refusal(call(etcdLock.unlock, { key }))).toBe('2 etcdserver: user name is empty')
  expect(member.kv.revision).toBe(revision)
  expect(await refusal(call(etcdLock.unlock, { key }, ann))).toBe(OK)
  expect(member.kv.revision).toBe(revision + 1)
})

test('a certificate names the user, unless there is a token or the call is JSON', async () => {
  const { enable, login, put } = callsOf()
  await enable()
  const commonName = 'ann'
  expect(await put('a', { commonName })).toBe(OK)
  expect(await put('b', { commonName })).toBe(DENIED)
  expect(await put('a', { commonName: 'nobody' })).toBe(DENIED)
  expect(await put('b', { commonName, token: await login('root') })).toBe(OK)
  expect(await put('a', { commonName, isJson: true })).toBe(
    '3 CommonName of client sending a request against gateway will be ignored and not used as expected',
  )
})

test.each([
  ['a permitted certificate', 'a', { commonName: 'ann' }, OK],
  ['a certificate without the permission', 'b', { commonName: 'ann' }, DENIED],
  ['no user', 'a', {}, NO_USER],
])('a write that is sent before users are on is judged afterwards: %s', async (...row) => {
  const [, key, proof, outcome] = row
  const { member, enable, put } = callsOf()
  const { backend } = member
  const { submit } = backend
  backend.submit = async (...first) => {
    backend.submit = submit
    await enable()
    return submit(...first)
  }
  const { revision } = member.kv
  expect(await put(key, proof)).toBe(outcome)
  expect(member.kv.revision).toBe(revision + (outcome === OK ? 1 : 0))
})

test.each([
  ['a write', 'submit', 'a', OK],
  ['a read', 'read', 'a', OK],
  ['a write without the permission', 'submit', 'b', DENIED],
  ['a read without the permission', 'read', 'b', DENIED],
] as const)('a JWT that arrives before users are on is verified afterwards: %s', async (...row) => {
  const [, step, key, outcome] = row
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const config = { algorithm: 'ES256', signingKey: privateKey, verifyingKey: publicKey, ttlMs: 1e6 }
  const peer = callsOf()
  await peer.enable()
  const token = await new Jwts(config).sign({ name: 'ann', revision: peer.member.kv.auth.revision })
  const { member, enable, put, get } = callsOf(undefined, new Jwts(config))
  const original = member.backend[step]
  member.backend[step] = async (...first) => {
    member.backend[step] = original
    await enable()
    return original(...first)
  }
  expect(await (step === 'read' ? refusal(get(key, { token })) : put(key, { token }))).toBe(outcome)
})
