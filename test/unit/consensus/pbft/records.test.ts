/** The log is deleted up to every snapshot. The rest must contain everything that binds the replica (PROTOCOL 5). */
import { isDeepStrictEqual } from 'node:util'
import { expect, it } from 'vitest'
import {
  chance,
  nextInt,
  pick,
  type RandomState,
  seededRandom,
} from '../../../../src/base/random.js'
import { pbft, type WalRecord } from '../../../../src/consensus/pbft/index.js'
import { PbftCluster } from '../../../support/pbft-cluster.js'
import { Segments } from '../../../support/pbft-segments.js'

const SEEDS = Number(process.env.PBFT_SEEDS ?? 3)

/** What recovery must restore: everything that binds the replica, and the state after its snapshot. */
function picture(cluster: PbftCluster, id: string, records: readonly WalRecord[]) {
  const self = { id, seed: 1, incarnation: 1 }
  const { state } = pbft.recover(records, self, cluster.optionsOf(id)).core
  const { view, active, mute, stable, floor, newView, viewChange, snapshot, snapshotHistory } =
    state
  const slots = [...state.slots.values()]
    .filter(({ index }) => index > Math.min(stable.index, snapshot?.index ?? 0))
    .sort((a, b) => a.index - b.index)
  return {
    ...{ view, active, mute, stable, floor, newView, viewChange, snapshot, snapshotHistory },
    replicas: state.replicas,
    lastExecuted: state.lastExecuted,
    slots: slots.map(
      ({ index, proposed, preparedIn, committedIn, prepared, committed, batches }) => ({
        ...{ index, proposed, preparedIn, committedIn, prepared, committed },
        batches: [...batches.keys()].sort(),
      }),
    ),
  }
}

/**
 * Some seconds with and without faults: votes of one kind are lost for a while, replicas are cut off and
 * restarted.
 */
function live(cluster: PbftCluster, random: RandomState, logs: readonly Segments[]): void {
  const lost = pick(random, ['Commit', 'Prepare', 'NewView', null, null, null])
  cluster.tamper = (flight) => (flight.message.type === lost ? [] : [flight])
  cluster.heal()
  if (chance(random, 0.4)) cluster.isolate(pick(random, cluster.ids))
  for (let i = nextInt(random, 1, 5); i > 0; i--) {
    cluster.ask()
    cluster.pass(nextInt(random, 0, 6))
  }
  if (chance(random, 0.3)) pick(random, logs).restart()
}

it('the remaining part of a log restores the same replica as the whole', { tags: 'slow' }, () => {
  let released = 0
  let views = 0
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = seededRandom(seed)
    const cluster = new PbftCluster(4)
    const logs = cluster.replicas.map((replica) => new Segments(replica, random))
    for (let i = 0; i < 15; i++) {
      live(cluster, random, logs)
      // A mute replica stays mute after the damaged segment is deleted.
      if (seed === SEEDS && i === 5) logs[3]!.restart([{ type: 'Lost' }])
      for (const [n, { retained, whole }] of logs.entries()) {
        const id = cluster.ids[n]!
        const [left, all] = [picture(cluster, id, retained), picture(cluster, id, whole)]
        // Prints the difference only if there is one, as that takes longer than the comparison.
        if (!isDeepStrictEqual(left, all))
          expect(left, `seed ${seed}, step ${i}, ${id}`).toEqual(all)
      }
    }
    for (const log of logs) released += log.released
    views += cluster.replica('n1').core.state.view
  }
  // The test is about deleted segments, which contained promises of former views.
  expect(released).toBeGreaterThan(20 * SEEDS)
  expect(views).toBeGreaterThan(SEEDS)
})

it('a log that is written again restores the same replica as the whole', { tags: 'slow' }, () => {
  let prepared = 0
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = seededRandom(seed)
    const cluster = new PbftCluster(4)
    const logs = cluster.replicas.map((replica) => new Segments(replica, random))
    for (let i = 0; i < 10; i++) {
      live(cluster, random, logs)
      for (const [n, { id, core }] of cluster.replicas.entries()) {
        const [effect] = core.step({ type: 'LogDamaged' })
        if (effect?.type !== 'Persist') throw new Error(`${id} writes no log`)
        const written = pbft.encodeRecords([core.stateRecord(), ...effect.records])
        const [again, all] = [pbft.decodeRecords(written)!, logs[n]!.whole].map((records) => {
          const { slots, ...rest } = picture(
            cluster,
            id,
            pbft.decodeRecords(pbft.encodeRecords(records))!,
          )
          // Only votes of this view are repeated, and of a stable index only the proof is needed.
          const needed = slots.map((slot) =>
            slot.index <= rest.stable.index
              ? slot.committed
              : { ...slot, preparedIn: slot.preparedIn === rest.view },
          )
          prepared += slots.filter(
            (slot) => slot.prepared !== null && slot.committed === null,
          ).length
          return { ...rest, needed }
        })
        if (!isDeepStrictEqual(again, all))
          expect(again, `seed ${seed}, step ${i}, ${id}`).toEqual(all)
      }
    }
  }
  expect(prepared).toBeGreaterThan(0)
})
