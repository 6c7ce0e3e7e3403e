/**
 * Detects nodes that run on a copy of a data directory, which may lack votes and log entries. Each
 * time a node starts, it creates a numbered startup record (`Start`, in
 * consensus/formation/member-starts.ts). Members store each other's newest startup record, and send
 * the stored records in every handshake.
 */

import type { HandshakeSeals } from '../../consensus/authentication/handshake-seals.js'
import {
  compareStartup,
  type SignedStartupRecord,
  type StartupRecord,
  type StartVerdict,
  startBytes,
} from '../../consensus/formation/member-starts.js'
import type { NodeId } from '../../consensus/ids.js'
import { dataRefused, NodeError } from '../../replica/errors.js'
import { type AddressOwner, NOT_AT_ADDRESS, type Objection } from '../../rpc/communicator/types.js'
import { CONTINUE_WITHOUT_NODE } from '../../wal/refusal.js'
import type { StartsFile } from '../directory/starts-file.js'

/**
 * The minimum interval between two new startup records from one peer. Storing a record blocks this
 * node, and no real process restarts faster.
 */
const START_MS_MIN = 200

export interface HandshakeTrust {
  readonly seals: HandshakeSeals
  /** The smallest number of members that must include a correct one. */
  readonly weakQuorum: number
}

export interface CopyEvents {
  /** Stops the node with this error. */
  refused(error: NodeError): void
  /**
   * Stops the node permanently, because its data directory is an old copy. If it could restart, its
   * startup number would grow until the copy passed for the newest directory.
   */
  outdated(error: NodeError): void
  /**
   * Reports that this node runs on a copy, and that the peers in `by` have reached the original.
   * The node must not contact them again.
   */
  copied(by: readonly NodeId[]): void
  /** Returns when the peer opened its current stream to this node, or null. */
  calledSince(id: NodeId): number | null
  /** Changes the number in this node's startup record, and calls `done` once that is on disk. */
  renumber(number: number, done: () => void): void
}

export class CopyDetector {
  readonly #trust: HandshakeTrust
  readonly #events: CopyEvents
  readonly #onChange: () => void
  #own: { readonly start: SignedStartupRecord; readonly met: StartsFile } | null = null
  /** The incarnation in which each member last proved its identity. */
  readonly #proven = new Map<NodeId, number>()
  /** When each member's newest startup record was stored (monotonic ms). */
  readonly #recordedAt = new Map<NodeId, number>()
  /** The peers that have this node's startup record on disk. */
  readonly #witnesses = new Set<NodeId>()
  #witnessesMin = 0
  /**
   * For each peer that has stored this node's startup record: the opening time of the peer's
   * incoming stream when the peer last confirmed the record.
   */
  readonly #acceptedOn = new Map<NodeId, number>()
  /** The peers that have reported that this node runs on a copy of a data directory. */
  readonly #accusers = new Set<NodeId>()
  #isRenumbering = false

  /** `onChange` is called when `ownStart` or `peerStarts` has changed. */
  constructor(trust: HandshakeTrust, events: CopyEvents, onChange: () => void) {
    this.#trust = trust
    this.#events = events
    this.#onChange = onChange
  }

  get ownStart(): SignedStartupRecord | null {
    return this.#own?.start ?? null
  }

  get peerStarts(): readonly SignedStartupRecord[] {
    return this.#own?.met.all ?? []
  }

  get witnesses(): ReadonlySet<NodeId> {
    return this.#witnesses
  }

  /** How many peers must store this node's startup record before it may bootstrap (new-key.ts). */
  get witnessesMin(): number {
    return this.#witnessesMin
  }

  newestStartOf(id: NodeId): StartupRecord | undefined {
    return this.peerStarts.find((one) => one.id === id)
  }

  /** True if the startup record is signed by the member that it names. Always true with Raft. */
  isAuthentic(start: SignedStartupRecord): boolean {
    return this.#trust.seals.isGood(start.id, 'start', startBytes(start), start.seal)
  }

  /**
   * Sets this node's startup record. Call this before any message is sent or handled, because PBFT
   * peers reject a handshake without a startup record.
   */
  begin(start: StartupRecord, met: StartsFile, witnessesMin = 0): void {
    this.#witnessesMin = witnessesMin
    const seal = this.#trust.seals.seal('start', startBytes(start))
    this.#own = { start: { ...start, seal }, met }
    this.#onChange()
  }

  /**
   * Handles a peer's report that another process runs this node's data directory at this member's
   * address. The node concludes that it is the copy once a weak quorum reports this, unless a weak
   * quorum has already accepted its startup record.
   */
  heardCopy(by: NodeId): void {
    this.#accusers.add(by)
    if (this.#accusers.size < this.#trust.weakQuorum) return
    if (this.#witnesses.size < this.#trust.weakQuorum) this.#events.copied([...this.#accusers])
  }

  /** Counts the peer as a witness if the startup records that it has stored include this node's. */
  noteWitness(id: NodeId, met: readonly SignedStartupRecord[]): void {
    const own = this.ownStart
    if (!met.some((one) => own?.id === one.id && compareStartup(own, one) === 'known')) return
    this.#witnesses.add(id)
    const since = this.#events.calledSince(id)
    if (since !== null) this.#acceptedOn.set(id, since)
  }

  /**
   * Returns the error to stop with if the peer `by` knows a later startup of this node's data
   * directory, which makes the directory an old copy. Otherwise returns null.
   */
  whyOutdated(
    met: readonly SignedStartupRecord[],
    by: NodeId,
    hasFormed: boolean,
  ): NodeError | null {
    const start = this.ownStart
    if (start === null) return null
    const newest = met.find(({ id, uid }) => id === start.id && uid === start.uid)
    if (newest === undefined || compareStartup(start, newest) !== 'older') return null
    if (!this.isAuthentic(newest) || (hasFormed && this.#outranks(newest, by))) return null
    return this.#witnessesMin > 0 ? usedKey(by) : oldCopy(by, newest, start)
  }

  /** Stores a peer's startup record. Returns false if it is rate-limited or the write fails. */
  tryRecord(start: SignedStartupRecord | null): boolean {
    return !this.#isTooSoon(start) && this.#record(start) !== null
  }

  /** Returns why the calling peer is rejected, or null once its startup record is on disk. */
  objection(
    start: SignedStartupRecord,
    isProven: boolean,
    resident: () => AddressOwner,
  ): Objection | null {
    const { id } = start
    if (this.#isReplayed(start, isProven))
      return {
        code: 'signature',
        text: `${id} proved its identity earlier, but this handshake has no proof`,
      }
    const elsewhere = this.#notAtAddress(start, resident)
    if (elsewhere !== null) return elsewhere
    if (this.#isTooSoon(start))
      return { code: 'malformed', text: `${id} restarts more often than a process can` }
    const verdict = this.#record(start)
    if (verdict === null)
      return {
        code: 'malformed',
        text: `the disk of this node is full, so the start of ${id} cannot be recorded: free some space`,
      }
    if (verdict !== 'older') return null
    return {
      code: 'start',
      text: `a later start of ${id} is known: this is an old copy of its data directory`,
    }
  }

  /**
   * Rejects a peer's newer startup record until that process has responded at its member's address.
   * Messages go nowhere else, so only that process can vote. If an incoming connection were enough:
   * 1. A's directory is copied and started elsewhere. The copy sends B the next startup record.
   * 2. B stores that record, and sends it in its handshakes.
   * 3. A, which has lost nothing, concludes that it is an old copy.
   * Startup number 1 is exempt, because a copy never has that number.
   */
  #notAtAddress(start: SignedStartupRecord, resident: () => AddressOwner): Objection | null {
    if (start.number === 1 || this.#own?.met.judge(start) !== 'newer') return null
    const found = resident()
    if (found === 'caller') return null
    if (found === 'unknown') return { code: 'unconfirmed', text: NOT_AT_ADDRESS }
    const text = `${start.id} still runs at its address: this is a copy of its data directory`
    return { code: 'copy', text }
  }

  /**
   * Handles a peer that knows a `later` startup record, from a copy of this directory. An older
   * file may hold the record of any caller, and a faulty replica can relay a record. If the peer
   * has stayed connected since it accepted this process, it has sent nothing to the copy. This node
   * then raises its own startup number above the copy's, and returns true.
   */
  #outranks(later: StartupRecord, by: NodeId): boolean {
    const own = this.#own
    const number = later.number + 1
    const isUnbroken = this.#acceptedOn.get(by) === this.#events.calledSince(by)
    if (own === null || !isUnbroken || !Number.isSafeInteger(number)) return false
    if (this.#isRenumbering) return true
    this.#isRenumbering = true
    this.#events.renumber(number, () => {
      this.#isRenumbering = false
      this.begin({ ...own.start, number }, own.met)
    })
    return true
  }

  /**
   * Detects a replayed handshake, since a process that has proved its identity once always does so.
   * Without this check:
   * 1. Peer authentication is optional, and a member proves its identity.
   * 2. An attacker replays one of its handshakes without a proof.
   * 3. The node disconnects the real member.
   */
  #isReplayed(start: StartupRecord, isProven: boolean): boolean {
    if (isProven) this.#proven.set(start.id, start.incarnation)
    return !isProven && this.#proven.get(start.id) === start.incarnation
  }

  #isTooSoon(start: SignedStartupRecord | null): boolean {
    if (start === null || this.#own?.met.judge(start) !== 'newer') return false
    const now = performance.now()
    const before = this.#recordedAt.get(start.id)
    if (before !== undefined && now - before < START_MS_MIN) return true
    this.#recordedAt.set(start.id, now)
    return false
  }

  /**
   * Stores a peer's startup record. Returns null if the write fails.
   * A full disk must not stop the node, or this could happen:
   * 1. The disks of two nodes are full. They accept no commands, but serve reads.
   * 2. The third node is restarted.
   * 3. Storing its record stops the others. No node is left, and none can restart.
   */
  #record(start: SignedStartupRecord | null): StartVerdict | null {
    if (start === null || this.#own === null) return 'known'
    try {
      const verdict = this.#own.met.meet(start)
      if (verdict === null) this.#recordedAt.delete(start.id)
      if (verdict === 'newer') this.#onChange()
      return verdict
    } catch (error) {
      if (!(error instanceof NodeError)) throw error
      this.#events.refused(error)
      return null
    }
  }
}

function usedKey(by: NodeId): NodeError {
  return dataRefused(
    `this data directory was wiped: ${by} knows another one with this key. ` +
      'A replica that has lost its log and votes must not vote again with its key; put the directory back ' +
      'as it was when the node last ran, or give the replica another key with `quorate member replace` (docs/pbft.md#a-lost-replica)',
  )
}

function oldCopy(by: NodeId, newest: StartupRecord, own: StartupRecord): NodeError {
  return dataRefused(
    `this data directory is an old copy: ${by} knows start ${newest.number} of it, and this is ` +
      `${newest.number === own.number ? 'another start of that number' : `start ${own.number}`}. ` +
      'A member that has lost its log and votes must not rejoin under its name; ' +
      `put the newest directory back, ${CONTINUE_WITHOUT_NODE}`,
  )
}
