/** A caller's identity is cached, and still follows changes of certificates and users. */
import { createHash, generateKeyPairSync, X509Certificate } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { PutRequest } from '../../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { connect } from '../../../../../src/rpc/channel.js'
import { etcdAuth, etcdKv } from '../../../../../src/rpc/etcd-services.js'
import { CLIENT_PORT_LIMITS } from '../../../../../src/rpc/limits.js'
import { createServer } from '../../../../../src/rpc/server.js'
import { Credentials } from '../../../../../src/rpc/tls/credentials.js'
import { POLL_INTERVAL_MS } from '../../../../../src/rpc/tls/revocation-watch.js'
import { Jwts } from '../../../../../src/server/etcd/users/jwts.js'
import { Authority, type Issued } from '../../../../support/certificates.js'
import { put } from '../../../machine/helpers.js'
import { refusal } from '../member.js'
import { callsOf } from './calls.js'

vi.mock('node:crypto', async (original) => {
  const crypto = await original<typeof import('node:crypto')>()
  return { ...crypto, createHash: vi.fn(crypto.createHash) }
})

const OK = 'null'
const DENIED = '7 etcdserver: permission denied'
const ROOT = { commonName: 'root' }

/** Serves a member with users over mutual TLS. `ann` may write the key `a`. */
async function setup(jwts?: Jwts) {
  const calls = callsOf(undefined, jwts)
  await calls.enable()
  const ca = await Authority.make()
  const dir = mkdtempSync(join(tmpdir(), 'quorate-identity-'))
  const file = join(dir, 'ca.crl')
  const revoke = async (...serials: string[]) => writeFileSync(file, await ca.revoke(serials))
  await revoke()
  const textsOf = ({ cert, key }: Issued) => ({
    cert: { text: cert },
    key: { text: key },
    ca: { text: ca.cert },
  })
  const credentials = new Credentials({ ...textsOf(await ca.issue()), crl: { file } })
  const { routes } = calls.member
  const tls = { credentials, clientAuth: true }
  const server = createServer({ routes, limits: CLIENT_PORT_LIMITS, tls })
  const { port } = await server.listen('127.0.0.1', 0, 'tls')
  onTestFinished(async () => {
    vi.useRealTimers()
    await server.close(0)
    rmSync(dir, { recursive: true })
  })
  /** Opens a connection, and returns a function that sends a Put on it. */
  const dial = (issued: Issued, token?: string) => {
    const tls = { credentials: new Credentials(textsOf(issued)) }
    const channel = connect(`https://127.0.0.1:${port}`, {}, { tls })
    onTestFinished(() => channel.close())
    const options = { metadata: token === undefined ? {} : { token } }
    return (key = 'a') =>
      refusal(channel.unary(etcdKv.put, PutRequest.encode(put({ key })).finish(), options))
  }
  return { ...calls, ca, revoke, dial }
}

test('later requests of a connection neither parse its certificate nor hash its token', async () => {
  const { ca, dial, login } = await setup()
  const issued = await ca.issue({ cn: 'ann' })
  const callers = [dial(issued), dial(issued, await login('ann'))]
  for (const write of callers) expect(await write()).toBe(OK)
  const parse = vi.spyOn(X509Certificate.prototype, 'toLegacyObject')
  onTestFinished(() => parse.mockRestore())
  vi.mocked(createHash).mockClear()
  for (const write of callers) expect(await write()).toBe(OK)
  expect(parse).not.toHaveBeenCalled()
  expect(createHash).not.toHaveBeenCalled()
})

test('a connection in use loses its access when its certificate is revoked', async () => {
  const { ca, dial, revoke } = await setup()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const [old, renewed] = [await ca.issue({ cn: 'ann' }), await ca.issue({ cn: 'ann' })]
  const [writeOld, writeRenewed] = [dial(old), dial(renewed)]
  expect([await writeOld(), await writeRenewed()]).toEqual([OK, OK])
  await revoke(old.serialNumber)
  vi.advanceTimersByTime(2 * POLL_INTERVAL_MS)
  expect(await writeOld()).toMatch(/^14 /)
  expect(await writeRenewed()).toBe(OK)
})

test('a renewed certificate names its own user, and an open connection keeps the old one', async () => {
  const { ca, dial } = await setup()
  const before = dial(await ca.issue({ cn: 'root' }))
  expect(await before('b')).toBe(OK)
  const after = dial(await ca.issue({ cn: 'ann' }))
  expect([await after('a'), await after('b'), await before('b')]).toEqual([OK, DENIED, OK])
})

test('a connection in use loses its access when the user of its certificate is deleted', async () => {
  const { ca, dial, call } = await setup()
  const write = dial(await ca.issue({ cn: 'ann' }))
  expect(await write()).toBe(OK)
  await call(etcdAuth.userDelete, { name: 'ann' }, ROOT)
  expect(await write()).toBe(DENIED)
})

function newJwts(): Jwts {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const keys = { signingKey: privateKey, verifyingKey: publicKey }
  return new Jwts({ algorithm: 'ES256', ttlMs: 60_000, ...keys })
}

test.each([
  ['simple token', 'password is changed', '16 etcdserver: invalid auth token'],
  ['simple token', 'user is deleted', '16 etcdserver: invalid auth token'],
  ['JWT', 'password is changed', '3 etcdserver: revision of auth store is old'],
  ['JWT', 'user is deleted', '3 etcdserver: revision of auth store is old'],
])('a %s in use is rejected once its %s', async (kind, change, error) => {
  const jwts = kind === 'JWT' ? newJwts() : undefined
  const { ca, dial, call, login, member } = await setup(jwts)
  const name = 'ann'
  const token = await (jwts?.sign({ name, revision: member.kv.auth.revision }) ?? login(name))
  const write = dial(await ca.issue({ cn: name }), token)
  expect([await write(), await write()]).toEqual([OK, OK])
  if (change === 'user is deleted') await call(etcdAuth.userDelete, { name }, ROOT)
  else await call(etcdAuth.userChangePassword, { name, password: 'new', hashedPassword: '' }, ROOT)
  expect(await write()).toBe(error)
})
