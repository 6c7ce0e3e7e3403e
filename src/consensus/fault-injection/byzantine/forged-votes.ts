/**
 * A faulty replica that forges certificates for batches and states that never existed. It repeats
 * its own vote, or puts other replicas' names under its own signature. (FISCO's
 * checkPrecommitWeight counted a signer twice.)
 */
import type { Checkpoint, Commit, ViewChange } from '../../pbft/messages.js'
import { quorum } from '../../pbft/quorum.js'
import type { Behaviour, FaultyReplica, OutgoingMessage } from './faulty-replica.js'

const EVERY_TICKS = 15

export const forgedVotes = (): Behaviour => ({
  send: (flight, replica) => {
    const { message: m, to } = flight
    if (m.type !== 'ViewChange' || m.sender !== replica.id || m.prepared.length === 0)
      return [flight]
    const prepared = m.prepared.map(({ proposed, prepares }) => ({
      proposed,
      prepares: prepares.flatMap((_, __, [first]) => (first === undefined ? [] : [first])),
    }))
    return [{ to, message: replica.signed<ViewChange>({ ...m, prepared }) }]
  },
  tick: (replica) => {
    if (replica.ticks % EVERY_TICKS !== 0) return []
    return [...neverCommitted(replica), ...notThisBatch(replica), ...neverStable(replica)]
  },
})

/** Forges a commit certificate for the next index, in which all votes are this replica's own. */
function neverCommitted(replica: FaultyReplica): OutgoingMessage[] {
  const { view, lastExecuted, agreedTime, replicas } = replica.state
  const batch = { time: agreedTime + 1, requests: [] }
  const digest = replica.digestOf(batch)
  const own = replica.says<Commit>({ type: 'Commit', view, index: lastExecuted + 1, digest })
  const q = quorum(replicas.length)
  const ours = Array.from({ length: q }, () => own)
  // The same certificate with other replicas' names, for which the signatures are invalid.
  const forged = replicas.slice(0, q).map((sender) => ({ ...own, sender }))
  return [ours, forged].flatMap((commits) =>
    replica.toVictims({ type: 'CommittedBatch', commits, batch }),
  )
}

/** Sends valid votes with another batch. */
function notThisBatch(replica: FaultyReplica): OutgoingMessage[] {
  const { lastExecuted, slots, agreedTime } = replica.state
  const commits = slots.get(lastExecuted)?.committed ?? []
  const batch = { time: agreedTime + 1, requests: [] }
  return replica.toVictims({ type: 'CommittedBatch', commits, batch })
}

function neverStable(replica: FaultyReplica): OutgoingMessage[] {
  const { stable, options, replicas } = replica.state
  const index = stable.index + 2 * options.checkpointInterval
  const own = replica.says<Checkpoint>({
    type: 'Checkpoint',
    index,
    digest: replica.garbage('state'),
  })
  const checkpoints = Array.from({ length: quorum(replicas.length) }, () => own)
  return replica.toVictims({ type: 'StableCheckpoint', checkpoints })
}
