/** `quorate pki revoke` and `quorate pki renew --new-key`. */
import 'reflect-metadata'
import { createPrivateKey, webcrypto, X509Certificate } from 'node:crypto'
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as x509 from '@peculiar/x509'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { toGatewayConfig } from '../../../src/cli/commands/gateway.js'
import { tlsOf } from '../../../src/cli/session.js'
import { clientTls } from '../../../src/client/tls.js'
import { tryLock } from '../../../src/node/host/file-lock.js'
import { openTls } from '../../../src/node/host/tls.js'
import { toConfig } from '../../../src/node/node-options.js'
import { peerAccessOf } from '../../../src/node/start/peer-access.js'
import { readRevoked } from '../../../src/rpc/tls/pem.js'
import { tryHandshake } from '../../../src/rpc/tls/trial.js'
import { Authority } from '../../support/certificates.js'
import { expectMode } from '../../support/facilities.js'
import { runHere } from './run.js'

let dir: string
const at = (name: string) => join(dir, name)
const read = (name: string) => readFileSync(at(name), 'utf8')
const certificate = (name: string) => new X509Certificate(read(`${name}.crt`))
const serial = (name: string) => certificate(name).serialNumber
const listed = () => [...readRevoked({ file: at('ca.crl') })]
const files = () => Object.fromEntries(readdirSync(dir).map((name) => [name, read(name)]))
const hasItsKey = (name: string) =>
  certificate(name).checkPrivateKey(createPrivateKey(read(`${name}.tls.key`)))
const attempt = (words: string) => runHere(['pki', ...words.split(' '), '--dir', dir])

async function pki(words: string): Promise<string> {
  const ran = await attempt(words)
  expect(ran).toMatchObject({ code: 0, stderr: '' })
  return ran.stdout
}

beforeEach(async () => {
  dir = mkdtempSync(join(tmpdir(), 'quorate-revocation-'))
  await pki('--nodes n1=10.0.0.1,n2,n3,n4 --clients alice')
})
afterEach(() => rmSync(dir, { recursive: true }))

describe('the list of a CA', () => {
  const filesOf = (name: string) => ({
    ...{ certFile: at(`${name}.crt`), keyFile: at(`${name}.tls.key`) },
    caFile: at('ca.crt'),
  })

  /** Opens everything that loads a CA. Returns a function that tries each with a member's certificate. */
  function openReaders(list: { readonly crlFile?: string } = {}) {
    const tls = { ...filesOf('n2'), ...list }
    const node = openTls(
      toConfig({
        name: 'n2',
        dataDir: at('data'),
        listenPeer: '127.0.0.1:2',
        peers: { n2: '127.0.0.1:2' },
        tls,
      }),
      SILENT,
    )
    const times = { commandTimeout: 1, dialTimeout: 1 }
    const gateway = toGatewayConfig({
      ...{ clusterFile: at('cluster.json'), signingKeyFile: at('alice.key'), ...times },
      ...{ listen: '127.0.0.1:1', endpoints: 'a:1,b:1', watchInterval: 100 },
      ...{ certFile: tls.certFile, keyFile: tls.keyFile, trustedCaFile: tls.caFile },
      ...{ cacert: tls.caFile, ...list, ...(list.crlFile && { clientCrlFile: list.crlFile }) },
    })
    const ports = [node.clientPort, node.peerPort, openTls(gateway, SILENT).clientPort]
    const callers = [
      ...[node.toPeers, node.toClientPorts, peerAccessOf(tls).way.tls],
      ...[
        tls,
        gateway.replicaTls,
        tlsOf({ endpoints: [], cacert: tls.caFile, ...list, ...times }).tls,
      ].map((one) => clientTls(one!)),
    ]
    return async (name: string) => {
      const { credentials } = clientTls({ ...filesOf(name), ca: read('ca.crt') })
      const failures = await Promise.all([
        ...ports.map((port) => tryHandshake(port!, { credentials })),
        ...callers.map((caller) => tryHandshake({ credentials, clientAuth: false }, caller!)),
      ])
      return new Set(failures.map((one) => one?.reason ?? 'accepted'))
    }
  }

  it('is read from beside the CA file, as soon as it exists', async () => {
    const attemptAll = openReaders()
    expect(await attemptAll('n1')).toEqual(new Set(['accepted']))
    await pki('revoke n1')
    expect(await attemptAll('n1')).toEqual(new Set(['it is revoked']))
    expect(await attemptAll('n3')).toEqual(new Set(['accepted']))
  })

  it('is read in addition to a configured one', async () => {
    await pki('revoke n1')
    renameSync(at('ca.crl'), at('further.crl'))
    await pki('revoke n3')
    const attemptAll = openReaders({ crlFile: at('further.crl') })
    for (const name of ['n1', 'n3'])
      expect(await attemptAll(name)).toEqual(new Set(['it is revoked']))
  })

  it('is kept by credentials that trust only the CA of a join token', async () => {
    await pki('revoke n1')
    const { credentials } = clientTls(filesOf('n2'))
    const caller = { credentials: credentials.trustingOnly(credentials.authority!)! }
    const port = { credentials: clientTls(filesOf('n1')).credentials, clientAuth: false }
    expect(await tryHandshake(port, caller)).toMatchObject({ reason: 'it is revoked' })
  })

  it('makes a client warn once if it is foreign, or has become unreadable', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    const port = {
      credentials: clientTls({ ...filesOf('n1'), ca: read('ca.crt') }).credentials,
      clientAuth: false,
    }
    const caller = clientTls(filesOf('n2'))
    for (const list of [await (await Authority.make()).revoke([]), 'no list']) {
      writeFileSync(at('ca.crl'), list)
      for (const _ of [1, 2]) expect(await tryHandshake(port, caller)).toBe(null)
    }
    const naming = expect.stringContaining(at('ca.crl'))
    expect(warn.mock.calls.map(([text]) => text)).toEqual([naming, naming])
  })

  it("must be readable beside our CA, and is ignored beside another tool's", async () => {
    writeFileSync(at('ca.crl'), 'no list')
    expect(() => clientTls({ caFile: at('ca.crt') })).toThrow(at('ca.crl'))
    writeFileSync(at('ca.crt'), (await Authority.make()).cert)
    expect(clientTls({ caFile: at('ca.crt') }).credentials.lists).toEqual([])
  })
})

describe('quorate pki revoke', () => {
  it('lists the current certificate and all that it has replaced', async () => {
    const serials = [serial('n1')]
    for (const words of ['renew', 'renew n1 --new-key']) {
      await pki(words)
      serials.push(serial('n1'))
    }
    expect(JSON.parse(await pki('revoke n1 --json'))).toEqual({
      file: at('ca.crl'),
      revoked: [{ name: 'n1', serials }],
    })
    expect(listed()).toEqual(serials)
  })

  it('keeps earlier entries, also those of another tool, and can be repeated', async () => {
    writeFileSync(at('ca.crl'), await (await Authority.make()).revoke(['0a01', '00ff']))
    await pki('revoke alice')
    for (const _ of [1, 2]) await pki('revoke n1,n2 n3')
    expect(listed()).toEqual(['A01', 'FF', ...['alice', 'n1', 'n2', 'n3'].map(serial)])
  })

  it('names the cause if it cannot sign with the key of the CA', async () => {
    const signingAlgorithm = { name: 'ECDSA', namedCurve: 'P-384', hash: 'SHA-384' }
    const keys = await webcrypto.subtle.generateKey(signingAlgorithm, true, ['sign', 'verify'])
    const wanted = { name: 'CN=ca', keys, signingAlgorithm }
    const ca = await x509.X509CertificateGenerator.createSelfSigned(wanted, webcrypto as never)
    const key = await webcrypto.subtle.exportKey('pkcs8', keys.privateKey)
    writeFileSync(at('ca.crt'), ca.toString('pem'))
    writeFileSync(at('ca.key'), x509.PemConverter.encode(key, 'PRIVATE KEY'))
    for (const words of ['revoke n1', 'renew'])
      expect((await attempt(words)).stderr).toContain('ca.key is not an ECDSA P-256 key')
  })

  it('says that PBFT signing keys remain valid', async () => {
    expect(await pki('revoke n1')).toContain('signing keys remain valid')
  })

  it('does not write the list while another command does', async () => {
    const lock = openSync(at('ca.crl.lock'), 'a+')
    expect(tryLock(dir, lock, true)).toBe(true)
    expect((await attempt('revoke n1')).stderr).toContain('another command is writing')
    closeSync(lock)
    await pki('revoke n2')
    expect(listed()).toEqual([serial('n2')])
  })

  it.each([
    ['n1 n9', {}, 'n9.crt cannot be read'],
    ['ca', {}, 'ca is a CA'],
    [',', {}, 'expected a member or client'],
    ['n1', { 'n1.serials': 'zz' }, 'expected serial numbers in hex'],
    ['n1', { 'ca.crl': '' }, 'expected a certificate revocation list'],
  ])('rejects %s with %o, and changes nothing', async (names, given, message) => {
    for (const [name, text] of Object.entries<string>(given)) writeFileSync(at(name), text)
    const before = files()
    const ran = await attempt(`revoke ${names}`)
    expect(ran).toMatchObject({ code: 2, stderr: expect.stringContaining(message) })
    rmSync(at('ca.crl.lock'), { force: true })
    expect(files()).toEqual(before)
  })
})

describe('quorate pki renew', () => {
  it('with --new-key replaces only the TLS key, and keeps the names', async () => {
    const [old, before] = [certificate('n1'), files()]
    expect(await pki('renew n1 --new-key')).toContain('revoke also covers the new certificate')
    expect(hasItsKey('n1')).toBe(true)
    expectMode(at('n1.tls.key'), 0o600)
    expect(certificate('n1').subjectAltName).toBe(old.subjectAltName)
    const changed = Object.keys(files()).filter((name) => read(name) !== before[name])
    expect(changed.sort()).toEqual(['n1.crt', 'n1.serials', 'n1.tls.key'])
    expect((await attempt('renew ca --new-key')).stderr).toContain('ca is a CA')
  })

  it('renews a revoked certificate only by name and with a new key', async () => {
    await pki('revoke n1')
    const revoked = serial('n1')
    for (const words of ['renew', 'renew --new-key'])
      expect(await pki(words)).toContain('n1 is revoked')
    expect(await attempt('renew n1')).toMatchObject({ code: 2 })
    expect(serial('n1')).toBe(revoked)
    await pki('renew n1 --new-key')
    expect(listed()).not.toContain(serial('n1'))
  })

  it.each(['n1.serials', 'n1.tls.key', 'n1.crt'])(
    'can be repeated after it has failed to write %s',
    async (name) => {
      const old = serial('n1')
      mkdirSync(at(`${name}.tmp`))
      const failed = await attempt('renew n1 --new-key').catch(() => ({ code: 1 }))
      expect(failed.code).not.toBe(0)
      expect(serial('n1')).toBe(old)
      rmSync(at(`${name}.tmp`), { recursive: true })
      await pki('renew n1 --new-key')
      expect(hasItsKey('n1')).toBe(true)
      await pki('revoke n1')
      expect(listed()).toEqual([old, serial('n1')])
    },
  )
})
