/** Counts the peer messages that were sent, received and dropped since startup. */

export class Counters {
  messagesSent = 0
  bytesSent = 0
  framesSent = 0
  messagesReceived = 0
  bytesReceived = 0
  /** The target was blocked when the message was about to be written. */
  droppedBlocked = 0
  /** Lost because of an injected fault. */
  droppedLost = 0
  /** Too many messages were delayed by injected faults already. */
  droppedDelayed = 0
  /** Delayed by an injected fault, including copies. */
  delayed = 0
  /** Duplicated by an injected fault. */
  duplicated = 0
  /** The queue to the peer was full. */
  droppedFull = 0
  /** There was no stream to the peer, or it ended while messages waited. */
  droppedDisconnected = 0
  /** The cluster has not formed yet. */
  droppedUnformed = 0
  droppedOversize = 0
  /** To or from an unknown node. */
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
