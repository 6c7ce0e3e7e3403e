/** Encodes what both protocols write: names, members, configurations and snapshot metadata. */

import { assert, present } from '../base/assert.js'
import { utf8Decode } from '../base/utf8.js'
import { Reader, type Writer } from '../base/varint.js'
import type { Configuration, Member, MemberDetails, Request, SnapshotMeta } from './contract.js'
import { impliesEnables } from './request-validation.js'

/** Maximum length of a received list. Longer ones are rejected before memory is allocated. */
export const LIST_MAX: number = 1 << 20

export function writeList<T>(
  w: Writer,
  list: readonly T[],
  write: (w: Writer, one: T) => void,
): void {
  w.varint(list.length)
  for (const one of list) write(w, one)
}

/** Returns null if the list has more than `max` items or one of them is invalid. */
export function readList<T>(
  r: Reader,
  read: (r: Reader) => T | null,
  max: number = LIST_MAX,
): T[] | null {
  const count = r.varint()
  if (count > max) return null
  const list: T[] = []
  for (let i = 0; i < count; i++) {
    const one = read(r)
    if (one === null || !r.ok) return null
    list.push(one)
  }
  return list
}

/** Reads items to the end of the bytes. Returns null if one is invalid. */
export function readAll<T>(bytes: Uint8Array, read: (r: Reader) => T | null): T[] | null {
  const r = new Reader(bytes)
  const all: T[] = []
  while (r.left > 0) {
    const one = read(r)
    if (one === null || !r.ok) return null
    all.push(one)
  }
  return all
}

export function writeText(w: Writer, text: string): void {
  w.text(text)
}

export function readText(r: Reader): string {
  return utf8Decode(r.chunk())
}

export function writeMembers(w: Writer, members: readonly Member[]): void {
  w.varint(members.length)
  for (const member of members) {
    writeText(w, member.id)
    writeText(w, member.uid)
  }
}

export function readMembers(r: Reader): Member[] {
  const count = r.varint()
  const members: Member[] = []
  for (let i = 0; i < count && r.ok; i++) members.push({ id: readText(r), uid: readText(r) })
  return members
}

/** Flags of an encoded configuration. */
const AUTO_LEAVE = 1
/** Flag: the members' details follow. Set once the members have changed (`memberChanges`). */
const HAS_DETAILS = 2
/** Flag: the names that may join automatically follow, before the details (`autoJoin`). */
const HAS_WANTED = 4

export function writeConfiguration(w: Writer, c: Configuration): void {
  writeMembers(w, c.members)
  for (const ids of [c.voters, c.votersOutgoing, c.learners, c.learnersNext]) writeTexts(w, ids)
  const details = c.members.flatMap((member) => member.details ?? [])
  const flags = (c.autoLeave ? AUTO_LEAVE : 0) | (details.length > 0 ? HAS_DETAILS : 0)
  if (c.wanted === undefined) w.byte(flags)
  else writeTexts(w.byte(flags | HAS_WANTED), c.wanted)
  if (details.length === 0) return
  assert(details.length === c.members.length, 'all members have details or none has')
  for (const one of details) writeDetails(w, one)
}

export function readConfiguration(r: Reader): Configuration {
  const members = readMembers(r)
  const [voters, votersOutgoing] = [readTexts(r), readTexts(r)]
  const [learners, learnersNext] = [readTexts(r), readTexts(r)]
  const flags = r.byte()
  if (flags > (AUTO_LEAVE | HAS_DETAILS | HAS_WANTED)) r.fail()
  const wanted = (flags & HAS_WANTED) === 0 ? {} : { wanted: readTexts(r) }
  const autoLeave = (flags & AUTO_LEAVE) !== 0
  const described =
    (flags & HAS_DETAILS) === 0
      ? members
      : members.map((member) => ({ ...member, details: readDetails(r) }))
  return {
    members: described,
    voters,
    votersOutgoing,
    learners,
    learnersNext,
    autoLeave,
    ...wanted,
  }
}

/** Flags of a member's details. */
const PROMOTES = 1
const HAS_TOKEN = 2
const ONLY_IF_LOST = 4

function writeDetails(w: Writer, details: MemberDetails): void {
  const { joinToken } = details
  writeText(w, details.name)
  writeTexts(w, details.peerUrls)
  w.byte(
    (details.promotes ? PROMOTES : 0) |
      (joinToken === undefined ? 0 : HAS_TOKEN) |
      (details.onlyIfLost ? ONLY_IF_LOST : 0),
  )
  writeText(w, details.replaces ?? '')
  if (joinToken === undefined) return
  writeText(w, joinToken.hash)
  w.varint(joinToken.expiresAt)
}

function readDetails(r: Reader): MemberDetails {
  const name = readText(r)
  const peerUrls = readTexts(r)
  const flags = r.byte()
  if (flags > (PROMOTES | HAS_TOKEN | ONLY_IF_LOST)) r.fail()
  const replaces = readText(r)
  const details = {
    name,
    peerUrls,
    promotes: (flags & PROMOTES) !== 0,
    replaces: replaces === '' ? null : replaces,
    ...((flags & ONLY_IF_LOST) === 0 ? {} : { onlyIfLost: true as const }),
  }
  if ((flags & HAS_TOKEN) === 0) return details
  return { ...details, joinToken: { hash: readText(r), expiresAt: r.varint() } }
}

export function writeSnapshotMeta(w: Writer, snapshot: SnapshotMeta): void {
  w.varint(snapshot.index).varint(snapshot.term).varint(snapshot.time)
  writeConfiguration(w, snapshot.configuration)
  writeText(w, snapshot.digest)
  w.varint(snapshot.bytes)
}

export function readSnapshotMeta(r: Reader): SnapshotMeta {
  return {
    index: r.varint(),
    term: r.varint(),
    time: r.varint(),
    configuration: readConfiguration(r),
    digest: readText(r),
    bytes: r.varint(),
  }
}

export function writeTexts(w: Writer, texts: readonly string[]): void {
  w.varint(texts.length)
  for (const text of texts) writeText(w, text)
}

export function readTexts(r: Reader): string[] {
  const count = r.varint()
  const texts: string[] = []
  for (let i = 0; i < count && r.ok; i++) texts.push(readText(r))
  return texts
}

/**
 * A byte after a request list. It means that requests with a command but no session have `enables`
 * set, i.e. are cluster commands.
 */
const ENABLES = 1

/** Appends the ENABLES marker if needed. It tells a cluster command from the opening of a session. */
export function writeEnablesMarker(w: Writer, requests: readonly Request[]): void {
  if (requests.some((request) => request.enables === true)) w.byte(ENABLES)
}

/** Reads the optional ENABLES marker, and sets `enables` on the requests. Null if it is invalid. */
export function readEnablesMarker(r: Reader, requests: Request[]): Request[] | null {
  if (r.left === 0) return requests
  if (r.byte() !== ENABLES || !requests.some(impliesEnables)) return null
  return requests.map((one) => (impliesEnables(one) ? { ...one, enables: true } : one))
}

/** Average command length from which `shareEncodedCommands` is worthwhile. */
const COMMAND_BYTES_MIN = 256

/** True if the commands are long enough that keeping a second copy in memory is wasteful. */
export function hasLongCommands(requests: readonly Request[], encodedBytes: number): boolean {
  return encodedBytes >= COMMAND_BYTES_MIN * requests.length && requests.length > 0
}

/** Points the commands at their encoded copies, so that their original buffers can be freed. */
export function shareEncodedCommands(
  requests: readonly Request[],
  encoded: readonly Request[] | null,
): void {
  for (const [i, { command }] of (encoded ?? []).entries())
    Object.assign(present(requests[i]), { command })
}
