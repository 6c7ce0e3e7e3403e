/** Counts the peer messages that were sent, received and dropped since startup. */

export class Counters {
  messagesSent = 0
  bytesSent = 0
  framesSent = 0
  messagesReceived = 0
  bytesReceived = 0
  droppedBlocked = 0
  droppedLost = 0
  /** Messages dropped because injected faults were already delaying too many. */
  droppedDelayed = 0
  /** Messages delayed by an injected fault, including duplicates. */
  delayed = 0
  duplicated = 0
  droppedFull = 0
  /** Messages dropped because there was no stream to the peer, or it ended while they waited. */
  droppedDisconnected = 0
  /** Messages dropped because the cluster had not bootstrapped yet. */
  droppedUnformed = 0
  droppedOversize = 0
  /** Messages dropped because their target or consensus group was unknown. */
  droppedUnknown = 0
  corruptFrames = 0
  dials = 0
  connects = 0
  refusals = 0
  /** TCP probes of a silent leader's machine, and how many of them got no response. */
  probes = 0
  probesUnanswered = 0
  snapshotsSent = 0
  snapshotBytesSent = 0

  /** Returns the counters under the names that `status` and metrics show. */
  asMap(): Map<string, number> {
    const out = new Map<string, number>()
    for (const [key, value] of Object.entries(this))
      if (typeof value === 'number') out.set(`peer_${snake(key)}`, value)
    return out
  }
}

function snake(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}
