/**
 * Identifiers of both protocols. Indices, terms, views and revisions are checked to be at most
 * 2^53-1 when they are read.
 */

/**
 * Identifies a member permanently: an initial member by its name, a later one by an id derived from
 * the log entry that added it. Replicas are ordered by the bytes of their ids.
 */
export type NodeId = string

/** A log position: Raft's log index, PBFT's sequence number. The first entry has 1. */
export type Index = number

/** The epoch of the initial members. Each change of a PBFT cluster's replicas begins another. */
export const FIRST_EPOCH = 0

/**
 * Identifies a request within its session. A request with `session` 0 opens a session, and its
 * `seq` is a random nonce.
 */
export interface RequestId {
  readonly session: number
  readonly seq: number
}

/** Identifies a read. The incarnation distinguishes different runs of a node (PROTOCOL 4). */
export interface ReadId {
  readonly incarnation: number
  readonly number: number
}

/**
 * Returns the id of the member that an entry adds. No two entries have the same index and term, so
 * an id is never reused, even after a removal or a truncation. The id is not a valid name, so it
 * cannot collide with an initial member's.
 */
export function addedId({ index, term }: { index: Index; term: number }): NodeId {
  return [index, term].join('@')
}

/** Returns the index of the entry that added this member; 1 for an initial one. */
export function addedAt(id: NodeId): Index {
  const index = /^([0-9]+)@[0-9]+$/.exec(id)?.[1]
  return index === undefined ? 1 : Number(index)
}

/**
 * Whether the text is 1 to 253 letters, digits, `.`, `_` and `-`, as in host names, with single
 * spaces in between.
 */
export function isNodeId(text: string): boolean {
  return text.length <= 253 && /^[A-Za-z0-9._-]+( [A-Za-z0-9._-]+)*$/.test(text)
}

/**
 * Whether the text is 1 to 63 letters, digits, `.`, `_` and `-`. Signed messages have no space for
 * longer names.
 */
export function isReplicaId(text: string): boolean {
  return /^[A-Za-z0-9._-]{1,63}$/.test(text)
}

/** Compares names by their bytes. They are ASCII, so code units are bytes. */
export function compareNodeIds(a: NodeId, b: NodeId): number {
  return a < b ? -1 : a > b ? 1 : 0
}
