/**
 * Maintenance votes, the only requests that a PBFT replica signs with its own key. The state
 * machine acts once f+1 current replicas have voted for the same thing (machine/tally.ts).
 */
import { Reader, Writer } from '../base/varint.js'
import { makeAuth } from './auth.js'
import type { Signer } from './authentication/suite.js'
import type { Request } from './contract.js'

/**
 * What a vote's value means. Logs and snapshots store indexes into this array, so keep its order.
 * - `space`: odd while the replica lacks space. Each change adds one.
 * - `compaction`: the revision up to which the history may be removed.
 * - `snapshot`: the compact revision after which all should write a snapshot.
 * - `version`: the version of a custom state machine that all replicas have.
 */
export const SUBJECTS = ['space', 'compaction', 'snapshot', 'version'] as const
export type Subject = (typeof SUBJECTS)[number]

export interface Vote {
  readonly subject: Subject
  /** Only a replica's highest value counts, so a vote that is repeated or late changes nothing. */
  readonly value: number
  /** An epoch in which the signing key belongs to a replica. */
  readonly epoch: number
}

/** The prefix 0, 0, 0 is unambiguous: no machine has version 0, and a key change is longer. */
function encodeVote({ subject, value, epoch }: Vote): Uint8Array {
  const w = new Writer(24).byte(0).byte(0).byte(0)
  return w.byte(SUBJECTS.indexOf(subject)).varint(value).varint(epoch).finish()
}

/** Returns null if the bytes are another command. */
export function decodeVote(bytes: Uint8Array): Vote | null {
  if (bytes[0] !== 0 || bytes[1] !== 0 || bytes[2] !== 0) return null
  const r = new Reader(bytes, 3)
  const [subject, value, epoch] = [SUBJECTS[r.byte()], r.varint(), r.varint()]
  return r.ok && r.left === 0 && subject !== undefined ? { subject, value, epoch } : null
}

/** Returns the maintenance vote that a request carries, or null. */
export function voteIn({ enables, command }: Request): Vote | null {
  return enables === true ? decodeVote(command) : null
}

export function isVote(request: Request): boolean {
  return voteIn(request) !== null
}

/**
 * Returns the bytes that are signed. They must differ from those of a client's request. Otherwise:
 * 1. A cluster accepts any key as a client's, and its primary is faulty.
 * 2. The primary proposes a vote without the mark `enables`.
 * 3. It would only open a session, and no backup would wait for the vote any longer.
 */
export function voteBytes(clusterId: string, { seq, ackedThrough, command }: Request): Uint8Array {
  const w = new Writer(128).text('quorate-pbft-maintenance-vote-1').text(clusterId)
  return w.varint(seq).varint(ackedThrough).chunk(command).finish()
}

/** `seq`: a random number that distinguishes this request from the replica's others. */
export function signVote(
  { clusterId, signer }: { readonly clusterId: string; readonly signer: Signer },
  vote: Vote,
  seq: number,
): Request {
  const command = encodeVote(vote)
  const request = { session: 0, seq, ackedThrough: 0, command, enables: true } as const
  const signature = signer.sign(voteBytes(clusterId, request))
  return { ...request, auth: makeAuth(signer.publicKey, signature) }
}
