/** `serve --check-config`. test/suites/interop/settings.test.ts runs it beside etcd. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { clusterIdOf } from '../../../../src/crypto/cluster-id.js'
import { DataDir } from '../../../../src/node/directory/data-dir.js'
import { Authority, writePair } from '../../../support/certificates.js'
import { runHere } from '../run.js'

let dir = ''
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'quorate-check-config-'))
})
afterEach(() => rmSync(dir, { recursive: true }))

function check(flags = '') {
  const words = `serve --check-config --insecure --data-dir DIR/data ${flags}`.trim().split(' ')
  return runHere(words.map((word) => word.replace('DIR', dir)))
}

const PEER = '--initial-advertise-peer-urls http://127.0.0.1:2'

it.each([
  ['--auto-tls --listen-client-urls https://127.0.0.1:1', 0, 'a new cluster'],
  ['--log-outputs DIR/logs/a.log --enable-log-rotation', 0, 'is valid'],
  [
    '--name a --initial-advertise-peer-urls http://[::1]:2 --initial-cluster a=http://[0::0001]:2',
    0,
    'is valid',
  ],
  ['--max-wals 3', 0, 'no effect'],
  [`--discovery-token t --discovery-endpoints unix://DIR/none ${PEER}`, 0, 'was not asked'],
  [`--discovery-token t ${PEER}`, 2, '--discovery-endpoints'],
  ['--snapshot-count many', 2, '--snapshot-count'],
  ['--log-outputs DIR/logs/a.log', 2, '--log-outputs'],
  ['--cert-file DIR/a.pem --key-file DIR/a.pem', 2, 'a.pem'],
  ['--listen-client-urls unix://DIR/none/socket', 2, 'cannot be written'],
  ['--force-new-cluster', 2, 'no data'],
])('%s ends with %i, and writes nothing', async (flags, expected, text) => {
  const { code, stdout, stderr } = await check(flags)
  expect([code, stdout + stderr]).toEqual([expected, expect.stringContaining(text)])
  expect(readdirSync(dir)).toEqual([])
})

const PAIR = '--initial-cluster a=https://127.0.0.1:2,b=https://127.0.0.1:3'
const PEER_TLS =
  '--name a --listen-peer-urls https://127.0.0.1:2 --initial-advertise-peer-urls https://127.0.0.1:2 ' +
  '--peer-cert-file DIR/a.crt --peer-key-file DIR/a.key --peer-trusted-ca-file DIR/issuer.crt'
const CLIENT_TLS =
  '--listen-client-urls https://127.0.0.1:1 --cert-file DIR/a.crt --key-file DIR/a.key'
const ONLY_RSA = '--tls-max-version TLS1.2 --cipher-suites TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256'

it.each([
  ['of an intermediate CA', {}, PAIR, 0, 'is valid'],
  ['that only the others allow by name', {}, `${PAIR} --peer-cert-allowed-cn b`, 0, 'is valid'],
  ['without digitalSignature', { onlyEnciphers: true }, PAIR, 2, 'digitalSignature'],
  ['that a sole member does not need', { onlyEnciphers: true }, '', 0, 'digitalSignature'],
  ['that has expired', { days: -1 }, PAIR, 2, 'CERT_HAS_EXPIRED'],
  ['for another host', { names: ['a.example'] }, PAIR, 2, 'not valid for 127.0.0.1'],
  ['without its issuer', {}, `${PAIR} --peer-trusted-ca-file DIR/root.crt`, 2, 'intermediate CAs'],
  ['that is revoked', {}, `${PAIR} --peer-crl-file DIR/own.crl`, 2, 'it is revoked'],
  ["with another CA's list", {}, `${PAIR} --peer-crl-file DIR/other.crl`, 0, 'revokes nothing'],
  ['that also serves clients', {}, `${PAIR} ${CLIENT_TLS}`, 0, 'is valid'],
  ['that suits no cipher suite', {}, `${PAIR} ${ONLY_RSA}`, 2, 'no TLS handshake'],
  ['with which no client connects', {}, `${CLIENT_TLS} ${ONLY_RSA}`, 2, 'no TLS handshake'],
])('judges a certificate %s', async (_, wanted, flags, expected, text) => {
  const root = await Authority.make()
  const issuer = await root.authorize('Issuer', '7f')
  const issued = await issuer.issue(wanted)
  writePair(dir, 'a', issued)
  writeFileSync(join(dir, 'root.crt'), root.cert)
  writeFileSync(join(dir, 'issuer.crt'), issuer.cert)
  writeFileSync(join(dir, 'own.crl'), await issuer.revoke([issued.serialNumber]))
  writeFileSync(join(dir, 'other.crl'), await (await Authority.make('Other')).revoke([]))
  const { code, stdout, stderr } = await check(`${PEER_TLS} ${flags}`)
  expect([code, stdout + stderr]).toEqual([expected, expect.stringContaining(text)])
})

it.each(['\n', '\r\n', '\r'])(
  'reads a file with a leading comment and the line end %j',
  async (end) => {
    writeFileSync(join(dir, 'a.yml'), ['# The first member', 'name: first', ''].join(end))
    expect((await check('--config-file DIR/a.yml')).stdout).toContain('of first is valid')
  },
)

it('finds a directory that cannot be made', async () => {
  writeFileSync(join(dir, 'file'), '')
  expect((await check('--data-dir DIR/file/data')).code).toBe(7)
})

it("judges etcd's directory as it will be after the take-over", async () => {
  mkdirSync(join(dir, 'data/member/snap'), { recursive: true })
  const ran = await check('--initial-cluster-state existing')
  expect(ran).toMatchObject({ code: 0, stdout: expect.stringContaining("etcd's data") })
})

it('compares the settings with a directory that is in use', async () => {
  const clusterId = clusterIdOf('quorate-cluster', ['a'])
  const held = await DataDir.open(join(dir, 'data'), { clusterId, nodeId: 'a', protocol: 'raft' })
  await held.setFormed()
  expect((await check('--name a')).stdout).toContain('continue with the data')
  expect((await check('--name b')).code).toBe(7)
  await held.close()
})
