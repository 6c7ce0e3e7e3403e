/** What nodes report as wrong. test/suites/troubles makes each problem, and checks the alerts too. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { SILENT } from '../../src/base/log.js'
import { runHere } from '../unit/cli/run.js'
import { quorate, testCluster } from './support/cluster.js'
import { embedded, POLL } from './support/embedded-nodes.js'

const NAMES = ['n1', 'n2', 'n3']

it('a root password turns prepared users on, unless it may have been ignored before', async () => {
  const cluster = await testCluster({ nodes: 1 })
  onTestFinished(() => cluster.close())
  const node = cluster.node('n1')
  const run = (line: string) => runHere([...line.split(' '), '--endpoints', node.endpoint])
  for (const line of [
    'user add web:secret',
    'role add app',
    'role grant-permission app readwrite /app/ --prefix',
    'user grant-role web app',
  ])
    expect(await run(line)).toMatchObject({ code: 0 })
  const file = join(cluster.root, 'password')
  writeFileSync(file, 'secret\n', { mode: 0o600 })
  const withPassword = { flags: ['--initial-root-password-file', file] }

  // As 0.4.0 leaves it, which does not record whether it had the flag.
  await node.stop('SIGTERM')
  const identity = join(node.dataDir, 'node.json')
  const { ranWithoutPassword: _, ...older } = JSON.parse(readFileSync(identity, 'utf8'))
  writeFileSync(identity, JSON.stringify(older))
  await node.restart(withPassword)
  expect(await run('get key')).toMatchObject({ code: 0 })
  await expect
    .poll(() => run('status --check'), POLL)
    .toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^CRITICAL: authentication is disabled/),
    })

  await node.restart()
  await node.restart(withPassword)
  expect(await run('get key')).toMatchObject({ code: 6 })
  expect(await run('status --check --user root:secret')).toMatchObject({ code: 0 })
})

it('a port that only the root password protects never serves an open store after a start', async () => {
  const cluster = await testCluster({ nodes: 1, tls: true })
  onTestFinished(() => cluster.close())
  const node = cluster.node('n1')
  const url = `https://${node.endpoint.replace('https://', '')}`
  const run = (line: string) =>
    runHere([...line.split(' '), '--endpoints', url, '--cacert', String(cluster.tls?.caFile)])
  const file = join(cluster.root, 'password')
  writeFileSync(file, 'secret\n', { mode: 0o600 })
  const flags = [
    ...['--initial-root-password-file', file, '--trusted-ca-file=', '--client-cert-auth=false'],
    ...[
      '--listen-client-urls',
      url.replace('127.0.0.1', '0.0.0.0'),
      '--advertise-client-urls',
      url,
    ],
  ]
  await node.restart({ flags })
  expect(await run('auth disable --user root:secret')).toMatchObject({ code: 0 })
  expect(await run('put key value')).toMatchObject({ code: 0 })

  await node.stop('SIGTERM')
  const refused = await quorate(['serve', ...node.flags, ...flags])
  expect(refused).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('Start with --insecure'),
  })

  await node.restart({ flags: [...flags, '--insecure'] })
  expect(await run('auth enable')).toMatchObject({ code: 0 })
  await node.restart({ flags })
  expect(await run('get key')).toMatchObject({ code: 6 })
  expect(await run('get key --user root:secret')).toMatchObject({ code: 0 })
})

it('status, warnings and metrics report full disks, and the lead stays', {
  tags: 'long',
}, async () => {
  const { start } = await embedded(3, 'raft', true)
  const limits = { diskReserveBytes: Number.MAX_SAFE_INTEGER }
  const options = { limits, listenClient: '127.0.0.1:0', log: SILENT }
  const nodes = await Promise.all(NAMES.map((name) => start(name, options)))
  const [node] = nodes
  await expect
    .poll(() => node!.status().warnings?.join(), POLL)
    .toMatch(/NOSPACE.*disk of n1 is full, so/)
  const { term } = node!.status()
  await expect(node!.client.put('key', 'value')).rejects.toThrow('space')
  const metrics = await node!.metrics()
  expect(metrics).toMatch(/^quorate_problem\{kind="disk-full"\} 1$/m)
  expect(metrics).toMatch(/^quorate_alarm\{type="NOSPACE"\} 1$/m)
  expect(metrics).toMatch(/^etcd_server_proposals_failed_total [1-9]/m)
  const { stdout } = await runHere(['status', '--cluster', '--endpoints', node!.clientEndpoint!])
  expect(stdout.match(/^CRITICAL/gm)).toHaveLength(4)
  const health = await runHere(['endpoint', 'health', '--endpoints', node!.clientEndpoint!])
  expect(health).toMatchObject({ code: 1, stdout: expect.stringContaining('NOSPACE') })
  // A full leader looks for a successor every ten seconds.
  await sleep(11_000)
  expect(nodes.map((one) => one.status().term)).toEqual([term, term, term])
})

it('a backup that was sent but not saved counts as failed on all members', async () => {
  const { start, root } = await embedded(3, 'raft', true)
  const options = { listenClient: '127.0.0.1:0', log: SILENT }
  const [n1, n2, n3] = await Promise.all(NAMES.map((name) => start(name, options)))
  await n1!.client.put('key', 'value')
  // The file is complete, and cannot take the name of a folder.
  await expect(n1!.backup(join(root, 'n2'))).rejects.toThrow('cannot be written')
  await expect.poll(() => n2!.status().warnings?.join(), POLL).toMatch('last backup has failed')
  expect(await n1!.metrics()).not.toMatch(/^quorate_last_backup_age_seconds /m)
  const save = (path: string) =>
    runHere(['snapshot', 'save', path, '--endpoints', n3!.clientEndpoint!])
  expect(await save(join(root, 'backup.db'))).toMatchObject({ code: 0 })
  await expect.poll(() => n1!.status().warnings, POLL).toEqual([])
  expect(await save(join(root, 'none', 'backup.db'))).toMatchObject({ code: 2 })
  await expect.poll(() => n1!.status().warnings?.join(), POLL).toMatch('there is no directory')
})

it('endpoints of two clusters fail the check', async () => {
  const clusters = await Promise.all([embedded(1, 'raft', true), embedded(1, 'raft', true)])
  const options = { listenClient: '127.0.0.1:0', log: SILENT }
  const nodes = await Promise.all(clusters.map(({ start }) => start('n1', options)))
  for (const node of nodes) await node.client.put('key', 'value')
  const endpoints = nodes.map(({ clientEndpoint }) => clientEndpoint).join()
  expect(await runHere(['status', '--check', 'critical', '--endpoints', endpoints])).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/^CRITICAL: the endpoints belong to 2 clusters/),
  })
})
