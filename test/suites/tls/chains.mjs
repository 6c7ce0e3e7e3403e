// Chains of CAs and revocation lists from OpenSSL's tools. Each case runs on Quorate, and on etcd as the control.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { EtcdClient } from '../../../dist/client/index.js'
import { addressOf, eventually, Site } from './site.mjs'

const MEMBERS = ['n1', 'n2']
const ENDPOINT = `${addressOf('n1')}:2379`
const CONFIG = `[ca]
default_ca = own
[own]
database = $ENV::CA.index
serial = $ENV::CA.serial
certificate = $ENV::CA.pem
private_key = $ENV::CA.tls.key
new_certs_dir = .
default_md = sha256
default_days = 400
default_crl_days = 30
policy = any
[any]
commonName = supplied
[authority]
basicConstraints = critical,CA:true
keyUsage = keyCertSign,cRLSign
[holder]
keyUsage = digitalSignature
extendedKeyUsage = serverAuth,clientAuth
subjectAltName = IP:127.0.0.1,${MEMBERS.map((name) => `IP:${addressOf(name)}`)}
`
/** The CAs have keys of different types, because the signatures of their lists are verified. */
const KEYS = { root: 'rsa:2048', middle: 'ed25519' }
const USUAL_KEY = 'ec -pkeyopt ec_paramgen_curve:P-256'

/** The files on the machine alice. NAME.pem is a certificate, and NAME.crt adds its intermediate CAs. */
class Pki {
  #site
  #issuers = new Map()

  constructor(site) {
    this.#site = site
    this.write('openssl.cnf', CONFIG)
  }

  path = (file) => this.#site.path('alice', file)
  read = (file) => readFileSync(this.path(file), 'latin1')
  write = (file, ...parts) => writeFileSync(this.path(file), parts.join(''), 'latin1')

  #openssl(line, CA = '') {
    const options = { cwd: this.path(''), env: { ...process.env, CA }, stdio: 'pipe' }
    return execFileSync('openssl', line.split(' '), options).toString('latin1')
  }

  /** Each CA counts its serial numbers from `serial`. Without `by`, the certificate is a root. */
  certify(name, by, serial) {
    const key = `-newkey ${KEYS[name] ?? USUAL_KEY} -nodes -keyout ${name}.tls.key`
    this.#openssl(`req -new ${key} -subj /CN=${name} -out ${name}.csr`)
    if (serial !== undefined) {
      this.write(`${name}.index`)
      this.write(`${name}.serial`, serial)
    }
    const kind = `-extensions ${serial === undefined ? 'holder' : 'authority'}`
    const signer = by === undefined ? ' -selfsign' : ''
    const files = `-in ${name}.csr -out ${name}.pem`
    this.#openssl(`ca -config openssl.cnf -batch -notext ${kind} ${files}${signer}`, by ?? name)
    this.#issuers.set(name, by)
    const above = this.#issuers.get(by) === undefined ? '' : this.read(`${by}.crt`)
    this.write(`${name}.crt`, this.read(`${name}.pem`), above)
  }

  /** Returns a list in which the issuer of this certificate revokes only it. */
  listOf(name, format = 'PEM') {
    const by = this.#issuers.get(name)
    const index = this.read(`${by}.index`)
    this.#openssl(`ca -config openssl.cnf -revoke ${name}.pem`, by)
    this.#openssl('ca -config openssl.cnf -gencrl -out list.pem', by)
    this.write(`${by}.index`, index)
    return this.#openssl(`crl -in list.pem -outform ${format}`)
  }
}

/** Creates the chain `cas`, root first. Each CA also has a client of its own, and a spare certificate. */
function makePki(site, cas) {
  const pki = new Pki(site)
  for (const [at, name] of cas.entries()) {
    pki.certify(name, cas[at - 1], `${at + 1}000`)
    for (const holder of ['of', 'spare']) pki.certify(`${holder}-${name}`, name)
  }
  for (const name of [...MEMBERS, 'alice']) pki.certify(name, cas.at(-1))
  // This client of another CA has the serial number of alice's CA.
  pki.certify('twins', cas.at(-1), pki.read(`${cas.at(-2)}.serial.old`))
  pki.certify('twin', 'twins')
  // This client sends no intermediate CAs.
  pki.write('bare.crt', pki.read('alice.pem'))
  pki.write('bare.tls.key', pki.read('alice.tls.key'))
  return pki
}

function commandOf(program, name, dataDir) {
  const url = (member, port) => `https://${addressOf(member)}:${port}`
  const files = (prefix) =>
    `--${prefix}cert-file ${name}.crt --${prefix}key-file ${name}.tls.key ` +
    `--${prefix}trusted-ca-file ca.crt --${prefix}client-cert-auth`
  return [
    `${program} --name ${name} --data-dir ${dataDir}-${name} ${files('')} ${files('peer-')}`,
    `--listen-client-urls ${url(name, 2379)} --advertise-client-urls ${url(name, 2379)}`,
    `--listen-peer-urls ${url(name, 2380)} --initial-advertise-peer-urls ${url(name, 2380)}`,
    `--initial-cluster ${MEMBERS.map((one) => `${one}=${url(one, 2380)}`)}`,
    '--client-crl-file clients.crl',
    // One CA signs members and clients. etcd 3.4 takes only one name, and starts without any.
    ...(program === 'etcd' ? [] : [`--peer-cert-allowed-cn ${MEMBERS}`]),
  ].join(' ')
}

/** Writes with Quorate's client, which has these revocation lists. */
async function put(pki, lists, timeoutMs) {
  const [caFile, certFile, keyFile] = ['ca.crt', 'alice.crt', 'alice.tls.key'].map(pki.path)
  const tls = { caFile, certFile, keyFile, crl: Buffer.from(lists, 'latin1') }
  const client = new EtcdClient({ endpoints: [ENDPOINT], tls })
  await client.put('a', 'b', { timeoutMs }).finally(() => client.close())
}

async function runCase(site, pki, { program, cas, trusted }) {
  const isEtcd = program === 'etcd'
  const harmless = pki.listOf(`spare-${cas.at(-1)}`)
  const expectServed = async (name, list, isServed) => {
    pki.write('clients.crl', list)
    assert.equal(await site.accepts('alice', name, ENDPOINT, 'root.pem'), isServed, name)
  }
  pki.write('ca.crt', ...trusted.map((name) => pki.read(`${name}.pem`)))
  pki.write('clients.crl', harmless)
  const commands = MEMBERS.map((name) =>
    commandOf(program, name, `${program.split(' ')[0]}-${trusted.join('-')}`),
  )
  if (!isEtcd) await site.run('alice', `${commands[0]} --check-config`)
  for (const [at, name] of MEMBERS.entries())
    site.nodes.set(name, site.start('alice', commands[at]))

  // A write needs both members, so they accept each other.
  const files = '--cacert ca.crt --cert alice.crt --key alice.tls.key'
  await eventually(() =>
    site.run('alice', `etcdctl --endpoints https://${ENDPOINT} ${files} put a b`),
  )
  for (const [at, name] of cas.entries())
    await expectServed(`of-${name}`, harmless, at >= cas.indexOf(trusted[0]))

  for (const [at, name] of cas.entries()) {
    const ofSpare = pki.listOf(`spare-${name}`)
    await expectServed('alice', ofSpare, true)
    await put(pki, ofSpare)
    await expectServed('alice', pki.listOf(cas[at + 1] ?? 'alice'), false)
    await assert.rejects(put(pki, pki.listOf(cas[at + 1] ?? 'n1'), 2_000), /is revoked/)
  }

  // etcd compares only serial numbers, and only those that a client sends.
  await expectServed('alice', pki.listOf('twin'), !isEtcd)
  if (trusted.includes(cas.at(-1))) await expectServed('bare', pki.listOf(cas.at(-1)), isEtcd)
  if (!isEtcd)
    for (const format of ['PEM', 'DER']) {
      const lists = pki.listOf('spare-root', format) + pki.listOf('alice', format)
      await expectServed('alice', harmless, true)
      await expectServed('alice', lists, false)
    }
  for (const node of site.nodes.values()) await node.stop('SIGKILL')
}

export async function checkChains() {
  for (const cas of [
    ['root', 'issuing'],
    ['root', 'middle', 'issuing'],
  ]) {
    const site = new Site('raft')
    let title = `chain of ${cas.length}`
    try {
      const pki = makePki(site, cas)
      for (const trusted of [...cas.map((name) => [name]), cas])
        for (const program of ['etcd', 'quorate serve']) {
          title = `chain of ${cas.length}: ${program} trusts ${trusted.join(', ')}`
          await runCase(site, pki, { program, cas, trusted })
          console.log(`ok     ${title}`)
        }
    } catch (error) {
      site.printLogs()
      console.log(`FAILED ${title}:`, error)
      process.exitCode = 1
    } finally {
      await site.close()
    }
  }
}
