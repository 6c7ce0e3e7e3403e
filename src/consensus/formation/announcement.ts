/**
 * What a node announces in each handshake: its bootstrap state, its client endpoint (so that any
 * node can redirect to the leader), and the newest startup records of itself and the other members.
 */
import { utf8Decode, utf8Encode } from '../../base/utf8.js'
import { Reader, Writer } from '../../base/varint.js'
import { SIGNATURE_BYTES } from '../authentication/suite.js'
import type { NodeId } from '../ids.js'
import { decodeFormationState, encodeFormationState, type FormationState } from './formation.js'
import { decodeVote, encodeVote } from './majority.js'
import {
  isValidStartup,
  readStart,
  type SignedStartupRecord,
  type StartupRecord,
  writeStart,
} from './member-starts.js'

/** What a node states about itself. */
export interface OwnStatement {
  readonly formation: FormationState
  /** `host:port`, or empty without a client port. */
  readonly clientEndpoint: string
  /** The startup record of the node's current run, or null if it announces none. */
  readonly start: SignedStartupRecord | null
}

export interface Announcement extends OwnStatement {
  /** The newest known startup record of each other member, signed by that member. */
  readonly met: readonly SignedStartupRecord[]
  /** The node's signature of its `OwnStatement` fields. Empty with Raft. */
  readonly seal: Uint8Array
}

/** Maximum number of startup records in an announcement. No cluster has this many members. */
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
 * Returns null if the bytes are malformed. Drops startup records that are invalid or repeat a
 * member, since each may cost a signature check. Ignores fields that a later version appends.
 */
export function decodeAnnouncement(bytes: Uint8Array): Announcement | null {
  const r = new Reader(bytes)
  const state = decodeFormationState(r.chunk())
  const clientEndpoint = utf8Decode(r.chunk())
  const told = r.byte() === 1
  const count = r.varint()
  if (count > MET_MAX) return null
  const unsealed: StartupRecord[] = []
  for (let i = 0; i < count && r.ok; i++) unsealed.push(readStart(r))
  const starts = unsealed.map((one) => ({ ...one, seal: readSeal(r) }))
  const seal = readSeal(r)
  if (!r.ok || state === null) return null
  const vote = r.left > 0 ? decodeVote(r.chunk()) : null
  const formation = vote === null ? state : { ...state, vote }
  const [first] = told ? starts : []
  const start = first !== undefined && isPossible(first) ? first : null
  return { formation, clientEndpoint, start, met: oneOfEach(told ? starts.slice(1) : starts), seal }
}

/**
 * Returns the bytes that a node signs. They name the receiver, which could otherwise replay them to
 * other nodes.
 */
export function ownStatementBytes(statement: OwnStatement, to: NodeId): Uint8Array {
  const { formation, clientEndpoint, start } = statement
  const w = new Writer(512).chunk(utf8Encode(to))
  w.chunk(encodeFormationState(formation)).chunk(utf8Encode(clientEndpoint))
  if (start !== null) writeStart(w, start)
  return w.finish()
}

/** Reads a signature as a copy, because it is kept after the handshake. */
function readSeal(r: Reader): Uint8Array {
  return new Uint8Array(r.chunk())
}

/** Checks a startup record and its signature's size, as both are stored and forwarded as is. */
function isPossible(start: SignedStartupRecord): boolean {
  const { length } = start.seal
  return isValidStartup(start) && (length === 0 || length === SIGNATURE_BYTES)
}

function oneOfEach(starts: readonly SignedStartupRecord[]): SignedStartupRecord[] {
  const byId = new Map<NodeId, SignedStartupRecord>()
  for (const start of starts)
    if (isPossible(start) && !byId.has(start.id)) byId.set(start.id, start)
  return [...byId.values()]
}
