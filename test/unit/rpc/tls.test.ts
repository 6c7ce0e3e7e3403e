/** TLS on real sockets: which clients and servers are accepted, and changed certificate files. */
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import {
  type AddressInfo,
  connect as connectSocket,
  createServer as createProxy,
  type Socket,
} from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextLoop } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { connect } from '../../../src/rpc/channel.js'
import { CLIENT_PORT_LIMITS, type ServerLimits } from '../../../src/rpc/limits.js'
import { createServer } from '../../../src/rpc/server.js'
import { type ServerTls, TlsAcceptor } from '../../../src/rpc/tls/acceptor.js'
import { alertOf } from '../../../src/rpc/tls/alerts.js'
import { Credentials, type CredentialsOptions } from '../../../src/rpc/tls/credentials.js'
import { type ClientTls, connectTls as dialTls } from '../../../src/rpc/tls/dial.js'
import { serialsIn } from '../../../src/rpc/tls/pem.js'
import { POLL_INTERVAL_MS } from '../../../src/rpc/tls/revocation-watch.js'
import { type Security, unary } from '../../../src/rpc/types.js'
import { Authority, type Wanted, writePair } from '../../support/certificates.js'
import { lacks } from '../../support/facilities.js'
import { echo } from './support.js'

const dir = mkdtempSync(join(tmpdir(), 'quorate-tls-'))
const closing: (() => unknown)[] = []
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close()
})
afterAll(() => rmSync(dir, { recursive: true }))

let ca: Authority
let stranger: Authority
beforeAll(async () => {
  ca = await Authority.make()
  stranger = await Authority.make('Another CA')
})

/** Credentials signed by `authority`, which trust our own authority. */
async function credentialsOf(
  wanted: Wanted = {},
  more: CredentialsOptions = {},
  authority = ca,
): Promise<Credentials> {
  const { cert, key } = await authority.issue(wanted)
  const own = { cert: { text: cert }, key: { text: key }, ca: { text: ca.cert } }
  return new Credentials({ ...own, ...more })
}

interface Options {
  readonly security?: Security
  readonly limits?: Partial<ServerLimits>
}

async function serve(tls: ServerTls, { security = 'tls', limits = {} }: Options = {}) {
  const rejected: string[] = []
  const refused: string[][] = []
  const server = createServer({
    routes: [
      unary(echo, (text, { certificate }) =>
        text === 'who' ? (certificate?.subject ?? 'nobody') : text,
      ),
    ],
    limits: { ...CLIENT_PORT_LIMITS, ...limits },
    http1: (request, response) => response.end(`page ${request.url}`),
    tls: {
      ...tls,
      onRejected: (reason) => rejected.push(reason),
      onRefused: (...why) => refused.push(why),
    },
  })
  closing.push(() => server.close(0))
  const { port } = await server.listen('127.0.0.1', 0, security)
  return { port, rejected, refused, server }
}

function dial(port: number, tls: ClientTls | null, host = '127.0.0.1') {
  const scheme = tls === null ? '' : 'https://'
  const channel = connect(`${scheme}${host}:${port}`, {}, tls === null ? {} : { tls })
  closing.push(() => channel.close())
  return channel
}

const trusting = () => new Credentials({ ca: { text: ca.cert } })
const ask = (port: number, tls: ClientTls | null, text = 'x') =>
  dial(port, tls).unary(echo, text, { timeoutMs: 5_000 })

it('credentials can be restricted to the authority that has signed a certificate', async () => {
  const both = { ca: { text: `${stranger.cert}${ca.cert}` } }
  const server = await credentialsOf({}, both)
  const known = new Credentials(both)
  const only = known.trustingOnly(server.authority ?? EMPTY)
  const other = known.trustingOnly((await credentialsOf({}, both, stranger)).authority ?? EMPTY)
  const { port } = await serve({ credentials: server, clientAuth: false })
  const call = (credentials: Credentials | null) =>
    dial(port, { credentials: credentials ?? known }).unary(echo, 'x', { timeoutMs: 5_000 })
  await expect(call(only)).resolves.toBe('x')
  await expect(call(other)).rejects.toThrow('authority')
  expect(known.trustingOnly(new Uint8Array(32))).toBe(null)
  expect(trusting().authority).toBe(null)
})

it('spreads handshakes over turns, and closes those whose client has left meanwhile', async () => {
  const sockets: Socket[] = []
  const listener = createProxy((socket) => socket.once('readable', () => sockets.push(socket)))
  closing.push(() => listener.close())
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  const { port } = listener.address() as AddressInfo
  const clients = [1, 2, 3].map(() =>
    connectTls({ host: '127.0.0.1', port, ca: ca.cert }).on('error', () => {}),
  )
  closing.push(() => clients.map((client) => client.destroy()))
  await expect.poll(() => sockets.length).toBe(3)
  clients[2]!.destroy()
  const hasEnded = (socket: Socket) => Reflect.get(socket, '_readableState').ended
  await expect.poll(() => sockets.some(hasEnded)).toBe(true)

  const credentials = await credentialsOf()
  const onSecure = vi.fn()
  const tls = { credentials, clientAuth: false }
  const acceptor = new TlsAcceptor(tls, { handshakeMsMax: 600_000, onSecure })
  // Each handshake reads the context once, and takes 10 ms.
  const { context } = credentials
  const begun = vi.fn(() => context)
  Object.defineProperty(credentials, 'context', { get: begun })
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => 10 * begun.mock.calls.length)
  closing.push(() => clock.mockRestore())
  for (const socket of sockets) acceptor.accept(socket.on('error', () => {}))
  await nextLoop()
  expect(begun).toHaveBeenCalledTimes(2)
  await expect.poll(() => onSecure.mock.calls.length).toBe(2)
  await expect.poll(() => sockets.filter(({ destroyed }) => destroyed).length).toBe(1)
})

describe('a port with TLS', () => {
  it('serves gRPC and HTTP/1.1, with any ALPN or none', async () => {
    const { port } = await serve({ credentials: await credentialsOf(), clientAuth: false })
    expect(await ask(port, { credentials: trusting() }, 'who')).toBe('nobody')
    for (const ALPNProtocols of [['http/1.1'], undefined]) {
      const options = { host: '127.0.0.1', port, path: '/version', ca: ca.cert, agent: false }
      const request = get({ ...options, ...(ALPNProtocols === undefined ? {} : { ALPNProtocols }) })
      const [response] = await once(request, 'response')
      const chunks = await response.toArray()
      expect(Buffer.concat(chunks).toString()).toBe('page /version')
    }
  })

  it('transfers large messages completely', async () => {
    const { port } = await serve({ credentials: await credentialsOf(), clientAuth: false })
    const channel = dial(port, { credentials: trusting() })
    const texts = Array.from({ length: 20 }, (_, i) => `${i}`.repeat(400_000 + i))
    const answers = await Promise.all(texts.map((text) => channel.unary(echo, text)))
    expect(answers.every((answer, i) => answer === texts[i])).toBe(true)
  })

  it('serves plaintext as well only if both are configured', async () => {
    const credentials = await credentialsOf()
    const both = await serve({ credentials, clientAuth: false }, { security: 'either' })
    expect(await ask(both.port, null)).toBe('x')
    expect(await ask(both.port, { credentials: trusting() })).toBe('x')
    const tls = await serve({ credentials, clientAuth: false })
    await expect(ask(tls.port, null)).rejects.toThrow()
    const plain = await serve({ credentials, clientAuth: false }, { security: 'plaintext' })
    await expect(ask(plain.port, { credentials: trusting() })).rejects.toThrow('not speak TLS')
  })

  it('accepts only clients with a certificate of its authority, and identifies them', async () => {
    const { port, rejected } = await serve({ credentials: await credentialsOf(), clientAuth: true })
    expect(await ask(port, { credentials: await credentialsOf({ cn: 'alice' }) }, 'who')).toBe(
      'CN=alice',
    )
    await expect(ask(port, { credentials: trusting() })).rejects.toThrow('client certificate')
    for (const credentials of [
      await credentialsOf({}, {}, stranger),
      await credentialsOf({ days: -1 }),
    ])
      await expect(ask(port, { credentials })).rejects.toThrow('does it accept our certificate')
    expect(new Set(rejected).size).toBe(3)
    expect(rejected.join()).toMatch(/did_not_return.*UNABLE_TO.*CERT_HAS_EXPIRED/i)
  })

  it('rejects revoked certificates and those that its rule rejects', async () => {
    const good = await ca.issue({ cn: 'good' })
    const bad = await ca.issue({ cn: 'bad' })
    const crl = { text: await ca.revoke([bad.serialNumber]) }
    const { port, rejected } = await serve({
      credentials: await credentialsOf({}, { crl }),
      clientAuth: true,
      objection: async ({ subject }) => (subject === 'CN=test' ? 'not you' : null),
    })
    const tls = ({ cert, key }: { cert: string; key: string }) => ({
      credentials: new Credentials({
        cert: { text: cert },
        key: { text: key },
        ca: { text: ca.cert },
      }),
    })
    expect(await ask(port, tls(good))).toBe('x')
    await expect(ask(port, tls(bad))).rejects.toThrow()
    await expect(ask(port, { credentials: await credentialsOf() })).rejects.toThrow()
    expect(rejected.join()).toMatch(/CN=bad.*revoked.*CN=test.*not you/)
  })

  it('is rejected by a caller whose list has its certificate', async () => {
    const credentials = await credentialsOf()
    const { port } = await serve({ credentials, clientAuth: true })
    const listing = async (serial: string) => ({
      credentials: await credentialsOf({}, { crl: { text: await ca.revoke([serial]) } }),
    })
    expect(await ask(port, await listing('7e'))).toBe('x')
    const revoked = await listing(credentials.certificate!.serialNumber)
    await expect(ask(port, revoked)).rejects.toThrow('its certificate is revoked')
  })

  it("is accepted by a caller whose list has its serial number from another CA, or its root's", async () => {
    const credentials = await credentialsOf()
    const { port } = await serve({ credentials, clientAuth: true })
    const lists = [stranger.revoke([credentials.certificate!.serialNumber]), ca.revoke(['01'])]
    for (const text of await Promise.all(lists))
      expect(await ask(port, { credentials: await credentialsOf({}, { crl: { text } }) })).toBe('x')
  })

  it('is rejected by a caller whose list has its issuer', async () => {
    const issuer = await ca.authorize('Issuer', '7f')
    const { cert, key } = await issuer.issue()
    const chain = { cert: { text: `${cert}\n${issuer.cert}` }, key: { text: key } }
    const { port } = await serve({ credentials: await credentialsOf({}, chain), clientAuth: true })
    const credentials = await credentialsOf({}, { crl: { text: await ca.revoke(['7f']) } })
    await expect(ask(port, { credentials })).rejects.toThrow('its certificate is revoked')
  })

  it("is rejected by a caller whose list encodes the CA's name in another string type", async () => {
    // The caller lacks the root's key, so only the name ties the list to the chain.
    const issuer = await ca.authorize('Issuer', '7f')
    const { port } = await serve({
      credentials: await credentialsOf({}, {}, issuer),
      clientAuth: false,
    })
    const text = Buffer.from(await ca.revoke(['7f']))
    // Change the tag from PrintableString to UTF8String.
    const tag = text.indexOf('Test CA') - 2
    expect(text[tag]).toBe(0x13)
    text[tag] = 0x0c
    const caller = { credentials: new Credentials({ ca: { text: issuer.cert }, crl: { text } }) }
    await expect(ask(port, caller)).rejects.toThrow('its certificate is revoked')
  })

  it('rejects a certificate whose issuer is revoked, also when the client resumes its session', async ({
    skip,
  }) => {
    skip(lacks("a client's chain"))
    const issuer = await ca.authorize('Issuer', '7f')
    const { cert, key } = await issuer.issue({ cn: 'alice' })
    // As openssl writes several lists into one file.
    const lists = [await ca.revoke(['7e']), await ca.revoke(['7f'])].map(
      (der) =>
        `-----BEGIN X509 CRL-----\n${Buffer.from(der).toString('base64')}\n-----END X509 CRL-----`,
    )
    const file = join(dir, 'revoked.pem')
    writeFileSync(file, lists[0] ?? '')
    const { port, rejected } = await serve({
      credentials: await credentialsOf({}, { crl: { file } }),
      clientAuth: true,
    })
    const own = { host: '127.0.0.1', port, ca: ca.cert, cert: `${cert}\n${issuer.cert}`, key }
    const open = async (session?: Buffer) => {
      const socket = connectTls({
        ...own,
        ALPNProtocols: ['http/1.1'],
        ...(session && { session }),
      })
      socket.on('error', () => {})
      closing.push(() => socket.destroy())
      const ticket = new Promise<Buffer>((done) => socket.once('session', done))
      const text = new Promise<string>((done) => {
        socket.once('data', (bytes) => done(`${bytes}`))
        socket.once('close', () => done('closed'))
      })
      socket.write('GET /x HTTP/1.1\r\nHost: a\r\n\r\n')
      return { text: await text, ticket }
    }
    const first = await open()
    expect(first.text).toContain('200 OK')
    const session = await first.ticket
    expect((await open(session)).text).toContain('200 OK')
    writeFileSync(file, lists.join('\n'))
    expect((await open(session)).text).toBe('closed')
    expect((await open()).text).toBe('closed')
    expect(rejected.join()).toMatch(/CN=alice.*revoked.*CN=alice.*revoked/)
  })

  it.each([
    ['server', 'the certificate'],
    ['server', 'its CA'],
    ['caller', 'the certificate'],
    ['caller', 'its CA'],
  ])("closes an open connection when the %s's list revokes %s", async (side, what) => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    closing.push(() => vi.useRealTimers())
    const issuer = await ca.authorize('Issuer', '7f')
    const { cert, key, serialNumber } = await issuer.issue()
    const chain = { cert: { text: `${cert}\n${issuer.cert}` }, key: { text: key } }
    const file = join(dir, 'changing.crl')
    writeFileSync(file, await issuer.revoke([]))
    const checking = await credentialsOf({}, { crl: { file } })
    const open = async (other: Credentials) => {
      const [ofServer, ofCaller] = side === 'server' ? [checking, other] : [other, checking]
      const { port } = await serve({ credentials: ofServer, clientAuth: true })
      const socket = dialTls('127.0.0.1', { port }, { credentials: ofCaller })
      closing.push(() => socket.destroy())
      const closed = new Promise((resolve) => socket.on('error', () => {}).once('close', resolve))
      const request = () => {
        socket.write('GET /a HTTP/1.1\r\nHost: a\r\n\r\n')
        return Promise.race([once(socket, 'data').then(() => 'open'), closed.then(() => 'closed')])
      }
      expect(await request()).toBe('open')
      return () => request().catch(() => 'closed')
    }
    const revoked = await open(await credentialsOf({}, chain))
    const valid = await open(await credentialsOf())
    const install = (list: string | Uint8Array) => {
      writeFileSync(file, list)
      vi.advanceTimersByTime(2 * POLL_INTERVAL_MS)
    }
    install('no list')
    expect(await revoked()).toBe('open')
    install(await (what === 'its CA' ? ca.revoke(['7f']) : issuer.revoke([serialNumber])))
    expect([await revoked(), await valid()]).toEqual(['closed', 'open'])
  })

  it('still identifies the server after the check of its chain', async () => {
    const issuer = await ca.authorize('Issuer', '7f')
    const { cert, key } = await issuer.issue({ cn: 'n1' })
    const chain = { cert: { text: `${cert}\n${issuer.cert}` }, key: { text: key } }
    const { port } = await serve({ credentials: new Credentials(chain), clientAuth: false })
    const crl = { text: await ca.revoke(['7e']) }
    const channel = dial(port, { credentials: await credentialsOf({}, { crl }) })
    await channel.unary(echo, 'x')
    expect([channel.certificate?.subject, channel.certificate?.subject]).toEqual(['CN=n1', 'CN=n1'])
  })

  it.each([
    [45, 'which has expired'],
    [48, 'does not accept our certificate'],
    [80, 'internal error'],
  ])('reports the alert %i of a client, with its address', async (alert, reason) => {
    const tls = { credentials: await credentialsOf(), clientAuth: false }
    const { port, rejected, refused } = await serve(tls)
    // Node's client sends none, so the proxy does, once the server has shown its certificate.
    const proxy = createProxy((near) => {
      const far = connectSocket({ host: '127.0.0.1', port })
      near.on('error', () => {}).pipe(far)
      far.once('data', () => far.end(Buffer.from([0x15, 3, 3, 0, 2, 2, alert])))
      far.on('close', () => near.destroy())
    })
    proxy.listen(0, '127.0.0.1')
    await once(proxy, 'listening')
    closing.push(() => proxy.close())
    const address = proxy.address()
    const at = typeof address === 'object' && address !== null ? address.port : 0
    await expect(ask(at, { credentials: trusting() })).rejects.toThrow()
    await expect.poll(() => refused).toEqual([[expect.stringContaining(reason), '127.0.0.1']])
    expect(rejected).toEqual([])
  })

  it.each(['h2', 'http/1.1'])('rejects renegotiation of TLS 1.2: %s', async (name) => {
    const tls = { credentials: await credentialsOf(), clientAuth: false }
    const { port } = await serve(tls)
    const options = { maxVersion: 'TLSv1.2' as const, ALPNProtocols: [name] }
    const socket = connectTls({ host: '127.0.0.1', port, ca: ca.cert, ...options })
    await once(socket, 'secureConnect')
    closing.push(() => socket.destroy())
    const answer = new Promise((done) => {
      socket.on('error', done)
      socket.renegotiate({}, done)
    })
    expect(await answer).toMatchObject({ code: 'ERR_SSL_NO_RENEGOTIATION' })
  })

  it('is not blocked by an unfinished handshake', async () => {
    const limits = { handshakeMsMax: 200 }
    const tls = { credentials: await credentialsOf(), clientAuth: false }
    const { port } = await serve(tls, { limits })
    const silent = connectSocket({ host: '127.0.0.1', port })
    silent.on('error', () => {})
    silent.write(Buffer.from([0x16, 3, 1]))
    expect(await ask(port, { credentials: trusting() })).toBe('x')
    await once(silent, 'close')
  })

  it('closes a connection whose client does not answer any more', async () => {
    const limits = { keepaliveMs: 50, keepaliveTimeoutMs: 300 }
    const tls = { credentials: await credentialsOf(), clientAuth: false }
    const { port } = await serve(tls, { limits })
    // The proxy between them continues to accept what the server sends, but drops it.
    const ends: Socket[] = []
    const proxy = createProxy((near) => {
      const far = connectSocket({ host: '127.0.0.1', port })
      ends.push(near, far)
      near.pipe(far).pipe(near)
      near.on('error', () => {})
    })
    proxy.listen(0, '127.0.0.1')
    await once(proxy, 'listening')
    closing.push(() => proxy.close())
    const address = proxy.address()
    const at = typeof address === 'object' && address !== null ? address.port : 0
    expect(await ask(at, { credentials: trusting() })).toBe('x')
    const [near, far] = ends
    near?.unpipe()
    far?.unpipe()
    far?.resume()
    if (far !== undefined) await once(far, 'close')
  })
})

describe('a revocation list', () => {
  it.each([[[]], [['7f']], [Array.from({ length: 300 }, (_, i) => (0x1000 + i).toString(16))]])(
    'of %j is read',
    async (serials) => {
      const der = await ca.revoke(serials)
      const found = serialsIn(Buffer.from(der))
      expect(found).toEqual(serials)
      for (const length of [0, 1, 20, der.length - 1])
        expect(() => serialsIn(Buffer.from(der.subarray(0, length)))).toThrow()
    },
  )
})

describe('a client', () => {
  it('accepts only a server of its authority with the expected name', async () => {
    const server = async (wanted: Wanted, authority = ca) =>
      (await serve({ credentials: await credentialsOf(wanted, {}, authority), clientAuth: false }))
        .port
    const tls = { credentials: trusting() }
    await expect(ask(await server({}, stranger), tls)).rejects.toThrow('not signed by an authority')
    await expect(ask(await server({ days: -1 }), tls)).rejects.toThrow('has expired')
    const named = await server({ names: ['n1.example'] })
    await expect(ask(named, tls)).rejects.toThrow("127.0.0.1 is not in the cert's list")
    expect(await ask(named, { ...tls, serverName: 'n1.example' })).toBe('x')
    expect(await ask(named, { ...tls, skipVerify: true })).toBe('x')
    const picky = { ...tls, serverName: 'n1.example', objection: () => 'not this one' }
    await expect(ask(named, picky)).rejects.toThrow('not this one')
  })

  it('rejects older TLS versions than configured', async () => {
    const { port } = await serve({
      credentials: await credentialsOf({}, { maxVersion: 'TLSv1.2' }),
      clientAuth: false,
    })
    const credentials = new Credentials({ ca: { text: ca.cert }, minVersion: 'TLSv1.3' })
    await expect(ask(port, { credentials })).rejects.toThrow('no version of TLS in common')
    const socket = connectTls({ host: '127.0.0.1', port, ca: ca.cert, maxVersion: 'TLSv1.1' })
    await expect(once(socket, 'secureConnect')).rejects.toThrow()
  })
})

describe('changed files', () => {
  it('are used by the next connection, and invalid ones are reported and ignored', async () => {
    const files = writePair(dir, 'n1', await ca.issue({ names: ['127.0.0.1', 'first.example'] }))
    const events: string[] = []
    const credentials = new Credentials(
      { cert: { file: files.certFile }, key: { file: files.keyFile } },
      { damaged: (reason) => events.push(reason), renewed: () => events.push('renewed') },
    )
    const { port } = await serve({ credentials, clientAuth: false })
    const namedFirst = { credentials: trusting(), serverName: 'first.example' }
    const namedNext = { credentials: trusting(), serverName: 'next.example' }
    const open = dial(port, namedFirst)
    expect(await open.unary(echo, 'x')).toBe('x')
    const next = await ca.issue({ names: ['next.example'] })
    writeFileSync(files.certFile, next.cert)
    expect(await ask(port, namedFirst)).toBe('x')
    expect(await ask(port, namedFirst)).toBe('x')
    expect(events).toEqual([`${files.keyFile} is not the key of ${files.certFile}`])
    writeFileSync(files.keyFile, next.key)
    expect(await ask(port, namedNext)).toBe('x')
    expect(events.slice(1)).toEqual(['renewed'])
    expect(await open.unary(echo, 'still here')).toBe('still here')
  })

  it.each([
    ['no certificate at all', 'expected a certificate in PEM, got none'],
    ['-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n', 'is malformed'],
  ])('with %j at the start are reported', (text, message) => {
    const file = join(dir, 'bad.crt')
    writeFileSync(file, text)
    expect(() => new Credentials({ ca: { file } })).toThrow(`${file}: `)
    expect(() => new Credentials({ ca: { file } })).toThrow(message)
  })
})

it.each(['SSLV3', 'SSL/TLS'])('knows an alert that OpenSSL names with %s', (prefix) => {
  expect(alertOf(`ERR_SSL_${prefix}_ALERT_CERTIFICATE_EXPIRED`)).toContain('has expired')
})
