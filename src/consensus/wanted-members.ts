/**
 * Membership rules for clusters whose nodes join automatically (the feature `autoJoin`). Such a
 * node is identified only by its name, so the configuration lists the names that may be members.
 */
import type { Configuration, Member } from './contract.js'

/** A node without data that asks to become a member. */
export interface JoiningNode {
  readonly name: string
  readonly peerUrls: readonly string[]
  /** The uid of the joining node's new data directory. */
  readonly uid: string
}

export function nameOf({ id, details }: Member): string {
  return details?.name ?? id
}

/** Returns the members that a joining node replaces: same name, or reserved for its address. */
export function membersReplacedBy(c: Configuration, { name, peerUrls }: JoiningNode): Member[] {
  const isReserved = ({ uid, details }: Member) =>
    uid === '' &&
    (details?.name === '' || details?.joinToken !== undefined) &&
    details.peerUrls.some((url) => peerUrls.includes(url))
  return c.members.filter((member) => nameOf(member) === name || isReserved(member))
}

export function isWanted(c: Configuration, applicant: JoiningNode): boolean {
  return (c.wanted?.includes(applicant.name) ?? true) || membersReplacedBy(c, applicant).length > 0
}

/** Returns the names that may auto-join after a removal. A name stays if another member has it. */
export function wantedNamesWithout(c: Configuration, removed: Member): string[] {
  const listed = (c.wanted ?? []).filter((name) => name !== nameOf(removed))
  const staying = c.members.filter(({ id }) => id !== removed.id).map(nameOf)
  return [...new Set([...listed, ...staying])].filter((name) => name !== '').sort()
}
