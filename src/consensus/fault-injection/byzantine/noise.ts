/** Faulty replicas that send validly signed but useless messages. */

import type { Checkpoint, Commit, Prepare, SnapshotVote } from '../../pbft/messages.js'
import { type Behaviour, type OutgoingMessage, replaceMessage } from './faulty-replica.js'

const KEPT_MAX = 64
const AT_ONCE = 3

/** Replays messages of earlier views, and sends messages of an epoch that never existed. */
export function replay(): Behaviour {
  let said: OutgoingMessage[] = []
  let next = 0
  return {
    send: (flight, replica) => {
      const { message: m, to } = flight
      if (!('signature' in m)) return [flight]
      const before = said.filter((one) => one.to === to)
      const again = Array.from({ length: Math.min(AT_ONCE, before.length) }, () => {
        return before[next++ % before.length] ?? flight
      })
      if (said.length < KEPT_MAX) said = [...said, flight]
      else if (next % 2 === 0) said = [...said.slice(1), flight]
      const ofNoEpoch = replica.signed({ ...m, epoch: m.epoch + 1 })
      return [flight, flight, ...again, { to, message: ofNoEpoch }]
    },
    // A replay counts as a fault only if the message belongs to an earlier view.
    isLie: ({ message: m }, { state }) => 'view' in m && m.view < state.view,
  }
}

const FAR_INDEX = 1_000_000
const FAR_VIEW = 10_000

/** Votes for indices, and requests views, that are far in the future. */
export const farFuture = (): Behaviour => ({
  send: (flight, replica): readonly OutgoingMessage[] => {
    const { message: m } = flight
    switch (m.type) {
      case 'Prepare':
      case 'Commit':
        return [
          flight,
          ...replaceMessage(flight, replica.signed({ ...m, index: m.index + FAR_INDEX })),
        ]
      case 'Checkpoint': {
        // Use a valid checkpoint index, so that only its distance is wrong.
        const { checkpointInterval } = replica.state.options
        const index = m.index + FAR_INDEX * checkpointInterval
        return [flight, ...replaceMessage(flight, replica.signed({ ...m, index }))]
      }
      case 'ViewChange':
        if (m.sender !== replica.id) return [flight]
        return [
          flight,
          ...replaceMessage(flight, replica.signed({ ...m, view: m.view + FAR_VIEW })),
        ]
      default:
        return [flight]
    }
  },
})

const FLOODED_AT_ONCE = 6

/** At every tick, sends as many signed but useless messages as the others accept. */
export const flood = (): Behaviour => ({
  tick: (replica) => {
    const { view, lastExecuted, stable, options } = replica.state
    const flights = []
    for (let i = 0; i < FLOODED_AT_ONCE; i++) {
      const index =
        stable.index + 1 + ((replica.ticks * FLOODED_AT_ONCE + i) % options.windowIndices)
      const slot = { view: view + 1 + i, index, digest: replica.garbage(`${replica.ticks}`) }
      flights.push(...replica.toVictims(replica.says<Prepare>({ type: 'Prepare', ...slot })))
      flights.push(...replica.toVictims(replica.says<Commit>({ type: 'Commit', ...slot })))
      flights.push(...replica.toVictims({ type: 'FetchBatch', index, digest: slot.digest }))
    }
    // Claim to be behind, so that the others retransmit everything they have.
    const executed = Math.max(0, lastExecuted - 32)
    const told = { view: 0, active: true, stable: 0, executed, isOver: true, isUnfit: false }
    return [...flights, ...replica.toVictims({ type: 'Status', ...told })]
  },
})

const EVERY_TICKS = 20

/** Sends checkpoints and snapshot votes with a different false digest to each receiver. */
export const garbageCheckpoints = (): Behaviour => ({
  send: (flight, replica) => {
    const { message: m, to } = flight
    if (m.type !== 'Checkpoint' && m.type !== 'SnapshotVote') return [flight]
    return replaceMessage(flight, replica.signed({ ...m, digest: replica.garbage(to) }))
  },
  // Also vote for future indices. One vote must neither stabilize a checkpoint nor start a fetch.
  tick: (replica) => {
    if (replica.ticks % EVERY_TICKS !== 0) return []
    const { lastExecuted, options, agreedTime, history } = replica.state
    const { checkpointInterval } = options
    const index = checkpointInterval * (Math.floor(lastExecuted / checkpointInterval) + 1)
    const digest = replica.garbage(`${index}`)
    const file = { bytes: 1, time: agreedTime, history }
    return [
      ...replica.toVictims({
        type: 'StableCheckpoint',
        checkpoints: [replica.says<Checkpoint>({ type: 'Checkpoint', index, digest })],
      }),
      ...replica.toVictims(
        replica.says<SnapshotVote>({ type: 'SnapshotVote', index, digest, ...file }),
      ),
    ]
  },
})
