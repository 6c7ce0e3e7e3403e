/** Replicas whose proposals and votes are not what they seem. */
import type { Batch, Digest, Message } from '../../pbft/messages.js'
import { batchAt } from '../../pbft/slot.js'
import { type Behaviour, type FaultyReplica, instead } from './faulty-replica.js'

/**
 * As primary it proposes two batches for one index, each to half of the other replicas. In each
 * phase it votes for the batch that the receiver knows. f+1 such replicas together split the honest
 * ones.
 */
export const equivocate = (): Behaviour => ({
  send: (flight, replica) =>
    replica.isOther(flight.to) ? instead(flight, otherStory(flight.message, replica)) : [flight],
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

/**
 * Its proposals have a digest that is not that of their batch, and it votes for batches that do not
 * exist.
 */
export const wrongDigest = (): Behaviour => ({
  send: (flight, replica) => {
    const { message: m, to } = flight
    const digest = replica.garbage(to)
    switch (m.type) {
      case 'PrePrepare': {
        if (m.proposed.sender !== replica.id) return [flight]
        const half = m.proposed.index % 2 === 0
        // Half of the replicas get another batch under the true digest, which all votes are for.
        if (m.batch !== null && replica.isOther(to))
          return instead(flight, { ...m, batch: { ...m.batch, time: m.batch.time + 1 } })
        return half
          ? [flight]
          : instead(flight, { ...m, proposed: replica.signed({ ...m.proposed, digest }) })
      }
      case 'Prepare':
      case 'Commit':
        return instead(flight, replica.signed({ ...m, digest }))
      default:
        return [flight]
    }
  },
})

/**
 * Its COMMITs have valid MACs but invalid signatures (decision 14). Each receiver accepts them, but
 * cannot prove them to another replica. A batch that Q commit with its help can be executed, but
 * not shown to a replica that was left behind.
 */
export const hollowCommits = (): Behaviour => ({
  send: (flight, replica) => {
    const { to, message } = flight
    if (message.type !== 'Commit' || message.sender !== replica.id) return [flight]
    return [{ to, message: replica.hollow(message) }]
  },
})
