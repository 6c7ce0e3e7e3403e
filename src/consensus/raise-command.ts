/**
 * Encodes the cluster commands of a revision raise (machine/raise.ts). Only a Raft member writes
 * them: request-validation.ts rejects them from clients and PBFT replicas.
 */
import { equalBytes } from '../base/bytes.js'
import { Reader, Writer } from '../base/varint.js'
import type { Request } from './contract.js'

export type RaiseCommand =
  /** The cluster was forced, and executes no request until its leader has sent `Raise`. */
  | { readonly type: 'RequireRaise' }
  /** Carries the leader's wall clock, because Raft's agreed time is not a date. */
  | { readonly type: 'Raise'; readonly clockUs: number }

/** The prefix of both commands. Parsed as a key change, it gives an invalid name length. */
const MARK = Uint8Array.of(0, 0, 0x7f, 2)

export function raiseRequest(command: RaiseCommand, seq: number): Request {
  const w = new Writer(16).raw(MARK)
  if (command.type === 'Raise') w.varint(command.clockUs)
  return { session: 0, seq, ackedThrough: 0, command: w.finish(), enables: true }
}

/** Returns null if the bytes are another command. */
export function decodeRaiseCommand(bytes: Uint8Array): RaiseCommand | null {
  if (!equalBytes(bytes.subarray(0, MARK.length), MARK)) return null
  const r = new Reader(bytes, MARK.length)
  if (r.left === 0) return { type: 'RequireRaise' }
  const clockUs = r.varint()
  return r.ok && r.left === 0 ? { type: 'Raise', clockUs } : null
}
