/**
 * Decides when a cluster may bootstrap ("form"), which happens once (PROTOCOL 6). Each data
 * directory has a random uid. A node with an empty directory neither votes nor campaigns until all
 * initial members hold the same list of uids. That list becomes the first entry of every log. So a
 * wiped node cannot pass for a new one: its uid is in no list.
 *
 * It is not enough to have heard from all members once, as this could happen:
 * 1. A and B exchange uids while C is silent to both. B's is b1.
 * 2. A hears from C and forms {a, b1, c}. B adopts the list, and the two commit a write.
 * 3. B is wiped and comes back as b2.
 * 4. C heard from A before A formed, and now hears from b2. It forms {a, b2, c} with B, and the two
 *    elect a leader without that write.
 * So a node forms only if every other member confirms, on an open stream, that it has the same list
 * or has formed with it.
 *
 * A node that was down takes the list from members that have formed, and their list also rejects a
 * wiped member. A claim to have formed stays true, so it counts after the stream has closed. A weak
 * quorum (f+1) must claim exactly the same list, or a faulty member could make a new node join a
 * false cluster, or stop it.
 *
 * With Raft, a majority may form without the others (majority.ts). A member that the list leaves
 * out is late: it takes part only after the leader has bound its uid in the log.
 */
import { assert } from '../../base/assert.js'
import { utf8Decode, utf8Encode } from '../../base/utf8.js'
import { Reader, Writer } from '../../base/varint.js'
import type { Member } from '../contract.js'
import { compareNodeIds, type NodeId } from '../ids.js'
import { type AcceptorState, advance, type PaxosState } from './majority.js'

/** A node's bootstrap state in a handshake: whether it has bootstrapped, and its member list. */
export interface FormationState {
  readonly formed: boolean
  /** Sorted by id. */
  readonly members: readonly Member[]
  /** The node's Paxos state, if it would bootstrap with a majority. Encoded last in the message. */
  readonly vote?: AcceptorState
}

export type FormationDecision =
  | { readonly type: 'Wait'; readonly missing: readonly NodeId[] }
  /** Bootstrap: write a Bootstrap record with these members, sync it, and continue as a member. */
  | { readonly type: 'Form'; readonly members: readonly Member[] }
  /** The cluster bootstrapped without this member. Have the leader record its uid, then start. */
  | { readonly type: 'Late'; readonly members: readonly Member[] }
  /** The cluster was bootstrapped with a different data directory for this member. */
  | { readonly type: 'Refuse'; readonly by: readonly NodeId[]; readonly formedWith: string }

export interface Formation {
  readonly self: Member
  readonly initialMembers: readonly NodeId[]
  /** The smallest number of members that must include a correct one. 1 with Raft. */
  readonly weakQuorum: number
  /** The last announced bootstrap state of each other member that has an open stream. */
  readonly heard: Map<NodeId, { readonly uid: string; readonly state: FormationState }>
  /** The member list with which each other member claims to have bootstrapped. */
  readonly claims: Map<NodeId, readonly Member[]>
  /** A running cluster's member list, if it no longer matches the initial members. */
  changed: readonly Member[] | null
  /** The Paxos state for bootstrapping with a majority. Null if all initial members are needed. */
  readonly majority: PaxosState | null
}

export function newFormation(
  self: Member,
  initialMembers: readonly NodeId[],
  weakQuorum: number,
  vote: AcceptorState | null = null,
): Formation {
  return {
    self,
    initialMembers: [...initialMembers].sort(compareNodeIds),
    weakQuorum,
    heard: new Map(),
    claims: new Map(),
    changed: null,
    majority: vote === null ? null : { vote, hasWaited: false, idleTicks: 0 },
  }
}

/** Returns the state for the next handshake. */
export function formationState(f: Formation): FormationState {
  const state = { formed: false, members: confirmed(f) }
  return f.majority?.hasWaited === true ? { ...state, vote: f.majority.vote } : state
}

/** Call about once a second. After the first tick, a majority may bootstrap without the rest. */
export function onTick(f: Formation): FormationDecision {
  if (f.majority !== null) {
    if (f.majority.hasWaited) f.majority.idleTicks++
    f.majority.hasWaited = true
  }
  return decide(f)
}

/** Handles a completed handshake, which replaces the same member's earlier handshake. */
export function onHello(f: Formation, from: Member, state: FormationState): FormationDecision {
  f.heard.set(from.id, { uid: from.uid, state })
  const claimed = f.weakQuorum > 1 ? withOwnNames(f, state.members) : state.members
  if (state.formed && canHaveFormed(f, from, claimed)) f.claims.set(from.id, claimed)
  else if (state.formed && f.weakQuorum === 1) f.changed = state.members
  return decide(f)
}

/** Handles the end of a member's stream, after which its announced state no longer counts. */
export function onDisconnected(f: Formation, id: NodeId): void {
  f.heard.delete(id)
}

export function decide(f: Formation): FormationDecision {
  for (const members of f.claims.values()) {
    const by = [...f.claims].filter(([, said]) => sameMembers(said, members)).map(([id]) => id)
    if (by.length < f.weakQuorum) continue
    return adopt(f, members, by)
  }
  const listed = (id: NodeId) => f.changed?.find((one) => one.id === id)?.uid
  const formedWith = listed(f.self.id) || f.self.uid
  // Reject now, or the node would wait for initial members that were removed long ago.
  if (formedWith !== f.self.uid) {
    const by = [...f.heard].filter(([, { state }]) => state.members === f.changed)
    return { type: 'Refuse', by: by.map(([id]) => id), formedWith }
  }
  // A cluster exists already. Do not bootstrap a second, but let its leader judge this directory.
  if (f.changed !== null && (f.majority !== null || listed(f.self.id) === ''))
    return late(
      f,
      f.initialMembers.map((id) => ({ id, uid: listed(id) ?? '' })),
    )
  const chosen = f.majority === null ? null : advance(f.majority, viewOf(f))
  if (chosen !== null) return adopt(f, chosen, [...f.heard.keys()])
  const missing = f.initialMembers.filter((id) => id !== f.self.id && !f.heard.has(id))
  if (missing.length > 0) return { type: 'Wait', missing }
  const members = confirmed(f)
  if (members.length < f.initialMembers.length)
    return { type: 'Wait', missing: [...f.heard.keys()] }
  const unconfirmed = [...f.heard]
    .filter(([, said]) => !sameMembers(said.state.members, members))
    .map(([id]) => id)
  if (unconfirmed.length > 0) return { type: 'Wait', missing: unconfirmed.sort(compareNodeIds) }
  return { type: 'Form', members }
}

function adopt(f: Formation, members: readonly Member[], by: NodeId[]): FormationDecision {
  const mine = members.find((member) => member.id === f.self.id)
  assert(mine !== undefined, 'a list names all initial members')
  if (mine.uid === f.self.uid) return { type: 'Form', members }
  if (mine.uid === '') return late(f, members)
  return { type: 'Refuse', by: by.sort(compareNodeIds), formedWith: mine.uid }
}

function late({ self }: Formation, members: readonly Member[]): FormationDecision {
  return { type: 'Late', members: members.map((one) => (one.id === self.id ? self : one)) }
}

function viewOf(f: Formation) {
  const known = knownMembers(f)
  const members = f.initialMembers.map(
    (id) => known.find((one) => one.id === id) ?? { id, uid: '' },
  )
  const votes = new Map<NodeId, AcceptorState>()
  for (const [id, { state }] of f.heard) {
    const listed = state.vote?.accepted?.members ?? members
    if (state.vote !== undefined && hasInitialMembers(f, listed)) votes.set(id, state.vote)
  }
  return { self: f.self, members, votes }
}

/**
 * Returns the member list to announce. Others may bootstrap with any complete list, so a node that
 * runs Paxos announces a complete list only if it accepted that list in round 0.
 */
function confirmed(f: Formation): readonly Member[] {
  const known = knownMembers(f)
  if (f.majority === null) return known
  const { accepted } = f.majority.vote
  if (accepted?.ballot.round === 0) return accepted.members
  return known.length < f.initialMembers.length ? known : [f.self]
}

function hasInitialMembers(f: Formation, members: readonly Member[]): boolean {
  return (
    members.length === f.initialMembers.length &&
    members.every(({ id }, i) => id === f.initialMembers[i])
  )
}

/**
 * With PBFT, the replicas may have changed since this node's cluster file was written. Returns the
 * list's entries for the replicas in that file, with an empty uid for a removed one.
 */
function withOwnNames(f: Formation, members: readonly Member[]): readonly Member[] {
  const find = (id: NodeId) => members.find((one) => one.id === id)
  if (find(f.self.id) === undefined) return members
  return f.initialMembers.map((id) => find(id) ?? { id, uid: '' })
}

/** True if the list has exactly the initial members, and the uid of the member reporting it. */
function canHaveFormed(f: Formation, by: Member, members: readonly Member[]): boolean {
  return (
    hasInitialMembers(f, members) && members.some(({ id, uid }) => id === by.id && uid === by.uid)
  )
}

function knownMembers(f: Formation): Member[] {
  const members: Member[] = []
  for (const id of f.initialMembers) {
    const uid = id === f.self.id ? f.self.uid : f.heard.get(id)?.uid
    if (uid !== undefined) members.push({ id, uid })
  }
  return members
}

function sameMembers(a: readonly Member[], b: readonly Member[]): boolean {
  return a.length === b.length && a.every((one, i) => one.id === b[i]?.id && one.uid === b[i]?.uid)
}

export function encodeFormationState(state: FormationState): Uint8Array {
  const w = new Writer(128)
  w.byte(state.formed ? 1 : 0).varint(state.members.length)
  for (const member of state.members) w.chunk(utf8Encode(member.id)).chunk(utf8Encode(member.uid))
  return w.finish()
}

export function decodeFormationState(bytes: Uint8Array): FormationState | null {
  const r = new Reader(bytes)
  const formed = r.byte() === 1
  const count = r.varint()
  const members: Member[] = []
  for (let i = 0; i < count && r.ok; i++)
    members.push({ id: utf8Decode(r.chunk()), uid: utf8Decode(r.chunk()) })
  return r.ok && r.left === 0 ? { formed, members } : null
}
