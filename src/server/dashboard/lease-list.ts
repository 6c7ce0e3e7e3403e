/**
 * Lists leases, and the locks and elections that use them. Each contender has a key `NAME/LEASE`,
 * and the oldest key holds the lock or leads.
 */

import type { LeaseEntry, LeasesAnswer, LockHolder } from '../../diagnostics/dashboard-answers.js'
import type { Leases } from '../../machine/kv/leases.js'
import type { KeyRange } from '../../machine/kv/store.js'
import { type BrowsableKeys, base64 } from './key-list.js'

const LEASES_MAX = 200
const KEYS_MAX = 5
/** Maximum number of leases that are searched for locks and elections. */
const VISITS_MAX = 2_000
/** Maximum number of keys checked in total, including those that the caller may not read. */
const KEY_VISITS_MAX = 10_000
const CLAIMS_MAX = 200
const VALUE_BYTES_MAX = 200
const ALL_KEYS: KeyRange = { key: '\0', end: null }

export interface LeaseStore extends Pick<BrowsableKeys, 'browse'> {
  readonly leases: Pick<Leases, 'size' | 'all'>
}

interface Candidate {
  readonly create: number
  readonly claim: Omit<LockHolder, 'waiting'>
}

/**
 * Lists leases and their locks. `agreedMs` is the cluster's time, by which leases expire. A limited
 * user sees a lease only if the API would show it: the user finds the id on a key, and may read all
 * keys of that lease.
 */
export function listLeases(
  store: LeaseStore,
  agreedMs: number,
  mayRead: (range: KeyRange) => boolean,
): LeasesAnswer {
  const leases: LeaseEntry[] = []
  const candidates = new Map<string, Candidate[]>()
  const seesAll = mayRead(ALL_KEYS)
  let readableLeases = 0
  let visits = 0
  let keyVisits = 0
  for (const lease of store.leases.all()) {
    if (++visits > VISITS_MAX) break
    const id = BigInt(lease.id).toString(16)
    // Cap the remaining time at the TTL, because over PBFT the deadline has an extra margin.
    const leftMs = Math.min(lease.deadline - agreedMs, lease.ttl * 1_000)
    const leftSeconds = Math.max(0, Math.ceil(leftMs / 1_000))
    const keys: string[] = []
    let readableKeys = 0
    for (const key of lease.keys) {
      if ((seesAll && keys.length >= KEYS_MAX) || ++keyVisits > KEY_VISITS_MAX) break
      if (!mayRead({ key, end: '' }) || ++readableKeys > KEYS_MAX) continue
      keys.push(base64(key))
      if (!key.endsWith(`/${id}`)) continue
      const name = key.slice(0, -id.length - 1)
      const found = candidateOf(store, key, { name: base64(name), lease: id, leftSeconds })
      if (found === null) continue
      const others = candidates.get(name)
      if (others === undefined) candidates.set(name, [found])
      else others.push(found)
    }
    if (!seesAll && (readableKeys === 0 || readableKeys < lease.keys.size)) continue
    if (readableLeases++ < LEASES_MAX)
      leases.push({ id, ttlSeconds: lease.ttl, leftSeconds, keys, keysTotal: lease.keys.size })
  }
  const claims = [...candidates.values()].slice(0, CLAIMS_MAX).flatMap(claimOf)
  return { leases, leasesTotal: seesAll ? store.leases.size : readableLeases, seesAll, claims }
}

function candidateOf(
  store: LeaseStore,
  key: string,
  claim: Omit<LockHolder, 'waiting' | 'value'>,
): Candidate | null {
  let found: Candidate | null = null
  store.browse(key, (at, version) => {
    if (at !== key || version === null) return false
    const value = Buffer.from(version.value.subarray(0, VALUE_BYTES_MAX)).toString('base64')
    found = { create: version.create, claim: { ...claim, value } }
    return false
  })
  return found
}

function claimOf(candidates: readonly Candidate[]): LockHolder[] {
  const [first] = candidates.toSorted((a, b) => a.create - b.create)
  return first === undefined ? [] : [{ ...first.claim, waiting: candidates.length - 1 }]
}
