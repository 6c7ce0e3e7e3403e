/** `bin/etcd` on Unix sockets, and with members from DNS records or a discovery service. */
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { present } from '../../../src/base/assert.js'
import { type LocalNode, QUORATE } from '../../../src/cli/local/node.js'
import { startDns } from './support/dns.js'
import { BIN_ETCD, ctl, READY, run, stoppedCluster } from './support/programs.js'

/** The flags of a member without `--initial-cluster`. */
function discovering({ flags }: LocalNode, ...more: string[]): string[] {
  return [...flags.toSpliced(flags.indexOf('--initial-cluster'), 2), ...more]
}

it.each(['unix', 'unixs'])('a cluster runs on %s:// URLs, also after a crash', async (scheme) => {
  const cluster = await stoppedCluster()
  const pki = join(cluster.root, 'pki')
  const names = ['n1', 'n2', 'n3']
  const hosts = names.map((name) => `${name}=localhost`).join()
  await run(QUORATE, ['pki', '--nodes', hosts, '--clients', 'c', '--dir', pki])
  const files = (prefix: string, name: string) => [
    ...[
      `--${prefix}cert-file`,
      join(pki, `${name}.crt`),
      `--${prefix}key-file`,
      join(pki, `${name}.tls.key`),
    ],
    ...[`--${prefix}trusted-ca-file`, join(pki, 'ca.crt')],
  ]
  // One is relative, as in etcd's own tests, and one is not.
  const clientUrl = (i: number) => `${scheme}://localhost:${i}`
  const peerUrl = (i: number) => `${scheme}://${cluster.root}/peer${i}.sock`
  const start = (name: string, i: number) =>
    cluster.spawn(BIN_ETCD, [
      ...[
        '--name',
        name,
        '--initial-cluster',
        names.map((one, at) => `${one}=${peerUrl(at)}`).join(),
      ],
      ...['--listen-client-urls', clientUrl(i), '--advertise-client-urls', clientUrl(i)],
      ...['--listen-peer-urls', peerUrl(i), '--initial-advertise-peer-urls', peerUrl(i)],
      ...(scheme === 'unix' ? [] : [...files('', name), ...files('peer-', name)]),
    ])
  const tls = ['--cacert=pki/ca.crt', '--cert=pki/c.crt', '--key=pki/c.tls.key']
  const ask = (program: string, i: number, ...args: string[]) =>
    run('env', [
      '-C',
      cluster.root,
      program,
      '--endpoints',
      clientUrl(i),
      ...(scheme === 'unix' ? [] : tls),
      ...args,
    ])
  const members = names.map(start)
  await Promise.all(members.map((member) => member.logs(READY)))
  await ask('etcdctl', 0, 'put', 'k', 'v')
  await ask(QUORATE, 1, 'put', 'k', 'w')
  expect(await ask('etcdctl', 1, 'member', 'list')).toContain(`n3, ${peerUrl(2)}, ${clientUrl(2)}`)

  const twin = cluster.spawn(BIN_ETCD, [
    '--name=twin',
    '--data-dir=twin-data',
    '--listen-client-urls=unix://localhost:2',
    '--listen-peer-urls=unix://twin',
  ])
  expect(await twin.ended).toBe(2)
  await members[2]?.stop('SIGKILL')
  await start('n3', 2).logs(READY)
  expect(await ask('etcdctl', 2, 'get', 'k')).toBe('k\nw\n')
})

it('members find each other in DNS records, and restart without them', async () => {
  const cluster = await stoppedCluster()
  const { nodes } = cluster
  const dns = await startDns()
  const [first, third] = [present(nodes[0]), present(nodes[2])]
  const start = (node: LocalNode) =>
    cluster.spawn(
      BIN_ETCD,
      discovering(node, '--discovery-srv=example.test', '--discovery-srv-name=a'),
      dns.env,
    )
  const early = start(first)
  expect(await early.ended).toBe(2)
  expect(early.log).toContain('there are no SRV records')

  const ports = nodes.map(({ peerPort }) => peerPort)
  dns.records.set('_etcd-server-a._tcp.example.test', ports)
  const members = nodes.map(start)
  await Promise.all(members.map((member) => member.logs(READY)))
  await ctl(first, 'put', 'k', 'v')
  expect(await ctl(first, 'member', 'list')).toContain(`, http://localhost:${ports[2]}, `)

  dns.records.clear()
  await members[2]?.stop('SIGTERM')
  await start(third).logs(READY)
  expect(await ctl(third, 'get', 'k')).toBe('k\nv\n')
})

it('members find each other through etcd as a discovery service', async () => {
  const cluster = await stoppedCluster()
  const { nodes } = cluster
  const service = (await stoppedCluster({ program: 'etcd', nodes: 1 })).node('n1')
  service.start()
  const flags = ['--discovery-token=t', `--discovery-endpoints=${service.clientUrl}`]
  const start = (node: LocalNode) => cluster.spawn(BIN_ETCD, discovering(node, ...flags))
  const extra = cluster.add('n4')
  const unsized = start(extra)
  expect(await unsized.ended).toBe(2)
  expect(unsized.log).toContain('/_etcd/registry/t/_config/size')

  await ctl(service, 'put', '/_etcd/registry/t/_config/size', '3')
  await Promise.all(nodes.map((node) => start(node).logs(READY)))
  const listed = await ctl(present(nodes[0]), 'member', 'list')
  expect(listed.match(/\bn\d\b/g)?.sort()).toEqual(['n1', 'n2', 'n3'])
  const full = start(extra)
  expect(await full.ended).toBe(2)
  expect(full.log).toContain('cluster is full')
})

it("answers as etcd 3.6's own tests expect", async () => {
  const cluster = await stoppedCluster()
  const { nodes } = cluster
  const first = present(nodes[0])
  const members = nodes.map((node) => node.start())
  await Promise.all(members.map((member) => member.logs(READY)))
  await members[2]?.stop('SIGTERM')
  await ctl(first, 'role', 'add', 'r')
  await ctl(first, 'member', 'add', 'n4', '--learner', '--peer-urls=unix://n4:1')
  for (const args of ['put a 1', 'put b 1', 'del b', 'compaction 3'])
    await ctl(first, ...args.split(' '))
  const metrics = await (await fetch(`${first.clientUrl}/metrics`)).text()
  expect(metrics).toMatch(/^etcd_debugging_mvcc_keys_total 1$/m)
  expect(metrics).toMatch(/^etcd_debugging_auth_revision 2$/m)
  expect(metrics).toMatch(/^etcd_debugging_mvcc_db_compaction_last \d{10}$/m)
  expect(metrics.match(/^etcd_network_known_peers\{.+ 1$/gm)).toHaveLength(3)
  const secure = cluster.spawn(BIN_ETCD, ['--listen-metrics-urls=https://localhost:1'])
  expect(await secure.ended).toBe(2)
  expect(secure.log).toContain('client TLS key/cert (--cert-file, --key-file) must be provided')
})
