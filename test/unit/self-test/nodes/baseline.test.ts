/** When a cluster whose log lacks the baseline enables it. */
import { describe, expect, it } from 'vitest'
import { toHex } from '../../../../src/base/bytes.js'
import { BASELINE, featuresUpTo, hasBaseline } from '../../../../src/consensus/features.js'
import type { Cluster } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { signerOf } from '../../../support/keys.js'
import { simulated } from './simulated.js'

const PLAN = {
  nameLength: 0,
  timing: { electionTimeoutMs: 1_000, heartbeatMs: 100, tickMs: 20 },
  network: { latencyMs: 1, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 },
} as const
const PBFT = { ...PLAN, protocol: 'pbft', members: 4 } as const
const OLD = [...featuresUpTo('0.6.0')]

async function start(cluster: Cluster, members: readonly Member[] = cluster.members) {
  cluster.healedAt = 0
  for (const member of members) member.start()
  await cluster.until('they are ready', () =>
    members.every(({ node }) => node?.status.notReady() === null),
  )
}

async function stop(cluster: Cluster, members: readonly Member[]) {
  for (const member of members) member.kill('process')
  await cluster.sleep(500)
}

function configure(members: readonly Member[], change: object) {
  for (const one of members)
    one.config = { ...one.config, pbft: { ...one.config.pbft!, ...change } }
}

const upgraded = ({ members }: Cluster) =>
  members.flatMap(({ node }) => (node === null ? [] : hasBaseline(node.replica.features)))

function causeAt({ node }: Member): string | undefined {
  return node!.status.problems.list().find(({ kind }) => kind === 'upgrade-unfinished')?.cause
}

it('a Raft member enables it with its first request, although another is absent', () =>
  simulated({ ...PLAN, protocol: 'raft', members: 3 }, async (cluster) => {
    await start(cluster)
    await stop(cluster, cluster.members)
    await start(cluster, cluster.members.slice(0, 2))
    expect(upgraded(cluster)).toEqual([false, false])
    await cluster.etcd('client', null).put('a', 'b')
    await cluster.until('both have applied it', () => upgraded(cluster).every(Boolean))
  }))

it("a command's node does no maintenance in a directory without it, until the command writes", () =>
  simulated({ ...PLAN, protocol: 'raft', members: 1 }, async (cluster) => {
    const [member] = cluster.members as [Member]
    member.config = { ...member.config, isBorrowed: true }
    await start(cluster)
    expect(member.node!.requests.canMaintain).toBe(false)
    await cluster.etcd('client', null).put('a', 'b')
    expect(member.node!.requests.canMaintain).toBe(true)
  }))

describe('a PBFT cluster', { tags: 'slow' }, () => {
  it('enables it once a replica with a client key has heard from all replicas', () =>
    simulated(PBFT, async (cluster) => {
      const { members } = cluster
      configure(members, { client: null })
      await start(cluster)
      await cluster.sleep(5_000)
      expect(upgraded(cluster)).not.toContain(true)
      expect(causeAt(members[0]!)).toContain('no client key')
      await stop(cluster, [members[1]!, members[3]!])
      configure([members[1]!], { client: signerOf(7) })
      await start(cluster, [members[1]!])
      await cluster.sleep(5_000)
      expect(upgraded(cluster)).not.toContain(true)
      expect(causeAt(members[1]!)).toContain('n4 has not been heard from')
      await start(cluster, [members[3]!])
      await cluster.until('all have applied it', () => upgraded(cluster).every(Boolean))
      await cluster.sleep(2_000)
      expect(members.map(causeAt)).toEqual(members.map(() => undefined))
    }))

  it('with authentication waits for a user, although the key of its replicas is root', () =>
    simulated(PBFT, async (cluster) => {
      const { members } = cluster
      const root = signerOf(7)
      configure(members, { client: root, genesis: { features: OLD, root: toHex(root.publicKey) } })
      await start(cluster)
      await cluster.etcd('client', null).put('a', 'b')
      await cluster.sleep(5_000)
      expect(upgraded(cluster)).not.toContain(true)
      expect(causeAt(members[0]!)).toContain('authentication is enabled')
      await (await cluster.loadedQuorate('client', undefined, root)).enable([...BASELINE])
      await cluster.until('all have applied it', () => upgraded(cluster).every(Boolean))
    }))
})
