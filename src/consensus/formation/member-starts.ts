/**
 * Detects an old copy of a data directory. A node durably counts its startups ("starts") before it
 * sends anything, and gives each a random incarnation. Peers remember each member's newest start,
 * and announce it in every handshake. A copy has a valid uid and log, but lacks later votes.
 * Undetected, it could vote twice:
 * 1. A votes for B in term 5.
 * 2. A's directory is restored as it was in term 4.
 * 3. A votes for C in term 5.
 * The copy is detected if a peer knows a later start, or a different start with the same number. A
 * copy taken during the most recent run cannot be detected. With PBFT, each member signs its own
 * starts, and only those that happened, so the signature proves a later start, whoever reports it.
 */
import { utf8Decode, utf8Encode } from '../../base/utf8.js'
import { type Reader, Writer } from '../../base/varint.js'
import type { NodeId } from '../ids.js'

/** A startup record, which identifies one run of one member's data directory. */
export interface StartupRecord {
  readonly id: NodeId
  readonly uid: string
  /** Counts the directory's startups, from 1. */
  readonly number: number
  /** A random number, drawn at each startup. */
  readonly incarnation: number
}

/**
 * A startup record with its member's signature (authentication/handshake-seals.ts), so that a
 * replica that forwards the record cannot forge it.
 */
export interface SignedStartupRecord extends StartupRecord {
  /** The member's signature. Empty with Raft. */
  readonly seal: Uint8Array
}

export type StartVerdict =
  /** A new run of the peer. Write its startup record to disk before accepting its messages. */
  | 'newer'
  | 'known'
  /** The peer must be rejected, because a later or conflicting startup is known. */
  | 'older'

/** Compares a startup record with `met`, the newest known record of the same member. */
export function compareStartup(start: StartupRecord, met: StartupRecord | undefined): StartVerdict {
  // Accept a different directory: startup records do not decide which one belongs to the cluster.
  if (met === undefined || met.uid !== start.uid) return 'newer'
  if (start.number > met.number) return 'newer'
  if (start.number < met.number) return 'older'
  return start.incarnation === met.incarnation ? 'known' : 'older'
}

export function isValidStartup({ number, incarnation }: StartupRecord): boolean {
  return Number.isSafeInteger(number) && number >= 1 && Number.isSafeInteger(incarnation)
}

/** The newest known startup record of each member. */
export class KnownStartups<S extends StartupRecord = StartupRecord> {
  readonly #byId = new Map<NodeId, S>()

  constructor(starts: readonly S[] = []) {
    for (const start of starts) this.#byId.set(start.id, start)
  }

  get all(): readonly S[] {
    return [...this.#byId.values()]
  }

  of(id: NodeId): S | undefined {
    return this.#byId.get(id)
  }

  judge(start: S): StartVerdict {
    return compareStartup(start, this.#byId.get(start.id))
  }

  /** Compares a startup record with the member's known record, and keeps it if it is newer. */
  meet(start: S): StartVerdict {
    const verdict = this.judge(start)
    if (verdict === 'newer') this.#byId.set(start.id, start)
    return verdict
  }
}

export function writeStart(w: Writer, start: StartupRecord): void {
  w.chunk(utf8Encode(start.id)).chunk(utf8Encode(start.uid))
  w.varint(start.number).varint(start.incarnation)
}

export function startBytes(start: StartupRecord): Uint8Array {
  const w = new Writer(128)
  writeStart(w, start)
  return w.finish()
}

export function readStart(r: Reader): StartupRecord {
  return {
    id: utf8Decode(r.chunk()),
    uid: utf8Decode(r.chunk()),
    number: r.varint(),
    incarnation: r.varint(),
  }
}
