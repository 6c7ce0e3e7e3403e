/**
 * What a node announces in each handshake: how far the cluster has formed, its endpoint for
 * clients, so that any node can name the leader's, its own start, and the newest starts that it
 * knows of others.
 */
import { EMPTY } from '../../base/bytes.js'
import { utf8Decode, utf8Encode } from '../../base/utf8.js'
import { Reader, Writer } from '../../base/varint.js'
import { SIGNATURE_BYTES } from '../authentication/suite.js'
import type { NodeId } from '../ids.js'
import { decodeFormationState, encodeFormationState, type FormationState } from './formation.js'
import { decodeVote, encodeVote } from './majority.js'
import {
  isPossibleStart,
  readStart,
  type SealedStart,
  type Start,
  writeStart,
} from './member-starts.js'

/** What a node states about itself. */
export interface OwnStatement {
  readonly formation: FormationState
  /** `host:port`, or empty without a client port. */
  readonly clientEndpoint: string
  /** Null if it is not given. */
  readonly start: SealedStart | null
}

export interface Announcement extends OwnStatement {
  /** Starts of other members, one of each and each signed by its member. */
  readonly met: readonly SealedStart[]
  /** The node's signature of its own statement. Empty with Raft. */
  readonly seal: Uint8Array
}

/** Maximum number of starts in an announcement, more than any cluster has members. */
const MET_MAX = 256

export function encodeAnnouncement(announcement: Announcement): Uint8Array {
  const { formation, clientEndpoint, start, met, seal } = announcement
  const w = new Writer(512).chunk(encodeFormationState(formation)).chunk(utf8Encode(clientEndpoint))
  const starts = (start === null ? met : [start, ...met]).slice(0, MET_MAX)
  w.byte(start === null ? 0 : 1).varint(starts.length)
  for (const one of starts) writeStart(w, one)
  for (const one of starts) w.chunk(one.seal)
  w.chunk(seal)
  if (formation.vote !== undefined) w.chunk(encodeVote(formation.vote))
  return w.finish()
}

/**
 * Returns null if the bytes are no announcement. Invalid starts and a second one of the same member
 * are left out, since each may have to be verified. Fields that a later version appends are
 * ignored.
 */
export function decodeAnnouncement(bytes: Uint8Array): Announcement | null {
  const r = new Reader(bytes)
  const state = decodeFormationState(r.chunk())
  const clientEndpoint = utf8Decode(r.chunk())
  const told = r.byte() === 1
  const count = r.varint()
  if (count > MET_MAX) return null
  const unsealed: Start[] = []
  for (let i = 0; i < count && r.ok; i++) unsealed.push(readStart(r))
  // Announcements of earlier versions end here.
  const isSealed = r.ok && r.left > 0
  const starts = unsealed.map((one) => ({ ...one, seal: isSealed ? readSeal(r) : EMPTY }))
  const seal = isSealed ? readSeal(r) : EMPTY
  if (!r.ok || state === null) return null
  const vote = r.left > 0 ? decodeVote(r.chunk()) : null
  const formation = vote === null ? state : { ...state, vote }
  const [first] = told ? starts : []
  const start = first !== undefined && isPossible(first) ? first : null
  return { formation, clientEndpoint, start, met: oneOfEach(told ? starts.slice(1) : starts), seal }
}

/**
 * Returns the bytes that a node signs. They name the peer, as it could otherwise present them to
 * others as its own.
 */
export function ownStatementBytes(statement: OwnStatement, to: NodeId): Uint8Array {
  const { formation, clientEndpoint, start } = statement
  const w = new Writer(512).chunk(utf8Encode(to))
  w.chunk(encodeFormationState(formation)).chunk(utf8Encode(clientEndpoint))
  if (start !== null) writeStart(w, start)
  return w.finish()
}

/** Returns a copy, which is kept after the handshake. */
function readSeal(r: Reader): Uint8Array {
  return new Uint8Array(r.chunk())
}

/** Whether a start is valid and its signature has the right size, as it is stored and forwarded unchanged. */
function isPossible(start: SealedStart): boolean {
  const { length } = start.seal
  return isPossibleStart(start) && (length === 0 || length === SIGNATURE_BYTES)
}

function oneOfEach(starts: readonly SealedStart[]): SealedStart[] {
  const byId = new Map<NodeId, SealedStart>()
  for (const start of starts)
    if (isPossible(start) && !byId.has(start.id)) byId.set(start.id, start)
  return [...byId.values()]
}
