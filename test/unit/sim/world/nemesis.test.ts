import { describe, expect, it } from 'vitest'
import { Cluster } from '../../../../src/sim/cluster.js'
import {
  FAULT_GROUPS,
  FAULT_KINDS,
  FaultCounts,
  type FaultKind,
} from '../../../../src/sim/faults.js'
import { ledgerApplication } from '../../../../src/sim/ledger-load.js'
import { FAULT_GENERATORS } from '../../../../src/sim/nemesis/kinds.js'
import { Nemesis } from '../../../../src/sim/nemesis/nemesis.js'
import type { ClientCut } from '../../../../src/sim/node/client-port.js'
import { raftSim } from '../../../../src/sim/raft.js'
import { sessionCodec } from '../../../../src/sim/sessions.js'
import { drawSwarm, type SwarmOptions, withOnlyEnabledFaults } from '../../../../src/sim/swarm.js'
import { Workload } from '../../../../src/sim/workload.js'
import { World } from '../../../../src/sim/world.js'
import { searchSeeds, seedsUntil } from '../../../support/seeds.js'

/** Runs a cluster under load for some time with faults of these kinds. */
function struck(
  kinds: readonly FaultKind[],
  adjust: Partial<SwarmOptions> = {},
  forMs = 4_000,
  { traced = false, seed = 5 } = {},
) {
  const drawn = drawSwarm(seed)
  const swarm = withOnlyEnabledFaults({
    ...drawn,
    faultFree: false,
    kinds: new Set(kinds),
    nodes: 5,
    nemesisMsMean: 150,
    ...adjust,
  })
  const lines: string[] = []
  const world = new World(seed, traced ? (line) => lines.push(line) : null)
  const counts = new FaultCounts()
  const cluster = new Cluster(world, counts, swarm, raftSim)
  const nemesis = new Nemesis(world, counts, swarm, cluster)
  const workload = new Workload({
    world,
    counts,
    options: swarm.workload,
    load: ledgerApplication.newLoad(world, swarm.workload, swarm),
    nodes: cluster.ids,
    clientApi: cluster.clientApi,
    session: sessionCodec(swarm),
  })
  cluster.start()
  const until = (ms: number) => {
    while (world.now < ms && world.step());
  }
  until(2_000)
  nemesis.start()
  until(2_000 + forMs)
  return { world, counts, cluster, nemesis, workload, lines, until }
}

function commitOf(cluster: ReturnType<typeof struck>['cluster']): number {
  return Math.max(...cluster.nodes.map((node) => node.core?.status().commitIndex ?? 0))
}

describe('the schedule', { tags: 'slow' }, () => {
  it('is data that can be written and parsed', () => {
    const { nemesis } = searchSeeds(
      (seed) => struck(FAULT_KINDS, {}, 4_000, { seed }),
      (run) => run.nemesis.executed.length > 10,
    )
    expect(JSON.parse(JSON.stringify(nemesis.executed))).toEqual(nemesis.executed)
    const ordinals = nemesis.executed.map(({ ordinal }) => ordinal)
    expect(ordinals).toEqual([...new Set(ordinals)].sort((a, b) => a - b))
  })

  it('skips muted strikes without changing the others', () => {
    const kinds = ['process-killed', 'paused', 'partition-isolate'] as const
    const out = new Set([1, 3, 4])
    const executed = (seed: number, mutedStrikes = new Set<number>()) =>
      struck(kinds, { mutedStrikes }, 6_000, { seed }).nemesis.executed
    const { all, some } = searchSeeds(
      (seed) => ({ all: executed(seed), some: executed(seed, out) }),
      (runs) => runs.some.length > 10 && runs.all.some(({ ordinal }) => out.has(ordinal)),
    )
    expect(some.some(({ ordinal }) => out.has(ordinal))).toBe(false)
    // The victim of a fault depends on the running nodes; the schedule does not.
    const drawn = (strikes: typeof all) =>
      new Map(strikes.map(({ met: _, ...strike }) => [strike.ordinal, strike]))
    const before = drawn(all)
    for (const [ordinal, strike] of drawn(some))
      if (before.has(ordinal)) expect(strike).toEqual(before.get(ordinal))
  })

  it('does nothing if all strikes are muted', () => {
    const mutedStrikes = new Set(Array.from({ length: 1_000 }, (_, i) => i))
    const { nemesis, counts } = struck(['process-killed', 'power-lost'], { mutedStrikes })
    expect(nemesis.executed).toEqual([])
    expect(counts.total).toBe(0)
  })
})

describe('every kind of strike', () => {
  for (const { kind } of FAULT_GENERATORS)
    it(`${kind} strikes when it alone is enabled`, { tags: 'slow' }, () => {
      // Not every seed loses a snapshot.
      for (const seed of seedsUntil(kind)) {
        const { nemesis, counts } = struck(
          [kind],
          { snapshotEntries: 5, nodes: kind === 'partition-ring' ? 5 : 3 },
          1_500,
          {
            seed,
          },
        )
        expect(nemesis.executed.every((strike) => strike.kind === kind)).toBe(true)
        if (counts.of(kind) > 0) return expect(nemesis.executed.length).toBeGreaterThan(0)
      }
    })

  it('belongs to exactly one group', () => {
    const all = Object.values(FAULT_GROUPS).flat()
    expect(new Set(all).size).toBe(all.length)
    expect(all).toEqual(FAULT_KINDS)
  })
})

describe('what a strike does', { tags: 'slow' }, () => {
  it('a ring connects each node only with its two neighbours', () => {
    const { nemesis, cluster, world, until } = struck(['partition-ring'], { outageMsMax: 3_000 })
    while (!cluster.network.isPartitioned) until(world.now + 10)
    for (const a of cluster.ids) {
      const seen = cluster.ids.filter((b) => b !== a && !cluster.network.isBlocked(a, b))
      expect(seen).toHaveLength(2)
      for (const b of seen) expect(cluster.network.isBlocked(b, a)).toBe(false)
    }
    expect(nemesis.executed.length).toBeGreaterThan(0)
  })

  it('an intermittent partition comes and goes within one strike', () => {
    // The next strike may come before the partition does again.
    const flipsOf = (seed: number) => {
      const { nemesis, cluster, world, until } = struck(
        ['partition-flapping'],
        { outageMsMax: 3_000 },
        0,
        { seed },
      )
      const long = () => nemesis.executed.findLast(({ durationMs }) => durationMs > 2_000)
      const before = long()?.ordinal
      while (long()?.ordinal === before) until(world.now + 1)
      const ordinal = nemesis.executed.at(-1)?.ordinal
      let flips = 0
      let was = true
      while (nemesis.executed.at(-1)?.ordinal === ordinal) {
        until(world.now + 1)
        if (cluster.network.isPartitioned !== was) flips++
        was = cluster.network.isPartitioned
      }
      return flips
    }
    searchSeeds(flipsOf, (flips) => flips > 2)
  })

  it('a crash loop stops one node several times', () => {
    searchSeeds(
      (seed) => struck(['crash-loop'], {}, 6_000, { traced: true, seed }),
      ({ nemesis, lines }) =>
        lines.filter((line) => line.includes(': dies')).length > 2 * nemesis.executed.length,
    )
  })

  it('a client partition blocks requests or answers, but not messages between nodes', () => {
    // A backlog of entries, or the end of an idle session, would be committed without any request.
    const prompt = { latencyMs: 1, syncMs: 1, appendEntriesMax: 1_024, sessionIdleMs: 600_000 }
    const { cluster, workload, world, until } = struck([], prompt, 2_000)
    const during = (cut: ClientCut) => {
      for (const node of cluster.nodes) node.cutClients(cut)
      // Messages that were sent before still arrive.
      until(world.now + 1_000)
      const before = { ok: workload.load.counts().ok, commit: commitOf(cluster) }
      until(world.now + 4_000)
      return {
        answered: workload.load.counts().ok - before.ok,
        committed: commitOf(cluster) - before.commit,
      }
    }
    expect(during('replies').answered).toBe(0)
    expect(during('replies').committed).toBeGreaterThan(0)
    expect(during('both')).toEqual({ answered: 0, committed: 0 })
    expect(during('none').answered).toBeGreaterThan(0)
  })

  it('all faults end on request: every node runs, and no link is blocked', () => {
    const { nemesis, cluster, workload, world, until } = struck(FAULT_KINDS)
    nemesis.stop()
    workload.finish()
    until(world.now + 1_000)
    expect(cluster.network.isPartitioned).toBe(false)
    expect(cluster.nodes.every((node) => node.alive && !node.paused)).toBe(true)
    until(world.now + 15_000)
    expect(cluster.isConverged(new Set(cluster.ids))).toBe(true)
  })
})
