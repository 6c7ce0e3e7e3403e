/** Decides whether a member configured at an unrecorded address has moved, or is a copy. */
import type { NodeId } from '../../../consensus/ids.js'
import { Sighting } from '../../../gen/quorate/peer/v1/peer.js'
import { isSameUrls, type KnownMember, sharesAddress } from '../../directory/known.js'
import type { Move } from '../../directory/moves-file.js'

export const IF_COPY =
  'To make a cluster of copies, list only the copies in --initial-cluster, and run `quorate relocate copy` (docs/backups.md#rehearse-a-restore)'
export const IF_EITHER =
  'If the members have moved, and never run at their former addresses again, run `quorate relocate moved`. If these are copies, run `quorate relocate copy` (docs/members.md#members-that-move)'

export type MoveVerdict =
  /** Start, and use these addresses instead of the recorded ones. */
  | { readonly type: 'Start'; readonly moves: readonly Move[] }
  /** Never take part in this cluster. */
  | { readonly type: 'Copy'; readonly why: string }
  /** `isTaken`: a process responds as this member, so the operator cannot declare a move. */
  | { readonly type: 'Wait'; readonly why: string; readonly isTaken: boolean }

/** Another member of the same cluster that has responded. */
export interface Peer {
  readonly id: NodeId
  readonly name: string
  /** Whether it responded at its configured ("listed") address, or at its recorded one. */
  readonly isAtListed: boolean
  readonly isAtRecorded: boolean
  readonly waits: boolean
  readonly serves: boolean
  /** True if the peer takes member addresses from its log, not from its settings. */
  readonly hasAddresses: boolean
  readonly sighting: Sighting
  /** The members, with the addresses that this peer uses for them. */
  readonly members: readonly KnownMember[]
}

export interface ProbeResults {
  readonly self: KnownMember
  /** The members with the addresses recorded in the data directory. */
  readonly recorded: readonly KnownMember[]
  /** The same members with their configured addresses, which may be empty. */
  readonly listed: readonly KnownMember[]
  /** What this node found when it probed its own recorded address. */
  readonly atOwn: Sighting
  readonly peers: readonly Peer[]
  /** True if a release before 0.5.0 responds at another member's address. */
  readonly hasEarlierPeer: boolean
  /** True if a member connected to this process before the peers were asked. */
  readonly wasCalled: boolean
}

export function judgeMove(found: ProbeResults): MoveVerdict {
  const { self, atOwn, peers, listed } = found
  const former = self.peerUrls.join()
  const here = urlsIn(listed, self.id)
  if (atOwn === Sighting.SEEKER) return { type: 'Start', moves: [] }
  if (atOwn === Sighting.ORIGINAL) return copy(`${self.name} still runs at ${former}`)
  const witness = peers.find(({ sighting }) => sighting === Sighting.ORIGINAL)
  if (witness !== undefined)
    return copy(`${witness.name} knows ${self.name} from another process or a later start`)
  // A waiting peer does not report where it found this node, and may know an older address.
  const isGivenAway = peers.some(
    ({ id, isAtListed }) => isAtListed && sharesAddress(urlsIn(listed, id), self.peerUrls),
  )
  const caller = peers.find(
    ({ sighting, waits }) => sighting === Sighting.SEEKER && !(waits && isGivenAway),
  )
  if (caller !== undefined) {
    const at = caller.waits ? self.peerUrls : urlsIn(caller.members, self.id)
    return start(found, at)
  }
  if (found.wasCalled) return { type: 'Start', moves: [] }
  if (atOwn === Sighting.UNCLEAR || peers.some(({ sighting }) => sighting === Sighting.UNCLEAR))
    return { type: 'Wait', why: `${self.name} still answers at ${former}`, isTaken: true }
  // A restore rehearsal lists only copies, so it has no such peers from the original cluster.
  const named = peers.filter((one) => one.isAtListed && (one.isAtRecorded || !one.waits))
  // Start anyway: the node learns of its removal from the handshakes.
  if (named.some(({ sighting }) => sighting === Sighting.REMOVED)) return start(found, [])
  if (peers.some(({ sighting }) => sighting === Sighting.REMOVED))
    return copy(`its cluster has removed or replaced ${self.name} since`)
  const moved = `${self.name} is listed at ${here.join()}, but its cluster knows it at ${former}`
  const why = whyNot(found, named)
  return why === null
    ? start(found, here)
    : { type: 'Wait', why: `${moved}. ${why}`, isTaken: false }
}

/** Returns why the members that stayed cannot vouch for this node's move, or null. */
function whyNot(found: ProbeResults, named: readonly Peer[]): string | null {
  const { self, recorded, listed, peers } = found
  if (named.length > 0 && found.hasEarlierPeer) return needsUpdate(found)
  if (named.some(({ serves }) => serves)) return null
  const voters = recorded.filter(({ isLearner }) => !isLearner)
  const isMajority = (some: readonly KnownMember[]) => 2 * some.length > voters.length
  const isThere = (id: NodeId) =>
    peers.some((one) => one.id === id && (one.isAtRecorded || !one.waits))
  const isElsewhere = ({ id, peerUrls }: KnownMember) => {
    const urls = urlsIn(listed, id)
    return urls.length > 0 && !sharesAddress(urls, peerUrls)
  }
  const moved = voters.filter((one) => isElsewhere(one) && (named.length === 0 || !isThere(one.id)))
  if (isMajority(moved))
    return 'A majority of the members has other addresses, so it cannot tell a move from a copy'
  if (named.length > 0 && isMajority(voters.filter(({ id }) => id === self.id || isThere(id))))
    return null
  return found.hasEarlierPeer
    ? needsUpdate(found)
    : 'Too few of the listed members answer to tell a move from a copy'
}

function needsUpdate({ self, listed }: ProbeResults): string {
  const command = `quorate member update ${self.name} --peer-urls ${urlsIn(listed, self.id).join()}`
  return `A member runs a release before 0.5.0, which records a move only by \`${command}\``
}

/** `own` is this node's address, or empty to keep the recorded one. */
function start({ self, recorded, peers }: ProbeResults, own: readonly string[]): MoveVerdict {
  const others = peers
    .filter(({ isAtListed, isAtRecorded, waits }) => isAtListed && !isAtRecorded && !waits)
    .map(({ id, members }) => ({ id, peerUrls: urlsIn(members, id) }))
  const moves = [{ id: self.id, peerUrls: own }, ...others].filter(
    ({ id, peerUrls }) => peerUrls.length > 0 && !isSameUrls(peerUrls, urlsIn(recorded, id)),
  )
  return { type: 'Start', moves }
}

function copy(why: string): MoveVerdict {
  return { type: 'Copy', why }
}

function urlsIn(members: readonly KnownMember[], id: NodeId): readonly string[] {
  return members.find((one) => one.id === id)?.peerUrls ?? []
}
