import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { toHex } from '../../../src/base/bytes.js'
import { sign } from '../../../src/cli/commands/member-sign.js'
import { MAIN } from '../../../src/cli/entry.js'
import { op } from '../../../src/client/index.js'
import { generateKey } from '../../../src/crypto/key-file.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { Authority, writePair } from '../../support/certificates.js'
import {
  alertsIn,
  alertsNow,
  POLL,
  prepared,
  ready,
  recovers,
  run,
  scrape,
  started,
  statusNames,
} from './signs.js'

/** Repeats each call, also after a failure. Returns a function that stops them. */
function keepCalling(calls: readonly (() => Promise<unknown>)[]): () => Promise<void> {
  let isStopped = false
  const loops = calls.map(async (call) => {
    while (!isStopped) await call().catch(() => sleep(100))
  })
  const stop = async () => {
    isStopped = true
    await Promise.all(loops)
  }
  onTestFinished(stop)
  return stop
}

it('a store left open', async () => {
  const cluster = await started()
  const root = ['--user', 'root:secret']
  for (const step of ['user add root:secret', 'role add app', 'auth enable'])
    expect(await run(cluster, ...step.split(' '))).toMatchObject({ code: 0 })
  await run(cluster, 'auth', 'disable', ...root)
  const file = join(cluster.root, 'password')
  writeFileSync(file, 'secret\n', { mode: 0o600 })
  for (const node of cluster.nodes)
    await node.restart({ flags: ['--initial-root-password-file', file] })
  await statusNames(cluster, {
    what: /authentication is disabled, so every client can read and write/,
    cause: /a password for root is configured/,
    next: /quorate auth enable/,
  })
  expect(await alertsNow(cluster)).toEqual(['QuorateStoreOpen'])
  await expect.poll(() => cluster.node('n3').log).toContain('"problem":"store-open"')
  await run(cluster, 'auth', 'enable')
  await recovers(cluster, ...root)
})

it('a PBFT cluster with listed clients and no users', async () => {
  const cluster = await started({ protocol: 'pbft', parties: true })
  const root = cluster.flagsOf('root')
  expect(await run(cluster, 'auth', 'disable', ...root)).toMatchObject({ code: 0 })
  await statusNames(cluster, {
    what: /without a key/,
    cause: /authentication is disabled/,
    next: /enable authentication/,
  })
  expect(await alertsNow(cluster, { holdMinutes: 70 })).toEqual(['QuorateOpenToReads'])
  await run(cluster, 'auth', 'enable', ...root)
  await recovers(cluster)
})

it('members need no proof', async () => {
  const cluster = await started({ secret: true, flags: ['--peer-auth', 'optional'] })
  await statusNames(cluster, { what: /without the secret/, cause: /--peer-auth/, next: /remove/ })
  expect(await alertsNow(cluster, { holdMinutes: 70 })).toEqual(['QuorateProofOptional'])
})

it('a certificate that was not renewed', async () => {
  const cluster = await prepared({ nodes: 1 })
  const authority = await Authority.make()
  const renew = async (days: number) =>
    writePair(cluster.root, 'peer', await authority.issue({ days }))
  const { certFile, keyFile } = await renew(3.5)
  const peerUrl = cluster.node('n1').peerUrl.replace('http', 'https')
  cluster.node('n1').start({
    flags: [
      ...['--peer-cert-file', certFile, '--peer-key-file', keyFile],
      ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
      ...['--initial-cluster', `n1=${peerUrl}`],
    ],
  })
  await statusNames(cluster, { what: /expires in 3 days/, cause: /not renewed/, next: /renew it/ })
  expect(await alertsNow(cluster)).toEqual(['QuorateCertificateEnds'])
  await renew(100)
  await recovers(cluster)
})

it('a revocation list of another CA', async () => {
  const cluster = await prepared({ nodes: 1 })
  const authority = await Authority.make()
  const { certFile, keyFile } = writePair(cluster.root, 'peer', await authority.issue())
  const [caFile, crlFile] = [join(cluster.root, 'peer-ca.crt'), join(cluster.root, 'peer.crl')]
  writeFileSync(caFile, authority.cert)
  writeFileSync(crlFile, await (await Authority.make()).revoke(['02']))
  const peerUrl = cluster.node('n1').peerUrl.replace('http', 'https')
  cluster.node('n1').start({
    flags: [
      ...['--peer-cert-file', certFile, '--peer-key-file', keyFile],
      ...['--peer-trusted-ca-file', caFile, '--peer-crl-file', crlFile],
      ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
      ...['--initial-cluster', `n1=${peerUrl}`],
    ],
  })
  await statusNames(cluster, { what: /revokes nothing/, cause: /trusted CA/, next: /install/ })
  expect(await alertsNow(cluster, { holdMinutes: 20 })).toEqual(['QuorateForeignCrl'])
  writeFileSync(crlFile, await authority.revoke([]))
  await recovers(cluster)
})

it('a PBFT replica that contradicts itself', async () => {
  const cluster = await started({ protocol: 'pbft', flags: ['--enable-fault-injection'] })
  const primary = await cluster.primary()
  await cluster.client.setByzantine(cluster.endpoint(primary), ['equivocate'])
  await cluster.until('evidence', async () => {
    await Promise.all(['a', 'b', 'c'].map((key) => cluster.client.put(key, 'value')))
    return (await cluster.status()).some(({ pbft }) => pbft!.suspicions.length > 0) || null
  })
  const what = new RegExp(`${primary} is faulty`)
  await statusNames(cluster, { what, cause: /contradict/, next: /who had its key/ })
  expect(await alertsNow(cluster)).toContain('QuorateFaultyReplica')
})

it('a PBFT primary that ignores some clients', async () => {
  const cluster = await started({ protocol: 'pbft', flags: ['--enable-fault-injection'] })
  // `starve` ignores sessions with odd numbers. Sessions that open together get consecutive ones.
  const options = { commandTimeoutMs: POLL.timeout }
  const clients = Array.from({ length: 4 }, () => cluster.newClient(options))
  onTestFinished(() => clients.forEach((client) => void client.close()))
  await Promise.all(clients.map((client) => client.put('key', 'first')))
  const primary = await cluster.primary()
  await cluster.client.setByzantine(cluster.endpoint(primary), ['starve'])
  const stop = keepCalling(clients.map((client) => () => client.put('key', 'value')))
  await statusNames(cluster, {
    what: new RegExp(`${primary} has delayed requests as primary`),
    cause: /ordered some requests while others passed the request timeout/,
    next: /replace such a primary automatically/,
  })
  await stop()
  expect(await alertsNow(cluster)).toContain('QuorateSlowPrimary')
})

it('a PBFT primary that fills each batch with large responses', async () => {
  const cluster = await prepared({
    protocol: 'pbft',
    program: MAIN,
    firstFeatures: true,
    execArgv: ['--import', new URL('filling-primary.mjs', import.meta.url).href],
    // The first primary is replaced after 30 of these timeouts, which must not end the attack.
    flags: ['--election-timeout', '10000'],
  })
  const seed = new Uint8Array(32).fill(1)
  for (const node of cluster.nodes)
    node.start(node.name === 'n1' ? { env: { PARTY_SEED: toHex(seed) } } : {})
  await ready(cluster)
  const pbft = { cluster: cluster.trust!, signer: nodeSuite.signer(seed) }
  const party = cluster.newClient({ pbft, commandTimeoutMs: POLL.timeout })
  onTestFinished(() => party.close())
  await cluster.client.put('key', 'first')
  await party.put('large', new Uint8Array(1024))
  await party.txn({ compare: [], success: [op.put('party', ''), op.get('large')], failure: [] })
  const stop = keepCalling([() => cluster.client.put('key', 'value')])
  await statusNames(cluster, {
    what: /n1 has displaced commands as primary/,
    cause: /responses filled it/,
    next: /quorate member replace n1 --public-key KEY/,
  })
  expect(await alertsNow(cluster)).toContain('QuorateSlowPrimary')
  await stop()

  const changeFile = join(cluster.root, 'change.json')
  const replace = [
    ...['member', 'replace', 'n1', '--public-key', toHex(generateKey().publicKey)],
    ...['--change-file', changeFile, '--cluster-file', cluster.clusterFile],
    ...['--command-timeout', '60s'],
  ]
  expect((await run(cluster, ...replace)).stdout).toContain('needs the signatures of 3 replicas')
  for (const name of ['n2', 'n3', 'n4']) sign(changeFile, { signingKey: cluster.keyFile(name) })
  await expect(cluster.client.put('key', 'displaced')).rejects.toThrow()
  expect(await cluster.primary()).toBe('n1')
  expect(await run(cluster, ...replace)).toMatchObject({ code: 0 })
  await cluster.client.put('key', 'last', { timeoutMs: POLL.timeout })
  expect((await cluster.statusOf('n2'))?.leader).not.toBe('n1')
})

it('clients that log in for each request', async () => {
  const cluster = await started({ nodes: 1 })
  const root = ['--user', 'root:secret']
  for (const step of ['user add root:secret', 'auth enable'])
    expect(await run(cluster, ...step.split(' '))).toMatchObject({ code: 0 })
  const url = `${cluster.node('n1').clientUrl}/v3/auth/authenticate`
  const body = JSON.stringify({ name: 'root', password: 'secret' })
  const login = async () => (await fetch(url, { method: 'POST', body })).text()
  const stop = keepCalling(Array.from({ length: 16 }, () => login))
  const sign = {
    what: /costly requests to n1 have been queueing/,
    cause: /the busiest caller is 127\.0\.0\.1, .* mostly \/v3\/auth\/authenticate/,
    next: /reuse its login/,
  }
  // The login of `status` waits in the same queue, which can take longer than its default timeout.
  await statusNames(cluster, sign, ...root, '--dial-timeout', '30s', '--command-timeout', '30s')
  const overloaded = await scrape(cluster)
  await stop()
  expect(await alertsIn(cluster, [overloaded])).toEqual(['QuorateOverloaded'])
  await recovers(cluster, ...root)
})
