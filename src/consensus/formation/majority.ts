/**
 * Lets a majority of a Raft cluster's initial members agree on the list of directory uids. Absent
 * members have an empty uid in it.
 *
 * A majority must not simply bootstrap with the members that it sees. Otherwise:
 * 1. A and B see each other. A forms {a, b, -} and stops before B has formed.
 * 2. B and C form {-, b, c}, and commit a write.
 * 3. A returns and is elected by B. Its log has no uid for C, so it would admit a wiped C.
 *
 * So one instance of Paxos chooses the list. Each member stores its vote and announces it in its
 * handshakes, which serve as the Paxos messages. Round 0 is the procedure of formation.ts, in which
 * all members confirm a complete list.
 */
import { utf8Decode } from '../../base/utf8.js'
import { Reader, Writer } from '../../base/varint.js'
import type { Member } from '../contract.js'
import { addedAt, compareNodeIds, type NodeId } from '../ids.js'

export interface Ballot {
  readonly round: number
  /** The proposer's directory uid, so that a wiped member never reuses a ballot. */
  readonly by: string
}

/** A Paxos acceptor's state. Immutable, and must be on disk before it is announced. */
export interface AcceptorState {
  /** The highest promised ballot. Proposals of lower ballots are rejected. */
  readonly promised: Ballot
  readonly accepted: { readonly ballot: Ballot; readonly members: readonly Member[] } | null
}

export interface PaxosState {
  vote: AcceptorState
  /** True once the node has waited for the other members, and for news of an existing cluster. */
  hasWaited: boolean
  /** Ticks since the vote last changed. */
  idleTicks: number
}

/** A snapshot of what a node knows about its peers. */
export interface PeerView {
  readonly self: Member
  /** All initial members, sorted. The uid is empty for those without an open stream. */
  readonly members: readonly Member[]
  /** The votes of the other members that have an open stream and have finished waiting. */
  readonly votes: ReadonlyMap<NodeId, AcceptorState>
}

const FIRST_BALLOT: Ballot = { round: 0, by: '' }
export const FIRST_VOTE: AcceptorState = { promised: FIRST_BALLOT, accepted: null }

/** Each Paxos round lasts a tick longer than the previous, for slow disks, up to this limit. */
const ROUND_TICKS_MAX = 10

/** Takes every Paxos step now possible. Returns the member list once chosen, otherwise null. */
export function advance(m: PaxosState, view: PeerView): readonly Member[] | null {
  const before = m.vote
  const isComplete = view.members.every(({ uid }) => uid !== '')
  if (isComplete && m.vote.accepted === null && m.vote.promised.round === 0)
    m.vote = { ...m.vote, accepted: { ballot: FIRST_BALLOT, members: view.members } }
  if (m.hasWaited) {
    for (const other of view.votes.values()) follow(m, other)
    beginRound(m, view)
    propose(m, view)
  }
  if (m.vote !== before) m.idleTicks = 0
  return chosen(m, view)
}

/** Phases 1b and 2b: promise a later ballot, and accept the list of a ballot that is not earlier. */
function follow(m: PaxosState, { promised, accepted }: AcceptorState): void {
  if (compare(promised, m.vote.promised) > 0) m.vote = { ...m.vote, promised }
  if (accepted === null || accepted.ballot.round === 0) return
  if (compare(accepted.ballot, m.vote.promised) >= 0 && !hasAccepted(m.vote, accepted.ballot))
    m.vote = { promised: accepted.ballot, accepted }
}

/** Paxos phase 1a. Members with lower names go first, so that proposers seldom compete. */
function beginRound(m: PaxosState, view: PeerView): void {
  if (!isMajority(view.votes.size + 1, view)) return
  const { round } = m.vote.promised
  const before = [...view.votes.keys()].filter((id) => compareNodeIds(id, view.self.id) < 0)
  const isFirst = round === 0 && before.length === 0
  if (isFirst || m.idleTicks > Math.min(round, ROUND_TICKS_MAX) + before.length)
    m.vote = { ...m.vote, promised: { round: round + 1, by: view.self.uid } }
}

/** Phase 2a: proposes the list of the highest ballot accepted in a majority, or a new list. */
function propose(m: PaxosState, view: PeerView): void {
  const ballot = m.vote.promised
  if (ballot.by !== view.self.uid || hasAccepted(m.vote, ballot)) return
  const promises = [m.vote, ...view.votes.values()].filter(
    ({ promised }) => compare(promised, ballot) === 0,
  )
  if (!isMajority(promises.length, view)) return
  const [latest] = promises
    .flatMap(({ accepted }) => accepted ?? [])
    .sort((a, b) => compare(b.ballot, a.ballot))
  m.vote = { promised: ballot, accepted: { ballot, members: latest?.members ?? view.members } }
}

function chosen({ vote }: PaxosState, view: PeerView): readonly Member[] | null {
  const { accepted } = vote
  if (accepted === null || accepted.ballot.round === 0) return null
  const others = [...view.votes.values()].filter((one) => hasAccepted(one, accepted.ballot))
  return isMajority(others.length + 1, view) ? accepted.members : null
}

/**
 * True if the lists belong to two different clusters with the same flags. Two lists of one cluster
 * may differ in a member whose joining entry was truncated, but they share the majority that
 * bootstrapped it.
 */
export function areDifferentClusters(ours: readonly Member[], theirs: readonly Member[]): boolean {
  const isInitial = ({ id }: Member) => addedAt(id) === 1
  const [a, b] = [ours.filter(isInitial), theirs.filter(isInitial)]
  if (![...a, ...b].some(({ uid }) => uid === '')) return false
  const bound = a.flatMap(({ id, uid }) => {
    const other = b.find((one) => one.id === id)?.uid ?? ''
    return uid === '' || other === '' ? [] : [uid === other]
  })
  const same = bound.filter((isSame) => isSame).length
  return same < bound.length && 2 * same <= Math.min(a.length, b.length)
}

function hasAccepted({ accepted }: AcceptorState, ballot: Ballot): boolean {
  return accepted !== null && compare(accepted.ballot, ballot) === 0
}

function isMajority(count: number, { members }: PeerView): boolean {
  return 2 * count > members.length
}

function compare(a: Ballot, b: Ballot): number {
  return a.round - b.round || compareNodeIds(a.by, b.by)
}

export function encodeVote({ promised, accepted }: AcceptorState): Uint8Array {
  const w = new Writer(256).varint(promised.round).text(promised.by)
  if (accepted === null) return w.finish()
  w.varint(accepted.ballot.round).text(accepted.ballot.by).varint(accepted.members.length)
  for (const { id, uid } of accepted.members) w.text(id).text(uid)
  return w.finish()
}

export function decodeVote(bytes: Uint8Array): AcceptorState | null {
  const r = new Reader(bytes)
  const readBallot = (): Ballot => ({ round: r.varint(), by: utf8Decode(r.chunk()) })
  const promised = readBallot()
  if (r.ok && r.left === 0) return { promised, accepted: null }
  const ballot = readBallot()
  const members: Member[] = []
  for (let left = r.varint(); left > 0 && r.ok; left--)
    members.push({ id: utf8Decode(r.chunk()), uid: utf8Decode(r.chunk()) })
  return r.ok && r.left === 0 ? { promised, accepted: { ballot, members } } : null
}
