/**
 * Leases with their deadlines. The attached keys are stored in `Versions`. Time is the log's agreed
 * time, so all nodes have the same leases and expire them at the same entry.
 *
 * Invariants:
 * 1. A key is attached to exactly the lease that its live version names, and that lease exists.
 * 2. The sum is that of the hashes of all leases. Attached keys are hashed with their versions.
 */
import { assert } from '../../base/assert.js'
import { Hasher } from '../hash.js'
import { DeadlineHeap, type ExpiringItem } from './deadlines.js'
import type { Versions } from './version.js'

/** Limits of the TTL (s). A shorter one is raised to the minimum; a longer one is rejected. */
export const LEASE_TTL_S_MIN = 2
export const LEASE_TTL_S_MAX = 9_000_000_000

/**
 * The placeholder deadline of a lease whose TTL starts at the next log entry. A restored PBFT
 * cluster has such leases, because all replicas must start from the same state, before any time is
 * agreed.
 */
export const DEADLINE_UNSET = 0

const LEASE_SEED = 0x53
/** The number of attached keys that are fetched at a time. */
const KEYS_AT_ONCE = 64

type Attachments = () => Pick<Versions, 'attached' | 'attachedCount'>

export interface Lease {
  /** The lease id, in decimal. */
  readonly id: string
  /** The granted TTL (s). */
  readonly ttl: number
  /** The lease expires at the first entry whose agreed time (ms) is this or later. */
  readonly deadline: number
  /** The attached keys, in latin1 and in order. */
  readonly keys: Iterable<string> & { readonly size: number }
}

export type LeaseRecord = Omit<Lease, 'keys'>

class LeaseEntry implements Lease, ExpiringItem {
  readonly id: string
  readonly number: bigint
  readonly ttl: number
  deadline: number
  place = -1
  hashA = 0
  hashB = 0
  readonly #versions: Attachments

  constructor({ id, ttl, deadline }: LeaseRecord, versions: Attachments) {
    this.#versions = versions
    this.id = id
    this.number = BigInt(id)
    this.ttl = ttl
    this.deadline = deadline
  }

  get keys(): Lease['keys'] {
    return new AttachedKeys(this.id, this.#versions())
  }
}

/** A live view of a lease's keys, which may change during an iteration. */
class AttachedKeys {
  readonly #lease: string
  readonly #versions: ReturnType<Attachments>

  constructor(lease: string, versions: ReturnType<Attachments>) {
    this.#lease = lease
    this.#versions = versions
  }

  get size(): number {
    return this.#versions.attachedCount(this.#lease)
  }

  *[Symbol.iterator](): Iterator<string> {
    for (let from = ''; ;) {
      const keys = this.#versions.attached(this.#lease, from, KEYS_AT_ONCE)
      yield* keys
      if (keys.length < KEYS_AT_ONCE) return
      from = `${keys.at(-1)}\0`
    }
  }
}

export class Leases {
  /** Called with the TTL when a lease is added, and with a null TTL when it is removed. */
  onChange: ((id: string, ttl: number | null) => void) | null = null
  readonly #byId = new Map<string, LeaseEntry>()
  readonly #deadlines = new DeadlineHeap<LeaseEntry>()
  readonly #hasher = new Hasher()
  #sumA = 0
  #sumB = 0
  readonly #versions: Attachments

  constructor(versions: Attachments) {
    this.#versions = versions
  }

  get size(): number {
    return this.#byId.size
  }

  /** The sum of the hashes of all leases, as two 32-bit halves. */
  get sum(): { readonly a: number; readonly b: number } {
    return { a: this.#sumA, b: this.#sumB }
  }

  get(id: string): Lease | null {
    return this.#byId.get(id) ?? null
  }

  get first(): Lease | null {
    return this.#deadlines.first
  }

  /** All leases in the order in which they were granted. */
  all(): Iterable<Lease> {
    return this.#byId.values()
  }

  add(record: LeaseRecord): Lease {
    assert(!this.#byId.has(record.id), 'a lease id is in use')
    const lease = new LeaseEntry(record, this.#versions)
    this.#byId.set(lease.id, lease)
    this.#deadlines.add(lease)
    this.#count(lease)
    this.onChange?.(lease.id, lease.ttl)
    return lease
  }

  /** Renews a lease for its full TTL, counted from `time`. */
  renew(id: string, time: number): void {
    const lease = this.#byId.get(id)
    assert(lease !== undefined, 'renews a lease that is not there')
    this.#discount(lease)
    lease.deadline = time + lease.ttl * 1000
    this.#deadlines.changed(lease)
    this.#count(lease)
  }

  /** Removes a lease. Its keys must be deleted first. */
  remove(id: string): void {
    const lease = this.#byId.get(id)
    assert(lease !== undefined, 'removes a lease that is not there')
    assert(lease.keys.size === 0, 'removes a lease that has keys')
    this.#discount(lease)
    this.#deadlines.remove(lease)
    this.#byId.delete(id)
    this.onChange?.(id, null)
  }

  /** Removes all leases. The caller must add back every lease that still has keys. */
  clear(): void {
    for (const lease of this.#byId.values()) {
      this.#discount(lease)
      this.#deadlines.remove(lease)
    }
    this.#byId.clear()
  }

  /** Returns the current leases in the order in which they were granted. */
  capture(): LeaseRecord[] {
    const records: LeaseRecord[] = []
    for (const { id, ttl, deadline } of this.#byId.values()) records.push({ id, ttl, deadline })
    return records
  }

  #count(lease: LeaseEntry): void {
    const { a, b } = this.#hasher
      .begin(LEASE_SEED)
      .latin1(lease.id)
      .number(lease.ttl)
      .number(lease.deadline)
      .finish()
    lease.hashA = a
    lease.hashB = b
    this.#sumA = (this.#sumA + a) | 0
    this.#sumB = (this.#sumB + b) | 0
  }

  #discount(lease: LeaseEntry): void {
    this.#sumA = (this.#sumA - lease.hashA) | 0
    this.#sumB = (this.#sumB - lease.hashB) | 0
  }
}
