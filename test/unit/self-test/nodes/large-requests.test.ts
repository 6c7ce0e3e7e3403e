/** Large responses on whole nodes, whose 64 MiB of memory give them a budget of 8 MiB. */
import { describe, expect, test } from 'vitest'
import { EMPTY } from '../../../../src/base/bytes.js'
import { type Client, EtcdClient, op } from '../../../../src/client/index.js'
import { SESSION_CODEC } from '../../../../src/client/sessions.js'
import { nodeSuite } from '../../../../src/crypto/node.js'
import { AlarmRequest } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, encodeCommand } from '../../../../src/machine/kv/commands.js'
import { quorate } from '../../../../src/rpc/services.js'
import { THIS_NODE } from '../../../../src/rpc/work-queue.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { command, del } from '../../machine/helpers.js'
import { played, type Scene, sleep, timed } from './client-scene.js'

const SLOW = { tags: 'slow' } as const
const ALL = op.get('pods/', { prefix: true })

/** Writes 2 MB. Returns the client that did. */
async function fill(scene: Scene, { endpoint }: Member = scene.leader): Promise<EtcdClient> {
  const client = new EtcdClient({
    ...scene.cluster.clientOptions('etcd'),
    endpoints: [endpoint],
  })
  for (let i = 0; i < 4; i++) await client.put(`pods/${i}`, 'x'.repeat(500_000))
  return client
}

const queueOf = ({ node }: Member) => node!.requests.queues.reads
const reservedBy = ({ cluster }: Scene) => cluster.members.map((one) => queueOf(one).reservedBytes)

/** Takes the whole budget of every member. Returns a function that frees it. */
function takeBudgets({ cluster }: Scene): () => void {
  const jobs = cluster.members.flatMap((member) =>
    [1, 2].map(() => ({ queue: queueOf(member), job: queueOf(member).open(THIS_NODE) })),
  )
  for (const { queue, job } of jobs) queue.resize(job, 1e9)
  return () => {
    for (const { queue, job } of jobs) queue.abort(job)
  }
}

async function expectNothingReserved(scene: Scene): Promise<void> {
  await sleep(6_000)
  expect(reservedBy(scene).filter((bytes) => bytes !== 0)).toEqual([])
}

describe.each(['raft', 'pbft'] as const)('over %s', (protocol) => {
  test('a large write waits before it is proposed, and delays no small one', SLOW, () =>
    played({ protocol }, async (scene) => {
      const [etcd, own] = [await fill(scene), await scene.client()]
      const free = takeBudgets(scene)
      const ofEtcd = (key: string, timeoutMs: number) =>
        etcd.txn({ timeoutMs }).success(op.put(key, ''), ALL).commit()
      const success = [op.put('w/own', ''), ALL]
      const writes = [ofEtcd('w/etcd', 4_000), own.txn({ compare: [], success, failure: [] })]
      await expect(ofEtcd('w/impatient', 300)).rejects.toThrow()
      await Promise.all([etcd.put('small', 'x'), own.put('small', 'y')])
      expect((await etcd.range('w/', { prefix: true })).kvs).toEqual([])
      free()
      for (const { responses } of await Promise.all(writes))
        expect(responses[1]!.response!.value).toMatchObject({ count: 4 })
      await expectNothingReserved(scene)
      const { kvs } = await etcd.range('w/', { prefix: true })
      expect(kvs.map(({ key, version }) => `${key} ${version}`)).toEqual(['w/etcd 1', 'w/own 1'])
    }),
  )

  test.each(['leader', 'follower'] as const)(
    "a response that fills a session of the %s fails no other caller's put",
    SLOW,
    (role) =>
      played({ protocol }, async (scene) => {
        const etcd = await fill(scene, scene[role])
        const gets = Array.from({ length: 9 }, () => ALL)
        const large = etcd
          .txn()
          .success(op.put('large', ''), ...gets)
          .commit()
        const puts = Array.from({ length: 16 }, (_, i) => etcd.put(`w/${i}`, ''))
        // In simulated time. No retry may wait for a retransmission timer.
        expect(await timed(Promise.all([large, ...puts]))).toBeLessThan(450)
        const { kvs } = await etcd.range('w/', { prefix: true })
        expect(kvs.map(({ version }) => version)).toEqual(Array(16).fill(1))
      }),
  )

  test('every member frees the response of a deletion at once, also during an alarm', SLOW, () =>
    played({ protocol }, async (scene) => {
      const etcd = await fill(scene)
      const { members } = scene.cluster
      const alarm = AlarmRequest.encode({ action: 1, memberID: '7', alarm: 1 }).finish()
      await scene.leader.node!.requests.client.submit(encodeCommand(CommandTag.ALARM, alarm), 5_000)
      await expect(etcd.put('small', 'x')).rejects.toThrow('space exceeded')
      const { prevKvs } = await etcd.delete('pods/', { prefix: true, prevKv: true })
      expect(prevKvs).toHaveLength(4)
      await sleep(500)
      for (const { node } of members) {
        const { machine, kv } = node!.replica
        expect(bytesOf(machine.snapshot()) - bytesOf(kv!.snapshot())).toBeLessThan(100_000)
      }
    }),
  )
})

function bytesOf(chunks: Iterable<Uint8Array>): number {
  let bytes = 0
  for (const { length } of chunks) bytes += length
  return bytes
}

test('a stream that does not read loses its reservation when others wait for it', SLOW, () =>
  played({ members: 1 }, async (scene) => {
    const etcd = await fill(scene)
    for (let i = 0; i < 6; i++) await etcd.put(`old/${i}`, 'x'.repeat(500_000))
    const channel = scene.options(scene.leader).dial!(scene.leader.endpoint)
    const opening = { session: 0, seq: 1, ackedThrough: 0, command: EMPTY, timeoutMs: 0 }
    const { answer } = await channel.unary(quorate.submitCommand, { command: opening })
    const stream = channel.stream(quorate.submitCommands)
    stream.pause()
    const deletion = command.del(del({ key: 'old/', rangeEnd: 'old0', prevKv: true }))
    const session = SESSION_CODEC.opened(answer)!
    stream.write({ commands: [{ ...opening, session, command: deletion }], listen: [] })
    await sleep(10_000)
    expect(reservedBy(scene)[0]! / 1e6).toBeCloseTo(3)
    await etcd.txn({ timeoutMs: 20_000 }).success(ALL, ALL, ALL).commit()
    await expectNothingReserved(scene)
  }),
)

describe('over pbft', () => {
  const list = (client: Client) => client.range('pods/', { prefix: true, timeoutMs: 20_000 })

  test('instances that share a key get their lists within the budget', SLOW, () =>
    played({ protocol: 'pbft' }, async (scene) => {
      await fill(scene)
      const cluster = { clusterId: scene.cluster.id, replicas: scene.leader.config.pbft!.replicas }
      const pbft = { cluster, signer: nodeSuite.signer(new Uint8Array(32).fill(9)) }
      const clients: Client[] = []
      while (clients.length < 8) clients.push(await scene.client({ pbft }))
      let peak = 0
      const timer = setInterval(() => {
        peak = Math.max(peak, ...reservedBy(scene))
      }, 1)
      const lists = await Promise.all(clients.map(list))
      clearInterval(timer)
      expect(lists.map(({ kvs }) => kvs.length)).toEqual(Array(8).fill(4))
      expect(peak).toBeGreaterThan(2e6)
      expect(peak).toBeLessThanOrEqual(8 * 2 ** 20)
      await expectNothingReserved(scene)
    }),
  )

  test('a client that only subscribes to the backups gets a list without a broadcast', SLOW, () =>
    played({ protocol: 'pbft' }, async (scene) => {
      await fill(scene)
      const client = await scene.client()
      await sleep(3_000)
      const since = performance.now()
      expect((await list(client)).kvs).toHaveLength(4)
      // The one message is the attempt to read without ordering.
      expect(scene.callsTo(scene.follower, since)).toBeLessThanOrEqual(1)
    }),
  )
})
