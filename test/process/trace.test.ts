/** `--trace` on real clusters. An injected delay is a lower bound, so a busy machine cannot fail a test. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { LocalCluster } from '../../src/cli/local/cluster.js'
import { traceLines } from '../../src/cli/trace/lines.js'
import { EtcdClient } from '../../src/client/index.js'
import { encodePut, putRequest } from '../../src/client/kv.js'
import type { CommandTrace } from '../../src/diagnostics/trace/trace.js'
import { type ClusterOptions, quorate, testCluster } from './support/cluster.js'

const DELAY_MS = 300
const execArgv = [
  '--require',
  join(import.meta.dirname, '../suites/browser/support/node-faults.cjs'),
]

let cluster: LocalCluster

function useCluster(options: ClusterOptions): void {
  beforeAll(async () => {
    cluster = await testCluster({ execArgv, dumpLogsOnFailure: false, ...options })
    await cluster.healthy()
  })
  afterAll(() => cluster.close())
}

function run(args: readonly string[], input = '') {
  const [command = '', ...rest] = args
  const flags = ['--endpoints', cluster.endpoints.join(), '--command-timeout', '20s']
  return quorate([command, '--trace', ...flags, ...rest], { input })
}

async function tracePut(...flags: string[]) {
  const { code, stdout } = await run(['put', 'key', 'value', '--json', ...flags])
  const trace: CommandTrace = JSON.parse(stdout).trace
  const { steps, missing } = (trace.command ?? trace.opening)!
  const at = (node: string, kind: string) =>
    steps.find((one) => one.node === node && one.kind === kind)!
  return { code, trace, steps, missing, at, text: traceLines(trace).join('\n') }
}

async function block(name: string, peers: readonly string[]): Promise<void> {
  await cluster.client.setPartition(cluster.endpoint(name), peers)
  onTestFinished(() => cluster.client.setPartition(cluster.endpoint(name), []))
}

async function roles(): Promise<[leader: string, string, string, ...string[]]> {
  const leader = await cluster.leader()
  return [leader, ...(cluster.names.filter((name) => name !== leader) as [string, string])]
}

describe('a trace over Raft', () => {
  // The leader outlasts its partition.
  useCluster({ electionTimeoutMs: 10_000, flags: ['--heartbeat-interval', '100'] })

  it('shows a cut-off leader as a missing quorum, also for the first command of a cluster', async () => {
    const [leader, a, b] = await roles()
    await block(leader, [a, b])
    const { code, missing, text } = await tracePut(
      '--endpoints',
      cluster.endpoint(leader),
      '--command-timeout',
      '1s',
    )
    expect([3, 4]).toContain(code)
    expect(missing.find(({ node }) => node === leader)).toMatchObject({
      state: 'no-quorum',
      awaited: [a, b],
    })
    expect(text).toMatch(/^The session did not open/)
    expect(text).toContain(`${a} (dropped by SetPartition)`)
    expect(text).toMatch(new RegExp(`${b} +does not have entry`))
    expect(text).not.toContain('committed')
  })

  it('follows the result of each command, and precedes its error', async () => {
    const hex = Buffer.from(encodePut(putRequest('raw', '1'))).toString('hex')
    const [del, txn, submit, failed, query] = await Promise.all([
      run(['del', 'absent']),
      run(['txn'], '\nput a 1\n\n\n'),
      run(['submit', '--hex', hex]),
      run(['put', 'a', '1', '--lease', '99']),
      run(['submit', '--query', 'x']),
    ])
    for (const { stdout } of [del, txn, submit, failed]) {
      expect(stdout).toMatch(/SubmitCommand to.*received as leader.*committed by.*reply from/s)
      expect(new Set(stdout.match(/entry \d+/g)).size).toBe(1)
    }
    expect([del, txn].map(({ stdout }) => stdout.split('\n')[0])).toEqual(['0', 'SUCCESS'])
    expect([del, txn, submit, failed, query].map(({ code }) => code)).toEqual([0, 0, 0, 2, 2])
    expect(failed.stderr).toContain('lease not found')
    expect(query.stderr).toContain('omit --query')
  })

  it('shows a delayed link on that link, in its direction', async () => {
    const [leader, slow, other] = await roles()
    await block(leader, [other])
    const delay = {
      loss: 0,
      duplication: 0,
      reorder: 0,
      delayMinMs: DELAY_MS,
      delayMaxMs: DELAY_MS,
    }
    await cluster.client.setFaults(cluster.endpoint(leader), [{ nodeId: slow, ...delay }])
    onTestFinished(() => cluster.client.setFaults(cluster.endpoint(leader), []))
    const { steps, at, missing } = await tracePut()
    const sends = steps.flatMap(({ message, to }) => (message === 'AppendEntries' ? to! : []))
    const { sentMs, arrivedMs } = sends.find(({ node }) => node === slow)!
    expect(arrivedMs! - sentMs).toBeGreaterThan(0.9 * DELAY_MS)
    expect(at(leader, 'committed').quorum).toEqual([leader, slow].sort())
    expect(missing).toContainEqual(expect.objectContaining({ node: other, state: 'absent' }))
  })

  it('shows a slow disk at that sync', async () => {
    const [leader, slow, other] = await roles()
    await block(leader, [other])
    const file = join(cluster.node(slow).dataDir, 'slow-disk')
    writeFileSync(file, String(DELAY_MS))
    onTestFinished(() => rmSync(file))
    const { at } = await tracePut()
    expect(at(slow, 'synced').waitedMs).toBeGreaterThan(0.9 * DELAY_MS)
    expect(at(slow, 'sent').atMs).toBeGreaterThanOrEqual(at(slow, 'synced').atMs)
    expect(at(leader, 'committed').atMs).toBeGreaterThan(at(slow, 'synced').atMs)
  })

  it('shows the partition of a follower to which a new leader sends no entries', async () => {
    const [, next, cut] = await roles()
    await cluster.converged()
    await block(next, [cut])
    await cluster.client.transferLeadership(next)
    await cluster.until(
      'the new leader',
      async () => (await cluster.statusOf(next))?.role === 'leader' || null,
    )
    expect((await tracePut()).text).toContain(`probe to ${cut} (dropped by SetPartition)`)
  })

  it('shows a node as unknown if it does not answer or does not record', async () => {
    const [leader, killed, unrecorded] = await roles()
    await cluster.node(unrecorded).restart({ flags: ['--recorder-bytes', '0'] })
    await cluster.converged()
    await cluster.node(killed).stop('SIGKILL')
    const { code, missing, at } = await tracePut()
    expect([code, at(leader, 'committed').quorum]).toEqual([0, [leader, unrecorded].sort()])
    expect(missing.map(({ node, text }) => `${node} ${text}`)).toEqual([
      `${killed} unknown: it does not answer`,
      `${unrecorded} unknown: it runs with --recorder-bytes 0`,
    ])
  })

  it('needs the role root, and sends nothing without it', async () => {
    const [{ leader = '' } = {}] = await cluster.status()
    const { clientUrl, endpoint } = cluster.node(leader)
    const post = (path: string, body: object) =>
      fetch(`${clientUrl}/v3/auth/${path}`, { method: 'POST', body: JSON.stringify(body) })
    for (const name of ['root', 'ann']) {
      await post('user/add', { name, password: 'secret' })
      await post('role/add', { name })
      await post('user/grant', { user: name, role: name })
    }
    await post('role/grant', { name: 'ann', perm: { permType: 'READWRITE', key: btoa('own') } })
    await post('enable', {})
    const denied = await run(['put', 'own', '1', '--user', 'ann:secret'])
    expect([denied.code, denied.stdout]).toEqual([6, ''])
    for (const flags of [[], ['--user', 'root:wrong']]) {
      const { code, stdout } = await run(['put', 'own', '1', '--endpoints', endpoint, ...flags])
      expect([code, stdout]).toEqual([6, 'The command was not sent.\n'])
    }
    const ann = new EtcdClient({ endpoints: [endpoint], user: { name: 'ann', password: 'secret' } })
    onTestFinished(() => ann.close())
    expect(await ann.get('own')).toBeNull()
    expect((await tracePut('--user', 'root:secret')).text).toContain('committed by')
  })
})

describe('a trace over PBFT', () => {
  useCluster({ protocol: 'pbft', electionTimeoutMs: 1_000 })

  it('shows the answer of each replica whose reply the client has accepted', async () => {
    const { at } = await tracePut()
    const answers = at('(client)', 'accepted').quorum!.map((name) => at(name, 'answered')?.text)
    expect(new Set(answers)).toEqual(new Set(['answered']))
  })

  it('shows that a replica executes the command before it replies', async () => {
    const { at, steps } = await tracePut()
    for (const name of at('(client)', 'accepted').quorum!) {
      const kinds = steps.filter(({ node }) => node === name).map(({ kind }) => kind)
      const order = kinds.filter((kind) => kind === 'applied' || kind === 'answered')
      expect(order.slice(0, 2)).toEqual(['applied', 'answered'])
    }
  })

  it('shows a silent primary as a view change, and who made each quorum', async () => {
    const [primary, ...backups] = await roles()
    await cluster.client.setByzantine(cluster.endpoint(primary), ['silent'])
    const { code, trace, steps, at, text } = await tracePut()
    expect(code).toBe(0)
    expect(text).toMatch(
      /timed out waiting for the primary.*began the view change.*became the primary/s,
    )
    // Replicas that have a forwarded request already keep it from their cores.
    const forwarded = trace.opening!.steps.find(({ message }) => message === 'Forward')
    expect(forwarded?.to?.[0]).toMatchObject({ node: primary, fate: 'arrived' })
    const own = [...trace.opening!.steps, ...steps].filter(({ node }) => node === primary)
    expect(own.map(({ kind }) => kind)).toContain('appended')
    expect(own.map(({ kind }) => kind)).not.toContain('sent')
    const { quorum = [] } = at('(client)', 'accepted')
    expect(quorum.length).toBeGreaterThan(1)
    for (const name of quorum) {
      expect(backups).toContain(name)
      expect([at(name, 'prepared').quorum, at(name, 'committed').quorum]).toEqual([
        backups,
        backups,
      ])
    }
  })
})

describe('a trace over PBFT without a quorum', () => {
  useCluster({
    protocol: 'pbft',
    electionTimeoutMs: 10_000,
    flags: ['--heartbeat-interval', '100'],
  })

  it('names the replicas whose votes are missing when the command fails', async () => {
    const [primary, , b, c = ''] = await roles()
    for (const name of [b, c]) await cluster.client.setByzantine(cluster.endpoint(name), ['silent'])
    const { code, text } = await tracePut('--command-timeout', '1s')
    expect(code).toBe(3)
    expect(text).toMatch(
      new RegExp(`${primary} +has no quorum for entry \\d+: no Prepare from ${b} and ${c}`),
    )
  })
})
