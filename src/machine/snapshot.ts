/**
 * A snapshot of the whole machine: a head, the sessions, the state machine's chunks as it returned
 * them, and an end.
 */

import { latin1Decode } from '../base/latin1.js'
import type { Steps } from '../base/steps.js'
import { utf8Encode } from '../base/utf8.js'
import { Reader, Writer } from '../base/varint.js'
import {
  decodeFeatures,
  encodeFeatures,
  type Features,
  NO_FEATURES,
} from '../consensus/features.js'
import {
  decodeVersion,
  encodeVersion,
  FIRST_VERSION,
  VERSION_MAX,
} from '../consensus/machine-version.js'
import { decodeLastChange, encodeLastChange, type LastAdminChange } from './admin-changes.js'
import { FrameReader, FrameWriter } from './frames.js'
import { versionTooOldMessage } from './identity.js'
import type { MachineLimits } from './limits.js'
import {
  decodeRaiseState,
  encodeRaiseState,
  hasRaise,
  NEVER_RAISED,
  type RaiseState,
} from './raise.js'
import { SessionsReader, writeSessions } from './session-records.js'
import { Sessions, type SessionsView } from './sessions.js'
import { demand, demandBytes, type MachineSteps, NO_CHUNK, SnapshotError } from './state-machine.js'
import { decodeTally, encodeTally, NO_VOTES, type Tally } from './tally.js'

const MAGIC = utf8Encode('QRM1')

const HEAD = 1
const SESSIONS = 2
const CHUNK = 3
/** Comes after the head if features are enabled. */
const FEATURES = 4
/** Follows FEATURES once the state machine's version has been raised. */
const VERSION = 5
/** An optional frame, present once a PBFT replica has voted for maintenance. */
const TALLY = 6
/** An optional frame, present once a signed admin change was executed. */
const LAST_CHANGE = 7
/** An optional frame, present for a custom machine with the feature `snapshotHashes`. */
const STATE_HASH = 8
/** An optional frame, present in a cluster that was restored or forced. */
const RAISE = 9

/** A snapshot's log position, and the replicated metadata at that position. */
export interface SnapshotPosition {
  readonly appliedIndex: number
  readonly time: number
  readonly ordinal: number
  readonly features: Features
  /** The state machine's version. Defaults to 1. */
  readonly version?: number
  readonly tally?: Tally
  readonly lastChange?: LastAdminChange | null
  /** The hash of the state that the chunks must restore. */
  readonly stateHash?: string | null
  readonly raise?: RaiseState
}

export interface CapturedState {
  readonly view: SessionsView
  readonly inner: Iterable<Uint8Array>
  /** Called once when the snapshot ends or is abandoned, even if no chunk was read. */
  readonly onClose: () => void
}

/**
 * Encodes a snapshot. It reads the state machine's first chunk immediately, since a generator
 * captures nothing until it is started. Otherwise:
 * 1. A user's state machine has `*snapshot() { yield this.#encode() }`, called after entry 10.
 * 2. The file is opened, and meanwhile entry 11 is applied.
 * 3. The generator's body runs at the first pull. The snapshot at index 10 includes entry 11, which
 *    the log then applies again.
 */
export function writeSnapshot(
  place: SnapshotPosition,
  { view, inner, onClose }: CapturedState,
  limits: MachineLimits,
): IterableIterator<Uint8Array> {
  const chunks = inner[Symbol.iterator]()
  const pieces = writePieces(place, { view, first: chunks.next(), chunks }, limits)
  let open = true
  const close = (): void => {
    if (!open) return
    open = false
    onClose()
    // Close `chunks` directly: if `pieces` was never started, no `finally` block would do so.
    chunks.return?.()
  }
  return {
    [Symbol.iterator]() {
      return this
    },
    next() {
      if (!open) return { done: true, value: undefined }
      const result = pieces.next()
      if (result.done === true) close()
      return result
    },
    return() {
      close()
      return { done: true, value: undefined }
    },
  }
}

function* writePieces(
  place: SnapshotPosition,
  {
    view,
    first,
    chunks,
  }: {
    readonly view: SessionsView
    readonly first: IteratorResult<Uint8Array>
    readonly chunks: Iterator<Uint8Array>
  },
  { snapshotBatchBytes, snapshotPieceBytes }: MachineLimits,
): Generator<Uint8Array, undefined> {
  const frames = new FrameWriter(snapshotPieceBytes)
  const head = new Writer(64).raw(MAGIC).varint(place.appliedIndex).varint(place.time)
  yield* frames.frame(HEAD, head.varint(place.ordinal).varint(view.size).finish())
  if (place.features.size > 0) yield* frames.frame(FEATURES, encodeFeatures(place.features))
  const { version = FIRST_VERSION, tally = NO_VOTES, lastChange = null, stateHash = null } = place
  if (version > FIRST_VERSION) yield* frames.frame(VERSION, encodeVersion(version))
  if (tally.ballots.size > 0) yield* frames.frame(TALLY, encodeTally(tally))
  if (lastChange !== null) yield* frames.frame(LAST_CHANGE, encodeLastChange(lastChange))
  if (stateHash !== null) yield* frames.frame(STATE_HASH, utf8Encode(stateHash))
  const { raise = NEVER_RAISED } = place
  if (hasRaise(raise)) yield* frames.frame(RAISE, encodeRaiseState(raise))
  for (const batch of writeSessions(view, snapshotBatchBytes)) yield* frames.frame(SESSIONS, batch)
  for (let next = first; next.done !== true; next = chunks.next()) {
    demandBytes(next.value, 'snapshot')
    if (next.value === NO_CHUNK) yield NO_CHUNK
    else yield* frames.frame(CHUNK, next.value)
  }
  yield frames.end()
}

/**
 * Reads a snapshot's sessions into a new table, then passes the state machine's chunks to
 * `restore`. That iterator ends only after the checksum was verified. `versionMax` is the version
 * of this node's state machine code.
 */
export function* readSnapshot(
  chunks: Iterable<Uint8Array>,
  restore: MachineSteps['restoreInSteps'],
  limits: MachineLimits,
  versionMax: number = VERSION_MAX,
): Steps<{ place: SnapshotPosition; sessions: Sessions }> {
  const frames = new FrameReader(chunks)
  const head = frames.next()
  demand(head !== null && head.kind === HEAD, 'not a snapshot of a replicated machine')
  const { sessionCount, ...at } = readHead(head.payload)
  let next = frames.next()
  const features = next?.kind === FEATURES ? readFeatures(next.payload) : NO_FEATURES
  if (features.size > 0) next = frames.next()
  const version = next?.kind === VERSION ? decodeVersion(next.payload) : FIRST_VERSION
  demand(version !== null, 'malformed version of the state machine')
  demand(version <= versionMax, versionTooOldMessage(version, versionMax))
  if (version > FIRST_VERSION) next = frames.next()
  const tally = next?.kind === TALLY ? decodeTally(next.payload) : NO_VOTES
  demand(tally !== null, 'malformed votes of the replicas')
  if (tally.ballots.size > 0) next = frames.next()
  const lastChange = next?.kind === LAST_CHANGE ? readLastChange(next.payload) : null
  if (lastChange !== null) next = frames.next()
  const stateHash = next?.kind === STATE_HASH ? latin1Decode(next.payload) : null
  if (stateHash !== null) next = frames.next()
  const raise = next?.kind === RAISE ? decodeRaiseState(next.payload) : NEVER_RAISED
  demand(raise !== null, 'malformed record of the revision raise')
  if (hasRaise(raise)) next = frames.next()
  const place = { ...at, features, version, tally, lastChange, stateHash, raise }
  const sessions = new Sessions(limits)
  const reader = new SessionsReader(sessions, place.ordinal, place.time)
  for (; next !== null && next.kind === SESSIONS; next = frames.next()) {
    reader.batch(next.payload)
    yield
  }
  reader.finish()
  demand(sessions.size === sessionCount, 'number of sessions differs from what the head says')
  let whole = false
  function* innerChunks(): Iterable<Uint8Array> {
    for (; next !== null; next = frames.next()) {
      demand(next.kind === CHUNK, `frame of unknown kind ${next.kind}`)
      yield next.payload
    }
    whole = true
  }
  yield* restore(innerChunks())
  if (!whole) throw new SnapshotError('the machine did not read its snapshot to the end')
  return { place, sessions }
}

function readFeatures(payload: Uint8Array): Features {
  const features = decodeFeatures(payload)
  if (features === null)
    throw new SnapshotError('a later version wrote the snapshot: start that one')
  return features
}

function readLastChange(payload: Uint8Array): LastAdminChange {
  const change = decodeLastChange(payload)
  demand(change !== null, 'malformed record of the last administrative change')
  return change
}

function readHead(
  payload: Uint8Array,
): Omit<SnapshotPosition, 'features'> & { sessionCount: number } {
  const reader = new Reader(payload)
  const magic = latin1Decode(reader.take(MAGIC.length))
  demand(magic === latin1Decode(MAGIC), 'not a snapshot of a replicated machine')
  const appliedIndex = reader.varint()
  const time = reader.varint()
  const ordinal = reader.varint()
  const sessionCount = reader.varint()
  demand(reader.ok && reader.left === 0, 'malformed head of the snapshot')
  return { appliedIndex, time, ordinal, sessionCount }
}
