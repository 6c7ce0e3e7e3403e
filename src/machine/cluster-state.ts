/**
 * Executes cluster commands (`Request.enables`), which have no session, and holds the replicated
 * state that they change: the enabled features, the state machine's version, PBFT's maintenance
 * votes, the last signed admin change, and the revision raise.
 */

import { EMPTY } from '../base/bytes.js'
import { type AdminChange, adminChangeIn } from '../consensus/admin-change.js'
import { principalOf } from '../consensus/auth.js'
import type { Request, Voters } from '../consensus/contract.js'
import {
  decodeFeatures,
  encodeFeatures,
  type Features,
  featureSet,
  featuresUpTo,
  unsupportedFeatures,
} from '../consensus/features.js'
import type { Index } from '../consensus/ids.js'
import { decodeKeyChange, featuresOf } from '../consensus/key-change.js'
import { decodeVersion, encodeVersion, FIRST_VERSION } from '../consensus/machine-version.js'
import type { Vote } from '../consensus/maintenance-vote.js'
import {
  type AdminResult,
  adminChangeRecord,
  encodeAdminResult,
  encodeLastChange,
  type LastAdminChange,
  resultWithoutExecution,
} from './admin-changes.js'
import { encodeOk } from './answers.js'
import type { Hasher } from './hash.js'
import { versionTooOldMessage } from './identity.js'
import { encodeRaiseState, hasRaise, NEVER_RAISED, type RaiseState, raiseTarget } from './raise.js'
import type { SnapshotPosition } from './snapshot.js'
import type { ApplyContext, MachineSteps } from './state-machine.js'
import {
  agreedValue,
  encodeTally,
  NO_VOTES,
  type Tally,
  tallyWithVote,
  withoutSpaceVotes,
} from './tally.js'

const VOTED = encodeOk(EMPTY)
const DENIED = encodeOk(EMPTY)
/** Features that any key may enable, as in earlier releases, whose log must replay unchanged. */
const UNGUARDED_FEATURES = featuresUpTo('0.6.0')

type SavedState = Pick<SnapshotPosition, 'features' | 'version' | 'tally' | 'lastChange' | 'raise'>

export class ClusterState {
  readonly #steps: MachineSteps
  /** The version of this node's state machine code, which `#version` must not exceed. */
  readonly #codeVersion: number
  #features: Features
  #version: number = FIRST_VERSION
  #tally: Tally = NO_VOTES
  #lastChange: LastAdminChange | null = null
  #raise: RaiseState = NEVER_RAISED

  constructor(steps: MachineSteps, codeVersion: number, features: Features) {
    this.#steps = steps
    this.#codeVersion = codeVersion
    this.#features = features
  }

  get features(): Features {
    return this.#features
  }

  get version(): number {
    return this.#version
  }

  get tally(): Tally {
    const isDisarmed = this.#tally.isFull && this.#steps.hasVotedAlarm === false
    return isDisarmed ? withoutSpaceVotes(this.#tally) : this.#tally
  }

  get nextChangeNumber(): number | undefined {
    return this.#features.has('governance') ? (this.#lastChange?.number ?? 0) + 1 : undefined
  }

  get raise(): RaiseState {
    return this.#raise
  }

  /** The number that the next raise must exceed. */
  get highestNumber(): number {
    return Math.max(this.#raise.raisedTo, this.#steps.revision ?? 0)
  }

  /** Starts the raise of a forced cluster, which cannot wait for `upgrade finish`. */
  requireRaise(): void {
    this.#enable(encodeFeatures(['revisionRaise']))
    const { raisedTo, pending } = this.#raise
    this.#raise = { raisedTo, pending: pending ?? { clock: 'Command', revisionMin: 0 } }
  }

  /** Performs the pending raise. Changes nothing if there is none, or the clock is wrong. */
  raiseTo(clockUs: number, index: Index): void {
    const { pending } = this.#raise
    const raisedTo = pending === null ? null : raiseTarget(clockUs, pending, this.highestNumber)
    if (typeof raisedTo !== 'number') return
    this.#raise = { raisedTo, pending: null }
    this.#steps.raiseRevision?.(raisedTo, index)
  }

  /** Executes a cluster command other than a vote or a raise, and returns the encoded response. */
  execute(request: Request, voters: Voters | undefined): Uint8Array {
    const change = adminChangeIn(request)
    if (change === null) return this.#mayEnable(request) ? this.#enable(request.command) : DENIED
    return encodeOk(encodeAdminResult(this.#administer(change, request.seq, voters)))
  }

  /** Counts a PBFT replica's maintenance vote, and does what f+1 replicas have voted for. */
  countVote(
    vote: Vote,
    key: Uint8Array,
    voters: Voters | undefined,
    context: ApplyContext,
  ): Uint8Array {
    if (voters === undefined || !this.#features.has('maintenanceVotes')) return VOTED
    const before = this.tally
    const tally = tallyWithVote(before, key, vote, voters)
    this.#tally = tally
    const snapshot = agreedValue(tally, 'snapshot', voters)
    const decision = {
      isFull: tally.isFull,
      compactRevision: agreedValue(tally, 'compaction', voters),
      snapshotAfter: snapshot > agreedValue(before, 'snapshot', voters) ? snapshot : 0,
    }
    this.#steps.maintain?.(decision, context)
    // Cap at this vote's version, which a quorum runs. Older votes may be for a rolled-back deploy.
    const asked = vote.subject === 'version' ? vote.value : FIRST_VERSION
    const version = Math.min(asked, agreedValue(tally, 'version', voters))
    if (version > this.#version) this.#enable(encodeVersion(version))
    return VOTED
  }

  addTo(hasher: Hasher): void {
    // Omit features while there are none, so that older states keep their hash.
    if (this.#features.size > 0) hasher.bytes(encodeFeatures(this.#features))
    if (this.#version > FIRST_VERSION) hasher.number(this.#version)
    if (this.#tally.ballots.size > 0) hasher.bytes(encodeTally(this.#tally))
    if (this.#lastChange !== null) hasher.bytes(encodeLastChange(this.#lastChange))
    if (hasRaise(this.#raise)) hasher.bytes(encodeRaiseState(this.#raise))
  }

  capture(): SavedState {
    return {
      features: this.#features,
      version: this.#version,
      tally: this.#tally,
      lastChange: this.#lastChange,
      raise: this.#raise,
    }
  }

  restore(saved: SavedState): void {
    this.#features = saved.features
    this.#version = saved.version ?? FIRST_VERSION
    this.#tally = saved.tally ?? NO_VOTES
    this.#lastChange = saved.lastChange ?? null
    this.#raise = saved.raise ?? NEVER_RAISED
  }

  /**
   * Whether a request may enable features. A faulty primary can order it unchecked, so it is
   * authorized here. Unknown features are covered too, so that later releases deny the same
   * requests.
   */
  #mayEnable({ auth, command }: Request): boolean {
    if (auth === undefined || this.#steps.mayUpgrade?.(principalOf(auth)) !== false) return true
    const features = decodeFeatures(command)
    // Allow a key change, which a quorum signed, and a version raise, as earlier releases do.
    if (features === null) return (decodeKeyChange(command) ?? decodeVersion(command)) !== null
    return unsupportedFeatures(features, UNGUARDED_FEATURES).size === 0
  }

  /**
   * Enables features from the next entry on, since the requests of this entry were proposed before.
   * The result lists all enabled features.
   */
  #enable(command: Uint8Array): Uint8Array {
    // A key change also enables features, since earlier releases cannot read the log after it.
    const change = decodeKeyChange(command)
    const features =
      change === null
        ? (decodeFeatures(command) ?? this.#raiseVersion(command))
        : featuresOf(change)
    if (features === null)
      throw new Error('the cluster has enabled a feature of a later release: upgrade this node')
    const all = new Set([...this.#features, ...features])
    if (all.size > this.#features.size) this.#features = all
    return encodeOk(encodeFeatures(this.#features))
  }

  /** Executes a signed admin change. A failed change uses up its number, so it never runs later. */
  #administer(change: AdminChange, nonce: number, voters: Voters | undefined): AdminResult {
    // Reject the change over Raft, which has no `voters` and verifies no signatures.
    if (voters === undefined || !this.#features.has('governance')) return { verdict: 'not-enabled' }
    const position = { last: this.#lastChange, epoch: voters.epoch }
    const result = resultWithoutExecution(change, nonce, position)
    if (result !== null) return result
    const failure = this.#runAdminCommands(change) ?? ''
    if (failure === '' && change.features.length > 0) this.#enable(change.features)
    this.#lastChange = adminChangeRecord(change, nonce, failure)
    return { verdict: 'executed', failure }
  }

  #runAdminCommands(change: AdminChange): string | null {
    if (change.commands.length === 0 && !change.replacesUsers) return null
    if (this.#steps.administer === undefined) return 'only the key-value store has users'
    return this.#steps.administer(change)
  }

  /** Raises the machine version, and returns the features needed. Null for any other command. */
  #raiseVersion(command: Uint8Array): Features | null {
    const version = decodeVersion(command)
    if (version === null) return null
    // This node was downgraded while the entry was in flight.
    if (version > this.#codeVersion)
      throw new Error(versionTooOldMessage(version, this.#codeVersion))
    this.#version = Math.max(this.#version, version)
    return featureSet(['upgrade', 'machineVersions'])
  }
}
