/** Whole nodes whose queue of costly reads is blocked: what clients and operators see. */
import { expect, test } from 'vitest'
import { reasonOf } from '../../../../src/cli/cluster-view.js'
import { EtcdClient, op } from '../../../../src/client/index.js'
import { commandsOf } from '../../../../src/node/embedded/commands.js'
import { THIS_NODE } from '../../../../src/rpc/work-queue.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { command, range } from '../../machine/helpers.js'
import { played, sleep } from './client-scene.js'

const SORTED = { prefix: true, limit: 1, sortTarget: 'mod', sortOrder: 'descend' } as const

async function fill(client: EtcdClient): Promise<void> {
  for (let i = 0; i < 22; i++) {
    const puts = Array.from({ length: 100 }, (_, j) => op.put(`k/${i}/${j}`, ''))
    await client
      .txn()
      .success(...puts)
      .commit()
  }
}

/** Takes the only slot. Returns a function that frees it. */
function block({ node }: Member): () => void {
  const { reads } = node!.requests.queues
  const job = reads.open(THIS_NODE)
  expect(reads.tryStart(job)).toBe(true)
  return () => reads.abort(job)
}

test('status and metrics report a lasting overload with its method and busiest caller', () =>
  played({ members: 1 }, async ({ cluster, leader }) => {
    const { status } = leader.node!
    const overloads = () => status.problems.list().filter(({ kind }) => kind === 'overloaded')
    const connect = (machine: string) =>
      new EtcdClient({
        ...cluster.clientOptions(machine),
        requestTimeoutMs: 60_000,
        attemptTimeoutMs: 60_000,
      })
    const [busy, other] = [connect('busy'), connect('other')]
    await fill(other)
    const unblock = block(leader)
    const reads = [other, busy, busy].map((client) => client.range('k/', SORTED))
    await expect(other.range('k/', { ...SORTED, timeoutMs: 1_000 })).rejects.toThrow()
    await other.put('small', 'x')
    expect(overloads()).toEqual([])
    await sleep(15_000)
    const cause = expect.stringMatching(/busy.*2 of 3 waiting requests.*KV\/Range$/)
    expect(overloads()).toMatchObject([{ cause }])
    const { text } = await status.metrics.text()
    expect(text).toContain('quorate_work_waiting{queue="reads"} 3')
    expect(text).toContain('quorate_work_abandoned_total{queue="reads"} 1')
    unblock()
    await Promise.all(reads)
    expect(overloads()).toEqual([])
  }))

test.each([
  ['raft', true],
  ['pbft', false],
] as const)('over %s, the status names the busiest caller: %s', (protocol, isNamed) =>
  played({ protocol }, async ({ leader }) => {
    const { status, requests } = leader.node!
    const warnings: string[] = []
    status.problems.follow((warning) => warnings.push(warning))
    const unblock = block(leader)
    const needs = { slot: true, responseBytes: 0, heldBytes: 0 }
    const read = requests.queues.reads.run(
      { ...THIS_NODE, peer: '10.1.2.3:4' },
      needs,
      async () => {},
    )
    await sleep(18_000)
    const report = status.report()
    expect(report.warnings.join()).toContain('have been queueing')
    expect(JSON.stringify(report).includes('10.1.2.3')).toBe(isNamed)
    expect(warnings.join()).toContain('the busiest caller is 10.1.2.3,')
    unblock()
    await read
  }),
)

test('a caller that cannot log in learns of a queue of logins, but not who causes it', () =>
  played({ members: 1 }, async ({ leader }) => {
    const { status, requests } = leader.node!
    const logins = requests.queues.passwords!
    const need = { slot: true, responseBytes: 0, heldBytes: 0 }
    const slowLogin = () => logins.run({ ...THIS_NODE, peer: 'busy:1' }, need, () => sleep(20_000))
    const all = []
    while (logins.waiting === 0) all.push(slowLogin())
    expect(status.diagnose().problems).toEqual([])
    await sleep(15_000)
    const diagnosed = status.diagnose()
    expect(diagnosed.problems).toMatchObject([{ kind: 'overloaded' }])
    expect(JSON.stringify(status.problems.list())).toContain('caller is busy')
    expect(JSON.stringify(diagnosed)).not.toContain('caller is busy')
    expect(reasonOf({ endpoint: 'n1', error: 'timeout', diagnosed })).toMatch(/logins are queueing/)
    await Promise.all(all)
    expect(status.diagnose().problems).toEqual([])
  }))

test('an embedded query waits for its turn only until its timeout', () =>
  played({ members: 1 }, async ({ cluster, leader }) => {
    await fill(new EtcdClient(cluster.clientOptions('client')))
    const { query } = commandsOf(leader.node!, false, () => {})
    const long = command.range(
      range({ key: 'k', rangeEnd: 'l', limit: 1, sortOrder: 2, sortTarget: 3 }),
    )
    const unblock = block(leader)
    const patient = query(long, { timeoutMs: Number.POSITIVE_INFINITY })
    for (const consistency of ['linearizable', 'stale'] as const) {
      const late = Promise.race([query(long, { consistency, timeoutMs: 500 }), sleep(1_000)])
      await expect(late).rejects.toMatchObject({ outcome: 'Overloaded' })
    }
    unblock()
    expect(await patient).toEqual(await query(long, { consistency: 'stale', timeoutMs: 0 }))
  }))

test(
  'PBFT applies writes while an ordered read waits, and answers it as of its position',
  { tags: 'slow' },
  () =>
    played({ protocol: 'pbft' }, async (scene) => {
      const { members } = scene.cluster
      const client = new EtcdClient(scene.options())
      await fill(client)
      await sleep(3_000)
      const unblock = members.map(block)
      const read = client.range('k/', SORTED)
      await sleep(200)
      const { header } = await client.delete('k/', { prefix: true })
      await client.compact(header!.revision)
      for (const one of unblock) one()
      expect(await read).toMatchObject({ count: 2_200, header: { revision: header!.revision - 1 } })
      expect(members.map(({ node }) => node!.replica.kv!.pins)).toEqual([0, 0, 0, 0])
    }),
)
