/** One script runs on etcd and on `bin/etcd`, and the same `jq` filters read both logs. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { present } from '../../../src/base/assert.js'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { QUORATE } from '../../../src/cli/local/node.js'
import type { LocalProcess } from '../../../src/cli/local/process.js'
import { freePorts } from '../../support/ports.js'
import { startProgram } from './support/etcdctl.js'
import { BIN_ETCD, ctl, READY, run, stoppedCluster } from './support/programs.js'

/** etcd 3.4 needs flags for the format and the slow requests that later versions log by default. */
const PROGRAMS: readonly (readonly [string, string, string[]])[] = [
  ['etcd', 'etcd', ['--logger=zap', '--log-level=debug']],
  ['bin/etcd', BIN_ETCD, []],
]

const jq = async (filter: string, log: string) =>
  (await run('jq', ['-r', filter], log)).split('\n').filter((line) => line !== '')

const MALFORMED = `select((.level | IN("debug", "info", "warn", "error"))
  and (.ts | test("^\\\\d{4}-\\\\d\\\\d-\\\\d\\\\dT[0-9:]{8}\\\\.\\\\d+(Z|[+-]\\\\d{4})$"))
  and (.caller | test("^[^/]+/[^/]+:\\\\d+$")) and (.msg | length > 0) | not)`
const LEADERS = `.msg | capture("^raft.node: [0-9a-f]+ (elected leader|changed leader from [0-9a-f]+ to) (?<id>[0-9a-f]+) at term").id`
const LOST = `.msg | capture("^raft.node: [0-9a-f]+ lost leader (?<id>[0-9a-f]+) at term").id`
const SLOW_SYNC = `select(.msg == "slow fdatasync") | [.level, ."expected-duration", (.took | test("^[0-9.]+s$"))] | join(" ")`
const SLOW_REQUEST = `select(.msg == "request stats" and (."time spent" | test("^[0-9.]+s$"))) | ."response type"`
const REJECTED = `select(.msg | startswith("rejected connection")) | [.level, (."remote-addr" | split(":")[0]), (.error | split(" (")[0])] | join(" ")`
const COMPACTED = `select(.msg == "finished scheduled compaction" and has("took")) | ."compact-revision"`

it.each(PROGRAMS)('%s logs an election and a lost leader', async (_, program, more) => {
  const cluster = await stoppedCluster()
  const { nodes } = cluster
  const members = nodes.map((node) => node.start({ program, flags: more }))
  await Promise.all(members.map((member) => member.logs(READY)))
  const ids = await Promise.all(
    nodes.map(async (node) => (await ctl(node, 'endpoint', 'status')).split(', ')),
  )
  const at = ids.findIndex((status) => status[4] === 'true')
  const [leader, follower] = [present(members[at]), present(members[(at + 1) % 3])]
  const leaderId = ids[at]?.[1]
  await expect.poll(async () => (await jq(LEADERS, follower.log)).at(-1)).toBe(leaderId)
  await Promise.all([leader.stop('SIGKILL'), members[(at + 2) % 3]?.stop('SIGKILL')])
  await expect.poll(async () => (await jq(LOST, follower.log)).at(-1)).toBe(leaderId)
  expect(await jq('.msg', leader.log)).toContainEqual(
    expect.stringMatching(`^${leaderId} became leader at term \\d+$`),
  )
  await follower.stop('SIGKILL')
  for (const member of members) expect(await jq(MALFORMED, member.log)).toEqual([])
})

it.each(PROGRAMS)(
  '%s logs a slow disk, a rejected client and a compaction',
  async (_, program, more) => {
    const cluster = await stoppedCluster({ nodes: 1 })
    const node = cluster.node('n1')
    const secure = `https://127.0.0.1:${await freePorts(1)}`
    const pki = join(cluster.root, 'pki')
    await run(QUORATE, ['pki', '--nodes', 'n1=127.0.0.1', '--clients', 'c', '--dir', pki])
    const member = cluster.spawn(program, [
      ...[...node.flags, ...more, '--listen-client-urls', `${node.clientUrl},${secure}`],
      ...['--cert-file', join(pki, 'n1.crt'), '--key-file', join(pki, 'n1.tls.key')],
      ...['--trusted-ca-file', join(pki, 'ca.crt')],
    ])
    const found = (filter: string) => expect.poll(() => jq(filter, member.log))
    await member.logs(READY)
    for (const value of ['1', '2']) await ctl(node, 'put', 'k', value)
    await ctl(node, 'compaction', '3')
    await found(COMPACTED).toEqual(['3'])

    const withoutCertificate = ['--endpoints', secure, '--cacert', join(pki, 'ca.crt')]
    const refused = startProgram('etcdctl', [...withoutCertificate, 'get', 'k'])
    await found(REJECTED).toContain("warn 127.0.0.1 tls: client didn't provide a certificate")
    refused.child.kill()

    const slow = await slowDown(cluster, member)
    // It times out if other syncs are before its own, and is logged in either case.
    await ctl(node, 'put', 'k', 'slow').catch(() => {})
    await slow.stop('SIGTERM')
    await found(SLOW_SYNC).toContain('warn 1s true')
    await found(SLOW_REQUEST).toContain('/etcdserverpb.KV/Put')
    await member.stop('SIGTERM')
    expect(await jq('select(.msg == "received signal; shutting down").signal', member.log)).toEqual(
      ['terminated'],
    )
    expect(await jq(MALFORMED, member.log)).toEqual([])
  },
)

/**
 * Each fdatasync of the member takes 2 s more, until the result is stopped. That is well above the
 * limit, because a node subtracts the delays of its event loop, and strace causes some.
 */
async function slowDown(cluster: LocalCluster, { child }: LocalProcess): Promise<LocalProcess> {
  const delay = ['-e', 'trace=fdatasync', '-e', 'inject=fdatasync:delay_enter=2000000']
  const strace = cluster.spawn('strace', ['-f', '-p', String(child.pid), ...delay])
  await strace.logs('attached')
  return strace
}

it('bin/etcd writes the console form, from a level on, to a file that is rotated', async () => {
  const cluster = await stoppedCluster({ nodes: 1 })
  const node = cluster.node('n1')
  const file = join(cluster.root, 'logs/etcd.log')
  const flags = [
    ...[...node.flags, '--log-format=console', '--log-level=warn', `--log-outputs=stdout,${file}`],
    ...['--enable-log-rotation', '--log-rotation-config-json={"maxsize":1}', '--max-snapshots=3'],
    '--experimental-warning-unary-request-duration=1µs',
  ]
  await run('sh', ['-c', 'mkdir "$0/logs" && head -c 1048570 /dev/zero > "$1"', cluster.root, file])
  const member = cluster.spawn(BIN_ETCD, flags)
  await ctl(node, 'put', 'k', 'v')
  await member.stop('SIGTERM')
  const text = readFileSync(file, 'utf8')
  expect(text).toBe(member.log)
  expect(text).toMatch(/^\S+\twarn\t\S+:\d+\trequest stats\t\{"start time": ".+\/Put"\}$/m)
  expect(text).toContain('\t--max-snapshots is deprecated in 3.6')
  expect(text).not.toContain('\tinfo\t')
  expect(readdirSync(join(cluster.root, 'logs')).sort()).toEqual([
    expect.stringMatching(/^etcd-[0-9T.-]{23}\.log$/),
    'etcd.log',
  ])
})

it('bin/etcd logs why it cannot start as JSON too', async () => {
  const cluster = await stoppedCluster({ nodes: 1 })
  const { flags } = cluster.node('n1')
  await cluster.spawn(BIN_ETCD, flags).logs(READY)
  const second = cluster.spawn(BIN_ETCD, flags)
  expect(await second.ended).toBe(7)
  expect(await jq('select(.level == "fatal").error', second.log)).toHaveLength(1)
})
