/** The first snapshot of a restored cluster: an imported state without sessions. */

import { utf8Encode } from '../../base/utf8.js'
import { type Feature, type Features, featureSet, NO_FEATURES } from '../../consensus/features.js'
import type { Index } from '../../consensus/ids.js'
import { Hasher } from '../hash.js'
import { DEADLINE_UNSET } from '../kv/leases.js'
import { SnapshotView } from '../kv/snapshot.js'
import type { Store } from '../kv/store.js'
import { MACHINE_LIMITS } from '../limits.js'
import { NEVER_RAISED, type PendingRaise } from '../raise.js'
import { Sessions } from '../sessions.js'
import { type SnapshotPosition, writeSnapshot } from '../snapshot.js'
import { NO_VOTES } from '../tally.js'
import type { MachineBackup } from './own-machine.js'

const ORDINAL_DIGITS = 11
const ORDINAL_MIN = 2 ** 44

/**
 * Returns the content of a snapshot at `index`. Session ids start from a hash of the state, so that
 * they differ from the old cluster's ids. Otherwise:
 * 1. A client of the old cluster has session 5.
 * 2. The restored cluster opens its own session 5 for another client.
 * 3. The first client retries a request at the same endpoints, and gets the other client's result.
 */
export function machineSnapshot(
  store: Store,
  index: Index,
  features: Features = featuresNeededBy(store),
  pending: PendingRaise | null = null,
): IterableIterator<Uint8Array> {
  const raise = { ...NEVER_RAISED, pending }
  const place = { appliedIndex: index, time: 0, ordinal: ordinalOf(store.hash()), features, raise }
  return withoutSessions(place, new SnapshotView(store, () => {}, features))
}

/** Builds the first snapshot from a custom machine's backup. Keeps its time, but drops votes. */
export function customMachineSnapshot(
  { clusterId, place, chunks }: MachineBackup,
  index: Index,
  pending: PendingRaise | null = null,
): IterableIterator<Uint8Array> {
  const raise = { ...(place.raise ?? NEVER_RAISED), pending }
  const hasher = new Hasher().begin(0).bytes(utf8Encode(clusterId)).number(place.ordinal)
  const ordinal = ordinalOf(hasher.finish().hex())
  const first = { appliedIndex: index, ordinal, tally: NO_VOTES, lastChange: null, raise }
  return withoutSessions({ ...place, ...first }, chunks)
}

function ordinalOf(hash: string): number {
  return ORDINAL_MIN + Number.parseInt(hash.slice(0, ORDINAL_DIGITS), 16)
}

function withoutSessions(
  place: SnapshotPosition,
  inner: Iterable<Uint8Array>,
): IterableIterator<Uint8Array> {
  const sessions = new Sessions(MACHINE_LIMITS)
  const view = sessions.capture()
  return writeSnapshot(place, { view, inner, onClose: () => sessions.close(view) }, MACHINE_LIMITS)
}

/** Returns the cluster features that a node needs in order to read this store's snapshot. */
export function featuresNeededBy(store: Store): Features {
  const needed: Feature[] = []
  if (store.leases.first?.deadline === DEADLINE_UNSET) needed.push('restingLeases')
  if (!store.auth.untouched) needed.push('users')
  return needed.length === 0 ? NO_FEATURES : featureSet(['upgrade', ...needed])
}
