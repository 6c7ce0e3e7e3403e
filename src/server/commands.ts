/** Checks a client's command before it is proposed. */

import { type AdminChange, decodeAdminChange } from '../consensus/admin-change.js'
import type { Request } from '../consensus/contract.js'
import { decodeFeatures, featureSet, unsupportedFeatures } from '../consensus/features.js'
import { decodeKeyChange, featuresOf } from '../consensus/key-change.js'
import { decodeVersion } from '../consensus/machine-version.js'
import { impliesEnables, requestProblem } from '../consensus/request-validation.js'
import type { Command } from '../gen/quorate/v1/quorate.js'
import { ADMIN_CHANGES_DISABLED } from '../machine/admin-changes.js'
import { ANSWER_TAG } from '../machine/answers.js'
import type { CallerCredentials, Identity } from './etcd/users/identity.js'
import type { ServedNode, ServedRequests } from './served-node.js'

/** Returns why the command cannot be proposed, or null. `request` is the decoded command. */
export function commandRefusal(
  command: Command,
  request: Request,
  node: ServedNode,
  isUnordered = false,
): string | null {
  if (command.command.length > node.requests.commandBytesMax) return 'request is too large'
  const problem =
    requestProblem(request) ??
    (request.enables === true ? enablingRefusal(command.command, node) : null)
  if (problem !== null) return problem
  const { signed } = node.requests
  // Reject PBFT's fields. Raft's log does not store them, so a query would come back as a command.
  if (signed == null && (command.auth ?? command.readOnly ?? command.manifest) !== undefined)
    return "this cluster runs Raft: auth, read_only and manifest are PBFT's"
  return (
    signed?.refusal(request, isUnordered) ??
    node.requests.machineRefusal?.(command.keyValue === true, request) ??
    null
  )
}

/**
 * Returns a client's request with its user added, also inside the command. Throws RpcError if the
 * client may not send it. `identity` is null if the state machine has no users.
 */
export function withUser(
  request: Request,
  call: CallerCredentials,
  identity: Identity | null,
  { signed }: Pick<ServedRequests, 'signed'>,
): Request {
  if (request.enables === true) identity?.requireRoot(call)
  const caller = identity?.userOf(call) ?? null
  const command =
    identity === null || request.session === 0
      ? request.command
      : identity.withCaller(call, request.command, caller)
  // Add no user name over PBFT, where the signature identifies the client.
  return signed == null
    ? { ...request, command, user: caller?.name ?? '' }
    : { ...request, command }
}

/** Returns why this feature upgrade, machine version or signed change is rejected, or null. */
export function enablingRefusal(command: Uint8Array, node: ServedNode): string | null {
  const admin = decodeAdminChange(command)
  if (admin !== null) return adminRefusal(admin, node)
  const version = decodeVersion(command)
  if (version !== null && node.members.machines !== undefined)
    return node.members.machines.cannotRaise(version)
  const change = decodeKeyChange(command)
  if (change === null) {
    const features = decodeFeatures(command)
    return features === null ? 'a command needs a session' : node.members.cannotEnable(features)
  }
  if (node.requests.signed == null)
    return 'this cluster runs Raft: its members have no keys to change'
  const missing = [...unsupportedFeatures(featuresOf(change), node.replica.features)]
  if (missing.length === 0) return null
  // The change also enables the missing features, so check that all replicas support them. Exempt
  // the departing replica, which may be lost.
  const named = featureSet(missing.filter((feature) => feature !== 'upgrade'))
  return node.members.cannotEnable(named, change.replica)
}

/** Returns why a signed change is rejected, e.g. some replica may be unable to read it. */
export function adminRefusal(change: AdminChange, node: ServedNode): string | null {
  const { requests, replica, members } = node
  if (requests.signed == null) return 'this cluster runs Raft: its members cannot sign changes'
  if (!replica.features.has('governance')) return ADMIN_CHANGES_DISABLED
  const features = decodeFeatures(change.features)
  if (features === null || unsupportedFeatures(features, replica.features).size === 0) return null
  return members.cannotEnable(features)
}

/** Converts a command to a request. A command without a manifest inherits the previous one's. */
export function toRequest(command: Command, manifest = command.manifest): Request {
  const { session, seq, ackedThrough, auth, readOnly } = command
  return {
    session,
    seq,
    ackedThrough,
    command: command.command,
    ...(auth === undefined ? {} : { auth }),
    ...(manifest === undefined ? {} : { manifest }),
    ...(readOnly === true ? { readOnly } : {}),
    ...(impliesEnables(command) ? { enables: true } : {}),
  }
}

/**
 * Whether the client has to give a rejected command a new seq. The client cannot deduce that from
 * its responses, as a lagging node may report the rejection of an earlier copy:
 * 1. One copy is rejected. Another copy is executed, and its response is lost.
 * 2. The response to a later seq fills the session, and the client receives it.
 * 3. The client retries at a node that only now applies the first copy, and gets that rejection.
 */
export function needsNewSeq(node: ServedNode, request: Request, answer: Uint8Array): boolean {
  if (answer[0] !== ANSWER_TAG.Overloaded || request.readOnly === true) return false
  return node.replica.machine?.isBlocked(request) === true
}
