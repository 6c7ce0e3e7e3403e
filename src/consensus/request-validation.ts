/**
 * Decides whether a request is well formed, for clients and PBFT peers alike. The rules use no state,
 * so a backup accepts whatever a correct primary has accepted. They apply to new requests only:
 * logged and certified batches keep their meaning.
 */

import { decodeAdminChange } from './admin-change.js'
import type { Request } from './contract.js'
import { decodeFeatures } from './features.js'
import { decodeKeyChange } from './key-change.js'
import { decodeVersion } from './machine-version.js'
import { decodeVote } from './maintenance-vote.js'
import { decodeRaiseCommand } from './raise-command.js'

/** Limits a cluster command to about 50 features. Decoding megabytes would block for seconds. */
const CLUSTER_COMMAND_BYTES_MAX = 1_024

/** Returns why the request is malformed, or null. Well-formed requests survive encoding intact. */
export function requestProblem(request: Request): string | null {
  const { session, seq, ackedThrough, command, enables = false } = request
  if (!isCounter(session) || !isCounter(seq) || !isCounter(ackedThrough))
    return 'a number is above 2^53-1'
  // No signature covers `enables`, and the encoding has one flag per list. Without this check:
  // 1. A faulty backup forwards a command without a session and without the flag, and then a vote.
  // 2. The primary puts both into one batch, and sets the flag because of the vote.
  // 3. The backups, and the primary after a restart, decode a different batch than it proposed.
  if (enables !== impliesEnables(request)) return 'the flag `enables` contradicts the request'
  if (session === 0) {
    const isKnown = enables ? isNewClusterCommand(command) : command.length === 0
    return isKnown ? null : 'a command needs a session'
  }
  if (seq === 0) return 'seq starts at 1'
  if (seq <= ackedThrough) return 'acked_through covers seq: its answer was already acknowledged'
  return null
}

export function isWellFormed(request: Request): boolean {
  return requestProblem(request) === null
}

/** Derives `Request.enables` from the fields that a client signs. */
export function impliesEnables(signed: {
  readonly session: number
  readonly command: Uint8Array
  readonly readOnly?: boolean | undefined
}): boolean {
  return signed.session === 0 && signed.command.length > 0 && signed.readOnly !== true
}

/** Whether this release can decode the bytes as a cluster command (see `Request.enables`). */
export function isClusterCommand(command: Uint8Array): boolean {
  const decoders = [decodeFeatures, decodeKeyChange, decodeVersion, decodeVote, decodeRaiseCommand]
  return decoders.some((decode) => decode(command) !== null) || isReadableAdminChange(command)
}

/** Checks a cluster command with a size limit. Signed changes are exempt: each field is bounded. */
function isNewClusterCommand(command: Uint8Array): boolean {
  // A raise compacts all history, and only a Raft member may write it.
  if (decodeRaiseCommand(command) !== null) return false
  if (command.length <= CLUSTER_COMMAND_BYTES_MAX) return isClusterCommand(command)
  return decodeKeyChange(command) !== null || isReadableAdminChange(command)
}

function isReadableAdminChange(command: Uint8Array): boolean {
  const features = decodeAdminChange(command)?.features
  if (features === undefined || features.length > CLUSTER_COMMAND_BYTES_MAX) return false
  return features.length === 0 || decodeFeatures(features) !== null
}

function isCounter(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0
}
