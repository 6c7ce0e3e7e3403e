/** The certificates of `quorate pki` in TLS handshakes with OpenSSL, and their renewal. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { matchHolder } from '../../../src/crypto/certificate-names.js'
import { readClusterFile } from '../../../src/crypto/cluster-file.js'
import { readSecretFile } from '../../../src/crypto/cluster-secret.js'
import { readKeyFile } from '../../../src/crypto/key-file.js'
import { expectMode, lacks } from '../../support/facilities.js'
import { runHere as run } from './run.js'

const dir = mkdtempSync(join(tmpdir(), 'quorate-certificates-'))
const at = (name: string) => join(dir, name)
const read = (name: string) => readFileSync(at(name))
const certificate = (name: string) => new X509Certificate(read(`${name}.crt`))
const HOUR_MS = 3_600_000

const make = (nodes: string, folder: string) =>
  run(['pki', '--nodes', nodes, '--clients', 'alice', '--dir', folder])

beforeAll(async () => {
  expect(await make('n1=10.0.0.1,n1=db1.example,n2', dir)).toMatchObject({ code: 0, stderr: '' })
})
afterAll(() => rmSync(dir, { recursive: true }))

/** Connects `client` to `server` under the name `servername`; resolves to whether the server accepts the client. */
async function handshake(server: string, client: string, servername: string): Promise<boolean> {
  const credentials = (name: string) => ({
    cert: read(`${name}.crt`),
    key: read(`${name}.tls.key`),
    ca: read('ca.crt'),
  })
  const listener = createServer({ ...credentials(server), requestCert: true })
  listener.on('tlsClientError', () => {})
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  const { port } = listener.address() as AddressInfo
  const accepted = once(listener, 'secureConnection') as Promise<[TLSSocket]>
  const socket = connect({ ...credentials(client), host: '127.0.0.1', port, servername })
  try {
    await once(socket, 'secureConnect')
    const [peer] = await accepted
    return peer.authorized
  } finally {
    socket.destroy()
    listener.close()
  }
}

describe('a certificate', () => {
  it('of a member is valid for both sides of a connection, under each of its names', async () => {
    expect(await handshake('n1', 'n2', 'db1.example')).toBe(true)
    expect(await handshake('n1', 'alice', 'localhost')).toBe(true)
    await expect(handshake('n1', 'n2', 'db2.example')).rejects.toThrow('altnames')
    expect(certificate('n1').checkIP('10.0.0.1')).toBe('10.0.0.1')
  })

  it('of a client is not valid for a server', async () => {
    await expect(handshake('alice', 'n1', 'localhost')).rejects.toThrow('purpose')
  })

  it('is valid at once on a machine whose clock is behind, and for a year', () => {
    const { validFrom, validTo } = certificate('n1')
    const from = Date.now() - Date.parse(validFrom)
    expect(from).toBeGreaterThan(HOUR_MS / 2)
    expect(from).toBeLessThan(2 * HOUR_MS)
    expect(Math.round((Date.parse(validTo) - Date.now()) / (24 * HOUR_MS))).toBe(365)
  })

  it('names its holder, and is not valid for another one', () => {
    const holder = { role: 'member', cluster: 'quorate-cluster', name: 'n1' } as const
    const names = certificate('n1').subjectAltName
    expect(matchHolder(names, holder)).toBe('own')
    expect(matchHolder(names, { ...holder, name: 'n2' })).toBe('foreign')
    expect(matchHolder(names, { ...holder, cluster: 'other' })).toBe('foreign')
    expect(matchHolder(names, { ...holder, role: 'client' })).toBe('foreign')
    expect(matchHolder(certificate('alice').subjectAltName, { ...holder, name: 'alice' })).toBe(
      'foreign',
    )
    expect(matchHolder('DNS:n1, URI:https://quorate:member/quorate-cluster/n1', holder)).toBe(
      'none',
    )
    expect(matchHolder(undefined, holder)).toBe('none')
  })
})

describe('the files of a cluster', () => {
  it('are readable only by their owner if they are private, and include the secret of the members', () => {
    for (const name of ['ca.key', 'n1.tls.key', 'alice.tls.key', 'cluster.secret'])
      expectMode(at(name), 0o600)
    expect(readSecretFile(at('cluster.secret')).secret).toHaveLength(64)
  })

  it('may have a secret written by editors and other tools, if it is long enough', () => {
    const file = at('own.secret')
    writeFileSync(file, '\ufeffc2VjcmV0IG9mIDE2IGJ5dA\r\n', { mode: 0o600 })
    expect(Buffer.from(readSecretFile(file).secret).toString()).toBe('c2VjcmV0IG9mIDE2IGJ5dA')
    writeFileSync(file, 'password\n')
    expect(() => readSecretFile(file)).toThrow('22 characters or more, got 8')
    chmodSync(file, 0o640)
    if (!lacks('file modes')) expect(() => readSecretFile(file)).toThrow('chmod 600')
  })
})

describe('quorate pki add', () => {
  it('creates certificates for a later member and client of the same cluster', async () => {
    const flags = ['--nodes', 'n4=db4.example', '--clients', 'bob', '--dir', dir]
    expect(await run(['pki', 'add', ...flags])).toMatchObject({ code: 0, stderr: '' })
    expect(await handshake('n4', 'bob', 'db4.example')).toBe(true)
    const holder = { role: 'member', cluster: 'quorate-cluster', name: 'n4' } as const
    expect(matchHolder(certificate('n4').subjectAltName, holder)).toBe('own')
    const again = await run(['pki', 'add', ...flags])
    expect(again.stderr).toContain('n4.tls.key already exists')
  })

  it('adds a PBFT client to the cluster file, and keeps its other content', async () => {
    const folder = mkdtempSync(at('pbft-'))
    await run(['pki', '--nodes', 'n1,n2,n3,n4', '--dir', folder])
    const file = join(folder, 'cluster.json')
    const made = JSON.parse(readFileSync(file, 'utf8'))
    made.nodes[0].endpoint = 'db1:2379'
    writeFileSync(file, JSON.stringify(made))
    const add = (...flags: string[]) => run(['pki', 'add', ...flags, '--dir', folder])
    expect(await add('--clients', 'bob')).toMatchObject({ code: 0 })
    const { clients, endpoints } = readClusterFile(file)
    expect(clients).toEqual([
      { name: 'bob', publicKey: readKeyFile(join(folder, 'bob.key')).publicKey },
    ])
    expect(endpoints.get('n1')).toBe('db1:2379')
    expect((await add('--clients', 'n1')).stderr).toContain('n1 is already in')
    expect((await add('--nodes', 'n5')).stdout).toContain('n5.crt')
    expect(readClusterFile(file).clients).toEqual(clients)
  })
})

describe('quorate pki renew', () => {
  it('creates new certificates for the same keys and names, and replaces the hosts if some are given', async () => {
    const old = certificate('n1')
    const all = await run(['pki', 'renew', '--dir', dir, '--days', '30'])
    expect(all).toMatchObject({ code: 0, stderr: '' })
    const renewed = certificate('n1')
    expect(renewed.serialNumber).not.toBe(old.serialNumber)
    expect(renewed.subjectAltName).toBe(old.subjectAltName)
    expect(renewed.checkPrivateKey(createPrivateKey(read('n1.tls.key')))).toBe(true)
    expect(Date.parse(renewed.validTo) - Date.now()).toBeLessThan(31 * 24 * HOUR_MS)
    const [alice, n2] = [certificate('alice'), certificate('n2')]
    expect(await run(['pki', 'renew', 'n2=db2.example', '--dir', dir])).toMatchObject({ code: 0 })
    expect(certificate('alice').serialNumber).toBe(alice.serialNumber)
    expect(certificate('n2').serialNumber).not.toBe(n2.serialNumber)
    expect(await handshake('n2', 'n1', 'db2.example')).toBe(true)
  })

  it('renews the authority as well before it expires, and old certificates stay valid', async () => {
    const [old, n1] = [read('ca.crt'), certificate('n1')]
    const made = await run(['pki', 'renew', 'n2', '--dir', dir, '--days', '3650'])
    expect(made.stdout).toContain('Copy ca.crt to every machine')
    const authority = certificate('ca')
    expect(read('ca.crt')).not.toEqual(old)
    expect(n1.checkIssued(authority) && n1.verify(authority.publicKey)).toBe(true)
    expect(await handshake('n1', 'n2', 'n1')).toBe(true)
  })

  it.each([
    ['n9', 'n9.crt cannot be read'],
    ['text', 'text.crt is not a certificate'],
    ['stranger', 'stranger.crt was not signed with'],
  ])('rejects %s and writes nothing', async (name, message) => {
    const other = mkdtempSync(at('other-'))
    await make('n1', other)
    writeFileSync(at('text.crt'), 'n1')
    writeFileSync(at('stranger.crt'), readFileSync(join(other, 'n1.crt')))
    const before = read('n1.crt')
    const refused = await run(['pki', 'renew', 'n1', name, '--dir', dir])
    expect(refused).toMatchObject({ code: 2, stdout: '' })
    expect(refused.stderr).toContain(message)
    expect(read('n1.crt')).toEqual(before)
  })
})
