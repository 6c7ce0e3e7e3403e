/** Encodes the cluster command that raises the version of an application's state machine. */

import { Reader, Writer } from '../base/varint.js'
import type { Request } from './contract.js'
import { decodeVote } from './maintenance-vote.js'

/** A state machine's default version, which a cluster has until a log entry raises it. */
export const FIRST_VERSION = 1
export const VERSION_MAX = 0xffff_ffff

/** The prefix 0, 0 is unambiguous: no feature list is empty, and no key change has epoch 0. */
export function encodeVersion(version: number): Uint8Array {
  return new Writer(8).byte(0).byte(0).varint(version).finish()
}

/** Returns null if the bytes are another command. */
export function decodeVersion(bytes: Uint8Array): number | null {
  if (bytes[0] !== 0 || bytes[1] !== 0) return null
  const r = new Reader(bytes, 2)
  const version = r.varint()
  return r.ok && r.left === 0 && version > FIRST_VERSION && version <= VERSION_MAX ? version : null
}

/** Whether a request raises the machine's version above `version`, or votes for that. */
export function raisesVersionAbove(version: number, requests: readonly Request[]): boolean {
  return requests.some((one) => one.enables === true && versionIn(one.command) > version)
}

function versionIn(command: Uint8Array): number {
  const vote = decodeVote(command)
  return vote?.subject === 'version' ? vote.value : (decodeVersion(command) ?? 0)
}
