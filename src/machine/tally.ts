/**
 * Counts the votes of PBFT's replicas for maintenance (consensus/maintenance-vote.ts). A decision
 * needs f+1 votes: at least one is correct, and the correct replicas alone suffice.
 */
import { toHex } from '../base/bytes.js'
import { utf8Decode } from '../base/utf8.js'
import { Reader, Writer } from '../base/varint.js'
import type { Voters } from '../consensus/contract.js'
import { SUBJECTS, type Subject, type Vote } from '../consensus/maintenance-vote.js'

export type Ballot = Readonly<Record<Subject, number>>

/** Part of the replicated state. Never modified, only replaced. */
export interface Tally {
  /** The PBFT epoch in which the last vote was counted. */
  readonly epoch: number
  /** Whether f+1 replicas lacked space when the last vote was counted. */
  readonly isFull: boolean
  /** Each current replica's highest vote per subject, by the replica's key in hex. */
  readonly ballots: ReadonlyMap<string, Ballot>
}

export const NO_VOTES: Tally = { epoch: 0, isFull: false, ballots: new Map() }
const BLANK: Ballot = { space: 0, compaction: 0, snapshot: 0, version: 0 }

export function ballotOf({ ballots }: Tally, key: Uint8Array): Ballot {
  return ballots.get(toHex(key)) ?? BLANK
}

export function lacksSpace({ space }: Ballot): boolean {
  return space % 2 === 1
}

/** Returns the tally with this vote added, and without the ballots of former replica keys. */
export function tallyWithVote(tally: Tally, key: Uint8Array, vote: Vote, voters: Voters): Tally {
  const ballots = new Map(tally.ballots)
  const before = ballotOf(tally, key)
  if (vote.epoch <= voters.epoch && vote.value > before[vote.subject])
    ballots.set(toHex(key), { ...before, [vote.subject]: vote.value })
  for (const former of voters.formerKeys) ballots.delete(toHex(former))
  const isFull = [...ballots.values()].filter(lacksSpace).length >= voters.needed
  return { epoch: voters.epoch, isFull, ballots }
}

/** Returns the highest value that f+1 replicas have reached. */
export function agreedValue({ ballots }: Tally, subject: Subject, { needed }: Voters): number {
  const values = [...ballots.values()].map((ballot) => ballot[subject])
  return values.sort((a, b) => b - a)[needed - 1] ?? 0
}

/** Withdraws the votes when an operator clears the alarm. Replicas without space vote again. */
export function withoutSpaceVotes(tally: Tally): Tally {
  const ballots = new Map(tally.ballots)
  for (const [key, ballot] of ballots) {
    // Clamp the increment, as a faulty replica may have voted with the largest safe integer.
    const space = Math.min(ballot.space + 1, Number.MAX_SAFE_INTEGER - 1)
    if (lacksSpace(ballot)) ballots.set(key, { ...ballot, space })
  }
  return { ...tally, isFull: false, ballots }
}

export function encodeTally({ epoch, isFull, ballots }: Tally): Uint8Array {
  const w = new Writer(512).varint(epoch).byte(isFull ? 1 : 0)
  for (const [key, ballot] of ballots) {
    w.text(key)
    for (const subject of SUBJECTS) w.varint(ballot[subject])
  }
  return w.finish()
}

/** Returns null if the bytes are invalid. */
export function decodeTally(bytes: Uint8Array): Tally | null {
  const r = new Reader(bytes)
  const [epoch, isFull] = [r.varint(), r.byte() === 1]
  const ballots = new Map<string, Ballot>()
  while (r.ok && r.left > 0) {
    const [key, ballot] = [utf8Decode(r.chunk()), { ...BLANK }]
    for (const subject of SUBJECTS) ballot[subject] = r.varint()
    ballots.set(key, ballot)
  }
  return r.ok ? { epoch, isFull, ballots } : null
}
