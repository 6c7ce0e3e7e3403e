/** Whole nodes tell a lost machine from a paused process (PROTOCOL 14), in simulated time. */
import { describe, expect, it } from 'vitest'
import type { Cluster } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import type { NetworkPlan } from '../../../../src/self-test/nodes/network.js'
import { simulated } from './simulated.js'

const T = 1_000
const LAN = { latencyMs: 0.2, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 }

class Scene {
  readonly cluster: Cluster
  readonly leader: Member
  readonly followers: Member[]
  readonly #term: number

  constructor(cluster: Cluster, leader: Member) {
    this.cluster = cluster
    this.leader = leader
    this.followers = cluster.members.filter((one) => one !== leader)
    this.#term = leader.node!.status.numbers().term
  }

  get elections(): number {
    return Math.max(...this.followers.map(({ node }) => node!.status.numbers().term)) - this.#term
  }

  counted(name: string): number {
    return this.followers.reduce((sum, { node }) => sum + node!.status.counters().get(name)!, 0)
  }

  async msUntilReplaced(): Promise<number> {
    const since = this.cluster.world.now
    await this.cluster.until('another leader', () => this.followers.some(leads), 5)
    return this.cluster.world.now - since
  }

  cut(way: 'to' | 'from', followers = this.followers): void {
    for (const { machine } of followers)
      if (way === 'to') this.cluster.network.cut(this.leader.machine, machine)
      else this.cluster.network.cut(machine, this.leader.machine)
  }
}

function leads({ node }: Member): boolean {
  return node?.status.numbers().isLeader === true
}

function played(
  script: (scene: Scene) => Promise<void>,
  {
    members = 3,
    scale = 1,
    ...link
  }: Partial<NetworkPlan & Record<'members' | 'scale', number>> = {},
): Promise<void> {
  const timing = { electionTimeoutMs: scale * T, heartbeatMs: scale * 100, tickMs: 20 }
  const network = { ...LAN, ...link }
  const plain = { protocol: 'raft', nameLength: 0, syncMs: 1, hasPriorities: false } as const
  return simulated({ ...plain, members, timing, network }, async (cluster) => {
    for (const member of cluster.members) member.start()
    const leader = await cluster.until('a leader', () => cluster.members.find(leads) ?? null)
    await cluster.sleep(2 * timing.electionTimeoutMs)
    await script(new Scene(cluster, leader))
  })
}

describe('a leader is replaced within 0.4 T, by one election,', () => {
  it.each<[string, (scene: Scene) => void, number]>([
    ['if its machine loses power', ({ leader }) => leader.kill('power'), 3],
    ['if it is one of five that loses power', ({ leader }) => leader.kill('power'), 5],
    ['if its packets are dropped', (scene) => scene.cut('to'), 3],
    [
      'if its name leads to another machine by then',
      ({ cluster, leader }) => {
        cluster.network.hosts.set(leader.machine, 'elsewhere')
        leader.kill('power')
      },
      3,
    ],
  ])('%s', { tags: 'slow' }, (_, strike, members) =>
    played(
      async (scene) => {
        strike(scene)
        expect(await scene.msUntilReplaced()).toBeLessThan(0.4 * T)
        expect(scene.elections).toBe(1)
      },
      { members },
    ),
  )

  it('and not within 0.25 T, if T is longer', { tags: 'slow' }, () =>
    played(
      async (scene) => {
        scene.leader.kill('power')
        const ms = await scene.msUntilReplaced()
        expect(ms).toBeGreaterThan(0.25 * 4 * T)
        expect(ms).toBeLessThan(0.4 * 4 * T)
      },
      { scale: 4 },
    ),
  )
})

describe('a leader stays', () => {
  it.each([0.2, 75])('through pauses of T less two heartbeats, %f ms away', (latencyMs) =>
    played(
      async (scene) => {
        for (const member of [scene.leader, ...scene.followers, scene.leader, scene.leader]) {
          member.process!.suspend(T - 201)
          await scene.cluster.sleep(T + 333)
        }
        expect(scene.counted('peer_probes')).toBeGreaterThanOrEqual(6)
        expect(scene.counted('peer_probes_unanswered')).toBe(0)
        expect(scene.elections).toBe(0)
      },
      { latencyMs },
    ),
  )

  it('if only a minority cannot reach its machine', () =>
    played(async (scene) => {
      scene.cut('to', scene.followers.slice(0, 1))
      await scene.cluster.sleep(3 * T)
      expect(scene.counted('peer_probes_unanswered')).toBe(1)
      expect(scene.elections).toBe(0)
    }))

  it('if no probe gets through while a large message arrives slowly', () =>
    played(
      async (scene) => {
        // So slowly that its transit does not count as a heartbeat.
        const written = scene.cluster.etcd('client').put('key', new Uint8Array(7_000))
        const sent = () => scene.leader.node!.status.counters().get('peer_bytes_sent')!
        const before = sent()
        await scene.cluster.until('the entry is sent', () => sent() > before + 14_000, 1)
        scene.cut('from')
        await scene.cluster.sleep(0.5 * T)
        expect(scene.counted('peer_probes')).toBeGreaterThan(0)
        expect(scene.counted('peer_probes_unanswered')).toBe(0)
        scene.cluster.network.heal()
        await written
      },
      { bytesPerMs: 11 },
    ))

  it('and is not probed while it sends its heartbeats', () =>
    played(async (scene) => {
      await scene.cluster.sleep(3 * T)
      expect(scene.counted('peer_probes')).toBe(0)
    }))
})

it('a frozen leader is replaced at T by the first of the other voters', () =>
  played(async (scene) => {
    scene.leader.process!.suspend(5 * T)
    const ms = await scene.msUntilReplaced()
    expect(ms).toBeGreaterThan(T - 120)
    expect(ms).toBeLessThan(T + 40)
    expect(scene.followers.map(leads)).toEqual([true, false])
  }))
