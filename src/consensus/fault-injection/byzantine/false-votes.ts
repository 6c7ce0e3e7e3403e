/** Faulty replicas that send conflicting or invalid proposals and votes. */
import type { Batch, Digest, Message } from '../../pbft/messages.js'
import { batchAt } from '../../pbft/slot.js'
import { type Behaviour, type FaultyReplica, replaceMessage } from './faulty-replica.js'

/**
 * An equivocating primary: it proposes two batches for one index, each to half of the backups, and
 * votes for the receiver's batch. Together f+1 such replicas can split the correct ones.
 */
export const equivocate = (): Behaviour => ({
  send: (flight, replica) =>
    replica.isOther(flight.to)
      ? replaceMessage(flight, otherStory(flight.message, replica))
      : [flight],
})

function otherStory(m: Message, replica: FaultyReplica): Message {
  switch (m.type) {
    case 'PrePrepare': {
      if (m.batch === null || m.proposed.sender !== replica.id) return m
      const batch = twin(m.batch)
      const proposed = replica.signed({ ...m.proposed, digest: replica.digestOf(batch) })
      return { ...m, batch, proposed }
    }
    case 'Prepare':
    case 'Commit': {
      const digest = twinOf(m, replica)
      return digest === null ? m : replica.signed({ ...m, digest })
    }
    default:
      return m
  }
}

function twin(batch: Batch): Batch {
  return { ...batch, time: batch.time + 1 }
}

function twinOf(
  m: { readonly index: number; readonly digest: Digest },
  replica: FaultyReplica,
): Digest | null {
  const batch = batchAt(replica.state.slots.get(m.index), m.digest)
  return batch == null ? null : replica.digestOf(twin(batch))
}

/** Proposes digests that do not match their batches, and votes for batches that do not exist. */
export const wrongDigest = (): Behaviour => ({
  send: (flight, replica) => {
    const { message: m, to } = flight
    const digest = replica.garbage(to)
    switch (m.type) {
      case 'PrePrepare': {
        if (m.proposed.sender !== replica.id) return [flight]
        const half = m.proposed.index % 2 === 0
        // Send half of the replicas a different batch under the correct digest, which all vote for.
        if (m.batch !== null && replica.isOther(to))
          return replaceMessage(flight, { ...m, batch: { ...m.batch, time: m.batch.time + 1 } })
        return half
          ? [flight]
          : replaceMessage(flight, { ...m, proposed: replica.signed({ ...m.proposed, digest }) })
      }
      case 'Prepare':
      case 'Commit':
        return replaceMessage(flight, replica.signed({ ...m, digest }))
      default:
        return [flight]
    }
  },
})

/**
 * Sends COMMITs with valid MACs but invalid signatures (decision 14). Each receiver accepts them,
 * but cannot prove them to another replica. A batch whose quorum includes such a COMMIT can be
 * executed, but its certificate does not convince a lagging replica.
 */
export const badlySignedCommits = (): Behaviour => ({
  send: (flight, replica) => {
    const { to, message } = flight
    if (message.type !== 'Commit' || message.sender !== replica.id) return [flight]
    return [{ to, message: replica.hollow(message) }]
  },
})
