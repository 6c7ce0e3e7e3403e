/** Counts the work of a cluster, so that repeated or needless work can fail a run. */
import type { Index, NodeId } from '../../consensus/ids.js'

/** Totals over all nodes since the start of the run. */
export interface WorkTotals {
  readonly messages: number
  readonly batches: number
  readonly snapshotsWritten: number
  readonly snapshotsSent: number
}

/** Log entries and snapshots that the watched nodes have sent each other since `watchRepeats`. */
export interface Retransmissions {
  readonly entries: number
  /** Number of entries that the same node had already sent to the same receiver. */
  readonly entriesAgain: number
  /** Snapshots that the same node had sent to the same receiver before. */
  readonly snapshotsAgain: number
}

export class WorkCounter {
  #messages = 0
  #batches = 0
  #snapshotsWritten = 0
  #snapshotsSent = 0
  /**
   * By sender and receiver: the indices of the entries sent, and the negated indices of the
   * snapshots sent. Null until `watchRepeats` is called.
   */
  #sent: Map<string, Set<Index>> | null = null
  #watched: ReadonlySet<NodeId> = new Set()
  #repeats: Retransmissions = { entries: 0, entriesAgain: 0, snapshotsAgain: 0 }

  sendMessage(): void {
    this.#messages++
  }

  /** Counts a sent log entry, once `watchRepeats` has been called. */
  sendEntry(from: NodeId, to: NodeId, index: Index): void {
    if (!this.#watches(from, to)) return
    const { entries, entriesAgain } = this.#repeats
    const again = this.#isAgain(from, to, index) ? 1 : 0
    this.#repeats = { ...this.#repeats, entries: entries + 1, entriesAgain: entriesAgain + again }
  }

  appendBatch(): void {
    this.#batches++
  }

  writeSnapshot(): void {
    this.#snapshotsWritten++
  }

  sendSnapshot(from: NodeId, to: NodeId, index: Index): void {
    this.#snapshotsSent++
    if (!this.#watches(from, to) || !this.#isAgain(from, to, -index)) return
    this.#repeats = { ...this.#repeats, snapshotsAgain: this.#repeats.snapshotsAgain + 1 }
  }

  /**
   * Starts counting retransmissions among `nodes`. Pass only correct nodes: a Byzantine replica may
   * request the same entry indefinitely, and its peers must respond, within limits.
   */
  watchRepeats(nodes: ReadonlySet<NodeId>): void {
    this.#sent = new Map()
    this.#watched = nodes
    this.#repeats = { entries: 0, entriesAgain: 0, snapshotsAgain: 0 }
  }

  get watchesRepeats(): boolean {
    return this.#sent !== null
  }

  get repeats(): Retransmissions {
    return this.#repeats
  }

  get work(): WorkTotals {
    return {
      messages: this.#messages,
      batches: this.#batches,
      snapshotsWritten: this.#snapshotsWritten,
      snapshotsSent: this.#snapshotsSent,
    }
  }

  #watches(from: NodeId, to: NodeId): boolean {
    return this.#sent !== null && this.#watched.has(from) && this.#watched.has(to)
  }

  #isAgain(from: NodeId, to: NodeId, index: Index): boolean {
    const link = `${from}>${to}`
    const known = this.#sent?.get(link) ?? new Set()
    this.#sent?.set(link, known)
    if (known.has(index)) return true
    known.add(index)
    return false
  }
}

/** Describes work that an idle cluster did beyond sending heartbeats, or returns null. */
export function needlessWork(
  before: WorkTotals,
  now: WorkTotals,
  messagesMax: number,
): string | null {
  const messages = now.messages - before.messages
  if (messages > messagesMax)
    return `${messages} messages were sent, more than ${Math.floor(messagesMax)}`
  const batches = now.batches - before.batches
  if (batches > 0) return `${batches} batches were written to logs`
  const written = now.snapshotsWritten - before.snapshotsWritten
  if (written > 0) return `${written} snapshots were written`
  const sent = now.snapshotsSent - before.snapshotsSent
  return sent > 0 ? `${sent} snapshots were sent` : null
}
