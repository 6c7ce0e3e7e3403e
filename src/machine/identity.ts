/** Which state machines may share a data directory or a cluster. */
import { FIRST_VERSION, VERSION_MAX } from '../consensus/machine-version.js'
import type { MachineIdentity, StateMachine } from './state-machine.js'

/** Built-in identities. Their names are invalid for a custom machine, so they cannot collide. */
export const STORE: MachineIdentity = { name: '(key-value store)', version: FIRST_VERSION }
export const UNNAMED: MachineIdentity = { name: '(unnamed)', version: FIRST_VERSION }

const NAME = /^[\w@./-]{1,64}$/

/** Returns UNNAMED if `identity` is absent or, in an older machine, is an unrelated field. */
export function identityOf({ identity }: StateMachine): MachineIdentity {
  if (identity?.name === undefined && identity?.version === undefined) return UNNAMED
  return identity
}

/** Returns what is wrong with the identity that an application has given, or null. */
export function identityProblem(identity: MachineIdentity): string | null {
  if (identity === UNNAMED || identity === STORE) return null
  const { name, version } = identity
  if (typeof name !== 'string' || !NAME.test(name))
    return 'identity.name must have 1 to 64 letters, digits or characters of _@./-'
  if (!Number.isInteger(version) || version < FIRST_VERSION || version > VERSION_MAX)
    return `identity.version must be a whole number from ${FIRST_VERSION} to ${VERSION_MAX}`
  return null
}

/** An unnamed machine matches any custom machine, so a rolling deploy can add or drop a name. */
export function areMachinesCompatible(a: string, b: string): boolean {
  return a === b || ([a, b].includes(UNNAMED.name) && ![a, b].includes(STORE.name))
}

/** Returns a display name for messages. The name may come from a peer, so it is quoted. */
export function machineDisplayName(name: string): string {
  if (name === STORE.name) return 'the key-value store'
  if (name === UNNAMED.name) return 'a custom state machine'
  return `the state machine ${JSON.stringify(name.slice(0, 64))}`
}

export function versionTooOldMessage(needed: number, has: number, who = 'this node'): string {
  return `the cluster runs version ${needed} of its state machine, and ${who} has version ${has}: start it with version ${needed} or later`
}
