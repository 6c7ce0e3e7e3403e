/**
 * Keeps upgrades out of PBFT's log while they are unauthorized or premature. The state machine
 * checks them again, but by then a replica of an earlier release may be unable to read the log.
 *
 * These checks depend on what this replica knows, so they never apply to a pre-prepare. Otherwise:
 * 1. A faulty replica forwards an upgrade, and all replicas accept it.
 * 2. It then claims to run an earlier release.
 * 3. Each primary in turn proposes the upgrade, and the backups reject its batch.
 */

import { adminChangeIn } from '../../consensus/admin-change.js'
import { principalOf } from '../../consensus/auth.js'
import type { Request } from '../../consensus/contract.js'
import { decodeFeatures, unsupportedFeatures } from '../../consensus/features.js'
import { raisesVersionAbove } from '../../consensus/machine-version.js'
import { AUTH_ERRORS } from '../../machine/auth/errors.js'
import { adminRefusal } from '../../server/commands.js'
import type { Node } from '../node.js'

/** The outcome of an upgrade that this node signed with a client key that lacks permission. */
export const UPGRADE_DENIED = {
  type: 'Overloaded',
  reason: `${AUTH_ERRORS.denied.message}: the node's client key is not a user`,
} as const

export function isUnauthorizedUpgrade({ replica }: Node, request: Request): boolean {
  const { enables, auth, command } = request
  if (enables !== true || auth === undefined || decodeFeatures(command) === null) return false
  return replica.kv?.mayUpgrade(principalOf(auth)) === false
}

/** Whether this replica may order or wait for a request that a peer has forwarded. */
export function admitsForwarded(node: Node, request: Request): boolean {
  if (request.enables !== true) return true
  const change = adminChangeIn(request)
  if (change !== null) return adminRefusal(change, node) === null
  const { replica, members } = node
  const features = decodeFeatures(request.command)
  if (features === null) return !raisesVersionAbove(members.machines.supportedVersion, [request])
  // Admit features that are already enabled: the request changes nothing, and a correct peer may be
  // waiting for it.
  if (unsupportedFeatures(features, replica.features).size === 0) return true
  return !isUnauthorizedUpgrade(node, request) && members.cannotEnable(features) === null
}
