// `node test/suites/tls/run.mjs [raft] [pbft] [chains]`: follows docs/tls.md while a client writes, and scrapes the
// cluster with the example of docs/reference/metrics.md. Then it runs chains.mjs. It runs in a network namespace, where
// the guide's addresses exist.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { checkChains } from './chains.mjs'
import { addressOf, commandsOf, eventually, Site, section } from './site.mjs'

const IN_NAMESPACE = '--in-namespace'
const [PKI] = commandsOf('Certificates')
const [SERVE, INIT, , PUT] = commandsOf('Nodes and clients')
const [REVOKE, NEW_KEY] = commandsOf('Revoke a certificate')
const [RENEW] = /quorate pki renew [^`]*/.exec(section('Renew certificates'))
const [NEW_PKI, BOTH] = commandsOf('Replace the CA')

const withN4 = (line) =>
  line.replace(/,n3=\S+/, (n3) => n3 + n3.replace(/n3/, 'n4').replace('.3', '.4'))

function serveCommand(site, name) {
  const own = SERVE.replace(/\bn1(?!=)/g, name)
    .replace(/(?<=-urls https:\/\/)10\.0\.0\.1/g, addressOf(name))
    .replace('/var/lib/quorate', 'data')
  if (!site.isPbft) return name === 'n4' ? withN4(own) : own
  const flags = `--protocol pbft --cluster-file cluster.json --signing-key-file ${name}.key`
  return withN4(own).replace('--auto-join', flags)
}

async function bootstrap(site) {
  await site.run('.', site.isPbft ? withN4(PKI).replace('raft', 'pbft') : PKI)
  await site.run('.', 'quorate pki add --clients bob --dir pki')
  for (const name of [...site.members, 'alice', 'bob']) {
    site.install(name, 'pki')
    site.copy(name, 'pki/ca.crt', ...(site.isPbft ? ['pki/cluster.json', `pki/${name}.key`] : []))
  }
  for (const name of site.members) {
    site.commands.set(name, serveCommand(site, name))
    site.serve(name)
  }
  if (!site.isPbft) await site.run('n1', INIT)
  for (const name of site.members) await site.ready(name)
  if (!site.isPbft) await site.run('alice', `${PUT} --endpoints ${site.endpoints}`)
  await site.startWriting()
}

/** Checks whether all members accept a certificate: on their client ports, and on their peer ports. */
async function expectAccepted(site, machine, name, isAccepted) {
  for (const member of site.members)
    for (const port of [2379, 2380]) {
      const address = `${addressOf(member)}:${port}`
      assert.equal(await site.accepts(machine, name, address), isAccepted, `${machine}, ${address}`)
    }
}

async function stolenMemberKey(site) {
  site.install('n2', 'pki', 'before-renewal')
  await site.run('.', RENEW)
  for (const name of [...site.members, 'alice', 'bob']) site.copy(name, `pki/${name}.crt`)
  site.install('n2', 'pki', 'after-renewal')
  const stolen = ['before-renewal', 'after-renewal']
  for (const machine of stolen) await expectAccepted(site, machine, 'n2', true)

  for (const line of [REVOKE, NEW_KEY]) await site.run('.', line)
  site.install('n2', 'pki')
  await site.restart('n2')
  for (const name of [...site.members, 'alice']) site.copy(name, 'pki/ca.crl')
  for (const machine of stolen) await expectAccepted(site, machine, 'n2', false)
  await expectAccepted(site, 'n2', 'n2', true)
}

async function revoke(site, name) {
  await site.run('.', REVOKE.replace('n2', name))
  for (const machine of [...site.members, 'alice']) site.copy(machine, 'pki/ca.crl')
}

async function stolenClientKey(site) {
  const bob = await site.clientOf('bob')
  await bob.put('bob', 'before')
  await revoke(site, 'bob')
  await expectAccepted(site, 'bob', 'bob', false)
  await eventually(() => assert.rejects(bob.put('bob', 'on an open connection')))
  await bob.close()
}

async function gateway(site) {
  await site.run('.', 'quorate pki add --clients gw=10.0.0.9 --dir pki')
  site.install('gw', 'pki')
  site.copy('gw', 'pki/ca.crt', 'pki/ca.crl', 'pki/cluster.json', 'pki/alice.key')
  const running = site.start(
    'gw',
    `quorate gateway --cluster-file cluster.json --signing-key-file alice.key --endpoints ${site.endpoints} ` +
      '--listen 10.0.0.9:2379 --cert-file gw.crt --key-file gw.tls.key --trusted-ca-file ca.crt ' +
      '--cacert ca.crt --client-cert-file gw.crt --client-key-file gw.tls.key',
  )
  await running.logs('listening')
  await site.run('alice', `${PUT} --endpoints 10.0.0.9:2379`.replace('quorate', 'etcdctl'))
  assert.equal(await site.accepts('bob', 'bob', '10.0.0.9:2379'), false)
  await running.stop('SIGKILL')
}

async function autoJoin(site) {
  await site.run('.', 'quorate pki add --nodes n4=10.0.0.4 --dir pki')
  site.install('n4', 'pki')
  site.copy('n4', 'pki/ca.crt')
  await revoke(site, 'n4')
  site.commands.set('n4', serveCommand(site, 'n4'))
  const n4 = site.serve('n4')
  await n4.logs('does it accept our certificate')
  for (const name of site.members) await site.nodes.get(name).logs(/CN=n4.*is revoked/)
  assert.doesNotMatch(await site.asAlice('member list'), /n4/)

  // The same node joins with a new key, so only the list has kept it out.
  await site.run('.', NEW_KEY.replace('n2', 'n4'))
  site.install('n4', 'pki')
  await site.ready('n4')
}

/** The others must not connect to a revoked member either, or it would still receive the log. */
async function revokedMember(site) {
  await revoke(site, 'n4')
  const expectRejected = async () =>
    assert.match(await site.asAlice('status'), /n4.*\n +cause: .*its certificate is revoked/)
  await eventually(expectRejected)
  await site.nodes.get('n4').stop('SIGTERM')
  const n4 = site.serve('n4')
  // The others report the same cause before n4 listens again, so wait for a client's handshake.
  await eventually(async () => {
    const ofClient = await site.attempt('alice', `${PUT} --endpoints ${addressOf('n4')}:2379`)
    assert.match(ofClient.text, /its certificate is revoked/)
  })
  await eventually(expectRejected)
  assert.doesNotMatch(n4.log, /ready to serve/)
  await site.asAlice('member remove n4')
  await n4.stop('SIGKILL')
}

async function otherReaders(site) {
  const verify = 'openssl verify -x509_strict -crl_check -CAfile ca.crt -CRLfile ca.crl'
  await site.run('pki', `${verify} n2.crt alice.crt`)
  for (const file of ['bob.crt', '../before-renewal/n2.crt', '../after-renewal/n2.crt'])
    assert.match((await site.attempt('pki', `${verify} ${file}`)).text, /certificate revoked/)

  const url = 'https://127.0.0.1:2379'
  const etcd = site.start(
    'pki',
    `etcd --data-dir ../etcd --listen-client-urls ${url} --advertise-client-urls ${url} --client-cert-auth ` +
      '--cert-file n1.crt --key-file n1.tls.key --trusted-ca-file ca.crt --client-crl-file ca.crl',
  )
  const put = (name) =>
    `etcdctl --endpoints ${url} --cacert ca.crt --cert ${name}.crt --key ${name}.tls.key put a b`
  await eventually(() => site.run('pki', put('alice')))
  assert.notEqual((await site.attempt('pki', put('bob'))).code, 0)
  await etcd.logs(/certificate serial \w+ revoked/)
  await etcd.stop('SIGKILL')
}

async function prometheus(site) {
  const page = readFileSync('docs/reference/metrics.md', 'utf8')
  await site.run('.', /quorate pki add [^`]*/.exec(page)[0])
  site.install('prometheus', 'pki')
  site.copy('prometheus', 'pki/ca.crt')
  const [, example] = /```yaml\n(.*?)```/s.exec(page)
  const settings = `global: { scrape_interval: 2s, evaluation_interval: 1s }
rule_files: [${resolve('deploy/helm/quorate/alerts.yaml')}]\n`
  writeFileSync(site.path('prometheus', 'prometheus.yml'), settings + example)
  const flags = '--config.file prometheus.yml --storage.tsdb.path data'
  const server = site.start('prometheus', `prometheus ${flags} --web.listen-address 127.0.0.1:9090`)
  const expectSeries = (query, label, wanted) =>
    eventually(async () => {
      const url = `http://127.0.0.1:9090/api/v1/query?${new URLSearchParams({ query })}`
      const { data } = await (await fetch(url)).json()
      assert.deepEqual(data.result.map(({ metric }) => metric[label]).sort(), wanted, query)
    })
  // This is the selector of etcd's dashboards.
  await expectSeries('etcd_server_has_leader{job=~".*etcd.*"} == 1', 'instance', site.endpoints)
  await expectSeries('ALERTS{alertname=~"Quorate(Cluster|Node)Down"}', 'alertname', [])
  await site.nodes.get('n3').stop('SIGTERM')
  // The alert is pending. The `troubles` suite checks that it fires, in simulated time.
  await expectSeries('ALERTS{alertname="QuorateNodeDown"}', 'instance', ['10.0.0.3:2379'])
  site.serve('n3')
  await site.ready('n3')
  await server.stop('SIGKILL')
}

async function newAuthority(site) {
  site.install('alice', 'pki', 'old-ca')
  const token = () => JSON.parse(readFileSync(site.path('pki', 'cluster.json'))).token
  await site.run('.', site.isPbft ? `${withN4(NEW_PKI)} --token ${token()}` : NEW_PKI)
  await site.run('.', BOTH)
  const trust = (file) => (name) => cpSync(site.path('.', file), site.path(name, 'ca.crt'))
  const steps = [
    trust('both.crt'),
    (name) => site.install(name, 'new-pki'),
    trust('new-pki/ca.crt'),
  ]
  for (const step of steps) {
    // Open connections would hide a mistake, so one node restarts when only n1 has taken the step.
    step('n1')
    await site.restart('n3')
    for (const name of [...site.members.slice(1), 'alice']) step(name)
    await site.writes()
  }
  await site.rollingRestart()
  await expectAccepted(site, 'old-ca', 'alice', false)
  await expectAccepted(site, 'n2', 'n2', true)

  // The old list has been in place all along. It is reported, but must not stop a rolling restart.
  await eventually(async () =>
    assert.match(await site.asAlice('status --check'), /ca\.crl revokes nothing.*#foreign-crl/s),
  )
  for (const name of [...site.members, 'alice']) rmSync(site.path(name, 'ca.crl'), { force: true })
  await eventually(async () => assert.doesNotMatch(await site.asAlice('status'), /ca\.crl/))
}

const STEPS = {
  'the cluster starts': bootstrap,
  'Prometheus scrapes it': prometheus,
  "a member's stolen key is rejected": stolenMemberKey,
  "a client's stolen key is rejected": stolenClientKey,
  'a gateway rejects it too': gateway,
  'OpenSSL and etcd accept the list': otherReaders,
  'auto-join rejects a revoked certificate': autoJoin,
  'no member connects to a revoked one': revokedMember,
  'a new CA replaces the old one': newAuthority,
}
const RAFT_ONLY = [prometheus, otherReaders, autoJoin, revokedMember]

async function follow(protocol) {
  const site = new Site(protocol)
  try {
    for (const [title, step] of Object.entries(STEPS)) {
      if (site.isPbft ? RAFT_ONLY.includes(step) : step === gateway) continue
      await step(site)
      await site.writes()
      console.log(`ok     ${protocol}: ${title}`)
    }
    console.log(`ok     ${protocol}: ${await site.storedWrites()} writes, none failed or lost`)
  } catch (error) {
    site.printLogs()
    console.log(`FAILED ${protocol}:`, error)
    process.exitCode = 1
  } finally {
    await site.close()
  }
}

const args = process.argv.slice(2)
if (args[0] === IN_NAMESPACE) {
  // Connections come from 127.0.0.1, for which the certificate of every member is valid.
  for (const line of ['link set lo up', 'route add local 10.0.0.0/24 dev lo src 127.0.0.1'])
    execFileSync('ip', line.split(' '))
  for (const part of args.length > 1 ? args.slice(1) : ['raft', 'pbft', 'chains'])
    await (part === 'chains' ? checkChains() : follow(part))
} else {
  const command = ['--net', process.execPath, import.meta.filename, IN_NAMESPACE, ...args]
  process.exitCode = spawnSync('unshare', command, { stdio: 'inherit' }).status ?? 1
}
