import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { copyFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { EtcdClient } from '../../../src/client/index.js'
import { createNode } from '../../../src/index.js'
import { quorate } from '../../process/support/cluster.js'
import { Notes } from '../../process/support/embedded-nodes.js'
import { freePorts } from '../../support/ports.js'
import {
  alertsIn,
  alertsNow,
  POLL,
  prepared,
  ready,
  recovers,
  run,
  started,
  statusNames,
} from './signs.js'

const ROOT = ['--user', 'root:secret']

/** n3 is cut off, and its peers go on. */
async function expectCutOff(cluster: LocalCluster): Promise<void> {
  expect(await alertsNow(cluster)).toEqual(['QuorateNoLeader', 'QuoratePeerUnreachable'])
}

it('a lost majority with users on', async () => {
  const cluster = await prepared()
  const file = join(cluster.root, 'password')
  writeFileSync(file, 'secret\n', { mode: 0o600 })
  const flags = ['--initial-root-password-file', file]
  for (const node of cluster.nodes) node.start({ flags })
  await ready(cluster)
  for (const name of ['n2', 'n3']) await cluster.node(name).stop('SIGKILL')
  const sign = {
    what: /n1 has no quorum/,
    cause: /1 of 3 voters \(n2: its peer port refuses connections; n3: /,
    next: /start the missing members/,
  }
  const { code, stdout, stderr } = await statusNames(cluster, sign, ...ROOT)
  expect(code).toBe(3)
  expect(stdout).toMatch(/^n1 +\S+ +runs, but a login needs a quorum/m)
  expect(stdout + stderr).not.toContain('quorate dev')
  // Anybody gets this answer, so it has no address.
  const open = await cluster.client.diagnose(cluster.endpoint('n1'))
  expect(JSON.stringify(open)).not.toContain('127.0.0.1')
  const headers = { 'x-quorate-dashboard': '1' }
  const url = `${cluster.node('n1').clientUrl}/dashboard/cluster`
  expect(await (await fetch(url, { method: 'POST', headers })).text()).toMatch(sign.cause)
  expect(await alertsNow(cluster)).toEqual(expect.arrayContaining(['QuorateNoLeader']))

  for (const name of ['n2', 'n3']) cluster.node(name).start({ flags })
  await recovers(cluster, ...ROOT)
})

it('a lost quorum of PBFT replicas', async () => {
  const cluster = await started({ protocol: 'pbft' })
  for (const name of ['n3', 'n4']) await cluster.node(name).stop('SIGKILL')
  await statusNames(cluster, { what: /n1 has no quorum/, cause: /2 of 4/, next: /start/ })
  expect(await alertsNow(cluster)).toContain('QuorateNoLeader')
})

it('a crashed member, as one pod sees it', async () => {
  const cluster = await started()
  const alone = ['--endpoints', cluster.endpoint('n1')]
  expect((await run(cluster, 'status', ...alone)).stdout).toMatch(
    /^n2: .*connected to n1; not asked$/m,
  )
  expect((await run(cluster, 'status', '--cluster', ...alone)).stdout).toMatch(/^n2 .*\nn3 /m)
  await cluster.node('n3').stop('SIGKILL')
  const sign = { what: /n3 cannot be reached/, cause: /refuses connections/, next: /start n3/ }
  await statusNames(cluster, sign, ...alone)
  expect(await alertsNow(cluster)).toEqual(['QuorateNodeDown', 'QuoratePeerUnreachable'])
})

it('a closed peer port', async () => {
  const cluster = await started()
  const [other] = await freePorts(1)
  await cluster.node('n3').stop('SIGTERM')
  cluster.node('n3').start({ flags: ['--listen-peer-urls', `http://127.0.0.1:${other}`] })
  await statusNames(cluster, {
    what: /n3 cannot be reached/,
    cause: /peer port refuses connections, although it runs/,
    next: /firewall and --listen-peer-urls/,
  })
  await statusNames(cluster, {
    what: /n3 has no quorum/,
    cause: /no connection of its own/,
    next: /peer port/,
  })
  await expectCutOff(cluster)
  await cluster.node('n3').restart()
  await recovers(cluster)
})

it('a dead DNS', async () => {
  const cluster = await prepared()
  const server = '127.53.0.1'
  const silent = createSocket('udp4').bind(53, server)
  await once(silent, 'listening')
  onTestFinished(() => void silent.close())
  const [hosts, resolv] = [join(cluster.root, 'hosts'), join(cluster.root, 'resolv.conf')]
  const known = '127.0.0.1 localhost n1.test n2.test n3.test\n'
  writeFileSync(hosts, known)
  writeFileSync(resolv, `nameserver ${server}\n`)
  const mounts = `mount --bind ${hosts} /etc/hosts && mount --bind ${resolv} /etc/resolv.conf`
  const wrapper = ['unshare', '--mount', 'sh', '-c', `${mounts} && exec "$@"`, 'sh']
  const urls = new Map(
    cluster.nodes.map((one) => [one.name, `http://${one.name}.test:${one.peerPort}`]),
  )
  const start = (name: string) =>
    cluster.node(name).start({
      wrapper,
      flags: [
        ...['--initial-cluster', [...urls].map((pair) => pair.join('=')).join()],
        ...['--initial-advertise-peer-urls', urls.get(name)!],
      ],
    })
  for (const name of cluster.names) start(name)
  await ready(cluster)
  writeFileSync(hosts, '127.0.0.1 localhost\n')
  await cluster.node('n3').stop('SIGKILL')
  start('n3')
  const sign = { cause: /DNS does not answer/, next: /fix the DNS server/ }
  // The others reach n3 at its last address, but n3 has none of theirs.
  await statusNames(cluster, { what: /n3 has no quorum/, ...sign })
  expect(await alertsNow(cluster)).toEqual(['QuorateNoLeader'])
  expect(cluster.node('n1').log).toContain('DNS does not answer in time for a name')
  await cluster.node('n3').stop('SIGKILL')
  await statusNames(cluster, { what: /n3 cannot be reached at n3\.test/, ...sign })
})

it('a certificate of another authority', async () => {
  const cluster = await started({ tls: true })
  const [own, foreign] = [join(cluster.root, 'tls'), join(cluster.root, 'foreign')]
  await quorate(['pki', '--dir', foreign, '--nodes', 'n3'])
  for (const name of ['n3.crt', 'n3.tls.key'])
    copyFileSync(join(foreign, name), join(own, `foreign-${name}`))
  await cluster.node('n3').stop('SIGKILL')
  cluster.node('n3').start({
    flags: [
      ...['--peer-cert-file', join(own, 'foreign-n3.crt')],
      ...['--peer-key-file', join(own, 'foreign-n3.tls.key')],
    ],
  })
  await statusNames(cluster, {
    what: /n3 cannot be reached/,
    cause: /not signed by an authority that we trust/,
    next: /certificates from the same CA/,
  })
  await expectCutOff(cluster)
})

it('a network that drops large packets', async () => {
  const cluster = await prepared()
  const n3 = cluster.node('n3')
  const [inner] = await freePorts(1)
  // Like TCP, which sends a lost packet again and again, it delivers nothing behind one.
  const proxy = createServer((caller) => {
    const callee = connect(inner!, '127.0.0.1')
    let isStuck = false
    caller.on('data', (bytes) => {
      isStuck ||= bytes.length > 20_000
      if (!isStuck) callee.write(bytes)
    })
    callee.pipe(caller)
    for (const socket of [caller, callee])
      socket.on('error', () => {}).on('close', () => [caller.destroy(), callee.destroy()])
  }).listen(n3.peerPort, '127.0.0.1')
  onTestFinished(() => void proxy.close())
  cluster.node('n1').start({ flags: ['--leader-priority', '1'] })
  cluster.node('n2').start()
  n3.start({ flags: ['--listen-peer-urls', `http://127.0.0.1:${inner}`] })
  await ready(cluster)
  await cluster.until('n1 leads', async () => (await cluster.leader()) === 'n1' || null)
  await cluster.client.put('large', 'x'.repeat(100_000))
  await statusNames(cluster, {
    what: /n3 cannot be reached/,
    cause: /open, and break/,
    next: /MTU/,
  })
  expect(await alertsNow(cluster)).toContain('QuoratePeerUnreachable')
})

it('a follower that gets no entries', async () => {
  const cluster = await started({ flags: ['--enable-fault-injection'] })
  const leader = await cluster.leader()
  const follower = cluster.names.find((name) => name !== leader)!
  await run(cluster, 'partition', leader, follower)
  await cluster.client.put('key', 'value')
  const what = new RegExp(`${follower} lacks committed entries`)
  await statusNames(cluster, { what, cause: /injected partition/, next: /quorate heal/ })
  expect(await alertsNow(cluster)).toContain('QuorateMemberBehind')
  await run(cluster, 'heal')
  await recovers(cluster)
})

it.each([
  ['at a first start', [], /waiting for n2, n3/],
  ['with --auto-join', ['--auto-join', '--insecure'], /waiting to join/],
])('a node that waits for the others %s', async (_, flags, cause) => {
  const cluster = await prepared({ secret: true })
  cluster.node('n1').start({ flags })
  await statusNames(cluster, {
    what: /n1 has not joined a cluster yet/,
    cause,
    next: /start the other/,
  })
  expect(await alertsNow(cluster)).toContain('QuorateNotJoined')
})

it('a member whose peers have begun another cluster', async () => {
  const cluster = await prepared({ secret: true, flags: ['--insecure'] })
  for (const node of cluster.nodes) node.start()
  await ready(cluster)
  for (const node of cluster.nodes) await node.stop('SIGTERM')
  cluster.node('n2').start({ flags: ['--auto-join', '--force-new-cluster'] })
  cluster.node('n1').start({ flags: ['--auto-join'] })
  const sign = { what: /n1 is left behind/, cause: /n2 belongs to another/, next: /directory away/ }
  await statusNames(cluster, sign)
  expect(await alertsNow(cluster)).toContain('QuorateOtherCluster')
})

it('a member with another state machine', async () => {
  const cluster = await prepared({ nodes: 2 })
  const [n1, n2] = cluster.nodes
  n1!.start()
  const peers = { n1: `127.0.0.1:${n1!.peerPort}`, n2: `127.0.0.1:${n2!.peerPort}` }
  const machine = Object.assign(new Notes(), { identity: { name: 'notes', version: 1 } })
  const options = { name: 'n2', peers, listenPeer: peers.n2, dataDir: n2!.dataDir, log: SILENT }
  const other = await createNode({ ...options, machine })
  onTestFinished(() => other.close())
  const sign = { what: /the same state machine/, cause: /"notes"/, next: /the same application/ }
  await statusNames(cluster, sign)
  expect(await alertsNow(cluster)).toContain('QuorateOtherMachine')
})

it('a member that was added and never starts', async () => {
  const cluster = await started()
  await run(cluster, 'member', 'add', 'n4', '--learner', '--peer-urls', cluster.add('n4').peerUrl)
  const sign = { what: /new member at .* has not joined/, cause: /has not started/, next: /remove/ }
  const { stdout } = await statusNames(cluster, sign)
  expect(await alertsNow(cluster)).toContain('QuorateNotJoined')
  const advised = /`quorate (member remove \w+)`/.exec(stdout)![1]!
  expect(await run(cluster, ...advised.split(' '))).toMatchObject({ code: 0 })
  await recovers(cluster)
})

it('a wiped node that has begun a cluster of its own', async () => {
  const cluster = await started()
  const n3 = cluster.node('n3')
  await n3.stop('SIGKILL')
  rmSync(n3.dataDir, { recursive: true })
  n3.start({ flags: ['--initial-cluster', `n3=${n3.peerUrl}`] })
  await statusNames(cluster, { what: /2 clusters/, cause: /another has/, next: /stop the node/ })
  await statusNames(cluster, { what: /n3 cannot be reached/, cause: /refused/, next: /compare/ })
  expect(await alertsNow(cluster)).toEqual(['QuoratePeerUnreachable', 'QuorateSecondCluster'])
})

it('--bootstrap stays set, and the first node begins a second cluster after a lost disk', async () => {
  const cluster = await prepared({ secret: true, nodes: 1, flags: ['--auto-join'] })
  const n1 = cluster.node('n1')
  n1.start({ flags: ['--bootstrap'] })
  const flag = {
    what: /n1 may bootstrap a second/,
    cause: /--bootstrap/,
    next: /remove that setting/,
  }
  await statusNames(cluster, flag)
  expect(await alertsNow(cluster)).toEqual(['QuorateBootstrapSet'])
  const others = [cluster.add('n2'), cluster.add('n3')]
  for (const node of others) node.start()
  await cluster.until('three voters', async () => {
    const { voters, votersOutgoing } = (await cluster.statusOf('n3'))?.configuration ?? {}
    return (voters?.length === 3 && votersOutgoing?.length === 0) || null
  })
  await cluster.converged()
  for (const node of cluster.nodes) await node.stop('SIGKILL')
  rmSync(n1.dataDir, { recursive: true })
  await n1.restart({ flags: ['--bootstrap'] })
  for (const node of others) node.start()
  const second = { what: /a second cluster uses/, cause: /another cluster/, next: /Stop the nodes/ }
  await statusNames(cluster, second)
  expect(await alertsNow(cluster)).toContain('QuorateSecondCluster')
  await n1.stop('SIGKILL')
  rmSync(n1.dataDir, { recursive: true })
  n1.start({ flags: [`--initial-cluster=${cluster.node('n3').initialCluster}`] })
  await recovers(cluster)
})

it('all nodes are gone', async () => {
  const cluster = await started()
  for (const node of cluster.nodes) await node.stop('SIGKILL')
  const sign = { what: /no node reports/, cause: /connection refused/, next: /start its nodes/ }
  expect(await statusNames(cluster, sign)).toMatchObject({ code: 3 })
  expect(await alertsNow(cluster)).toEqual(['QuorateClusterDown', 'QuorateNodeDown'])
  // Without pods, Prometheus has no target either.
  expect(await alertsIn(cluster, [new Map()])).toEqual(['QuorateClusterDown'])
})

it('a replica that has left its view alone', async () => {
  const cluster = await started({ protocol: 'pbft', nodes: 4, flags: ['--enable-fault-injection'] })
  const n4 = cluster.endpoint('n4')
  const isActive = async () => (await cluster.statusOf('n4'))?.pbft?.active
  const client = new EtcdClient({ endpoints: [n4] })
  onTestFinished(() => client.close())
  await client.put('key', 'first')
  // It hears the others, but they never get its request.
  async function leave() {
    await cluster.client.setPartition(n4, ['n1', 'n2', 'n3'])
    const put = client.put('key', 'value', { timeoutMs: POLL.timeout })
    await expect.poll(isActive, POLL).toBe(false)
    await cluster.client.setPartition(n4, [])
    await put
  }
  await leave()
  await expect.poll(isActive, POLL).toBe(true)
  await leave()
  await statusNames(cluster, {
    what: /n4 does not vote/,
    cause: /left the view of n2 alone/,
    next: /restart n2/,
  })
  expect(await alertsNow(cluster)).toEqual(['QuorateReplicaNotVoting'])
  await cluster.node('n2').stop('SIGTERM')
  cluster.node('n2').start()
  await recovers(cluster)
  expect(await isActive()).toBe(true)
})
