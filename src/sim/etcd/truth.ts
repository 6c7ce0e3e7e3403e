/**
 * The expected contents of the store after each entry. They are taken from the node that applies
 * the entry first, and checked against a store without pages and a second implementation of leases.
 * Other nodes are compared by their hashes.
 */

import { equalBytes } from '../../base/bytes.js'
import { LEASE_GRACE_MS } from '../../consensus/time-bounds.js'
import {
  LeaseLeasesRequest,
  LeaseLeasesResponse,
  LeaseTimeToLiveResponse,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { LeaseKeepAlivesResponse } from '../../gen/quorate/kv/v1/kv.js'
import {
  type Command,
  CommandTag,
  decodeCommand,
  encodeCommand,
} from '../../machine/kv/commands.js'
import { KvMachine } from '../../machine/kv/kv-machine.js'
import { KV_LIMITS, type KvLimits } from '../../machine/kv/limits.js'
import type { Version } from '../../machine/kv/version.js'
import { type ApplyContext, SnapshotError } from '../../machine/state-machine.js'
import { check } from '../checkers/violation.js'
import { ReferenceLeases } from './lease-book.js'
import { ReferenceVersions } from './reference-versions.js'

export interface Change {
  readonly revision: number
  readonly key: string
  /** The new value, or null if the key was deleted. */
  readonly value: string | null
  readonly version: number
  readonly create: number
  readonly lease: string
}

export interface CommandWithResult {
  readonly command: Uint8Array
  readonly result: Uint8Array
}

const EVENTS_MAX = 100_000
const LIST = encodeCommand(CommandTag.LEASE_LEASES, LeaseLeasesRequest.encode({}).finish())

export class StoreOracle {
  /** All changes to the store, ordered by revision. */
  readonly changes: Change[] = []
  readonly #book = new ReferenceLeases()
  /** The machine that applied the newest entry first. */
  #leading: KvMachine | null = null
  #index = 0
  #restores = 0
  limits: KvLimits = KV_LIMITS
  /** A store without pages that applies the same entries. Created once the limits are known. */
  #reference: KvMachine | null = null
  /** Called with the id of each lease that expires, in the order of expiry. */
  onExpired: (lease: string) => void = () => {}

  /** Whether leases now get PBFT's grace period, which guarantees their full TTL. */
  hasGrace = false

  get leases(): number {
    return this.#book.ids.length
  }

  get revision(): number {
    return this.changes[this.changes.length - 1]?.revision ?? 1
  }

  /** Checks the leases that expire when the store's time advances to that of a new entry. */
  advanced(kv: KvMachine, context: ApplyContext): void {
    const { index, time } = context
    if (index <= this.#index) return
    this.#reference ??= new KvMachine(this.limits, () => new ReferenceVersions())
    this.#reference.advance(context)
    this.#leading = kv
    this.#index = index
    const expected: string[] = []
    let revision = this.revision
    for (const id of this.#book.due(time).slice(0, this.limits.expiredPerEntryMax)) {
      const keys = this.#book.keysOf(id)
      if (keys.length > 0) revision++
      for (const key of keys) expected.push(`${revision} ${key}`)
      this.#book.end(id)
      this.onExpired(id)
    }
    const seen = this.#learn(kv).map((change) => `${change.revision} ${change.key}`)
    check(
      seen.join() === expected.join(),
      'lease-expiry',
      () => `at entry ${index}, time ${time}: deleted ${seen.join()}, expected ${expected.join()}`,
    )
    const listed = LeaseLeasesResponse.decode(kv.query(LIST).subarray(1)).leases.map(({ ID }) => ID)
    const wanted = this.#book.ids
    check(
      listed.join() === wanted.join(),
      'lease-expiry',
      () => `at entry ${index}, time ${time}: leases ${listed.join()}, expected ${wanted.join()}`,
    )
  }

  applied(kv: KvMachine, applied: CommandWithResult, context: ApplyContext): void {
    const { index, time } = context
    if (kv !== this.#leading || index !== this.#index) return
    const expected = this.#reference?.apply(applied.command, context)
    check(
      equalBytes(applied.result, expected ?? applied.result) &&
        kv.hash() === this.#reference?.hash(),
      'reference-store',
      () => `entry ${index}: the stores with and without pages differ in their answer or hash`,
    )
    const decoded = decodeCommand(applied.command)
    const revoked = decoded.type === 'LeaseRevoke' ? decoded.request.ID : null
    const attached = revoked === null ? [] : this.#book.keysOf(revoked)
    const before = this.revision
    const changes = this.#learn(kv)
    check(
      changes.every((change) => change.revision === before + 1),
      'one-revision',
      () => `entry ${index}: revisions ${changes.map(({ revision }) => revision).join()}`,
    )
    if (revoked !== null && applied.result[0] === 0) {
      const keys = changes.map(({ key }) => key)
      check(
        keys.join() === attached.join(),
        'lease-revoke',
        () => `deleted ${keys.join()} and not ${attached.join()}`,
      )
    }
    this.hasGrace = context.principal !== undefined && context.features?.has('leaseGrace') === true
    this.#book.graceMs = this.hasGrace ? LEASE_GRACE_MS : 0
    this.#leases(decoded, applied.result, time)
  }

  /**
   * Verifies a restored checkpoint's pages against its hash, which is stored and not computed.
   * Every second restore skips this, so that pages stay on disk until the node needs them.
   */
  restored(kv: KvMachine): void {
    if (++this.#restores % 2 === 0) return
    const snapshot = kv.snapshot()
    try {
      new KvMachine().restore(snapshot)
    } catch (error) {
      if (!(error instanceof SnapshotError)) throw error
      check(false, 'checkpoint-content', () => `revision ${kv.revision}: ${error.message}`)
    }
  }

  /** Checks a query result if the machine has the newest state. */
  queried(kv: KvMachine, { command, result }: CommandWithResult): void {
    const reference = this.#reference
    if (reference?.hash() !== kv.hash()) return
    check(
      equalBytes(result, reference.query(command)),
      'reference-store',
      () => `revision ${kv.revision}: the stores with and without pages answer a query differently`,
    )
  }

  #leases(command: Command, result: Uint8Array, time: number): void {
    const book = this.#book
    const ok = result[0] === 0
    const answer = result.subarray(1)
    switch (command.type) {
      case 'LeaseGrant': {
        const { ID, TTL } = command.request
        const isFree = !book.has(ID) && book.ids.length < this.limits.leasesMax
        check(ok === isFree, 'lease-grant', () => `lease ${ID}: granted is ${ok}`)
        if (ok) book.grant(ID, Number(TTL), time)
        return
      }
      case 'LeaseRevoke': {
        const { ID } = command.request
        check(ok === book.has(ID), 'lease-revoke', () => `lease ${ID}: revoked is ${ok}`)
        book.end(ID)
        return
      }
      case 'LeaseKeepAlives': {
        const { ttls } = LeaseKeepAlivesResponse.decode(answer)
        const wanted = command.request.ids.map((id) => book.keepAlive(id, time))
        check(ttls.join() === wanted.join(), 'lease-kept', () => `${ttls} and not ${wanted}`)
        return
      }
      case 'LeaseTimeToLive': {
        const { TTL } = LeaseTimeToLiveResponse.decode(answer)
        const wanted = book.left(command.request.ID, time)
        check(TTL === wanted, 'lease-left', () => `${TTL} s and not ${wanted} s`)
        return
      }
      default:
        return
    }
  }

  #learn(kv: KvMachine): Change[] {
    const events = kv.eventsSince(this.revision + 1, EVENTS_MAX)
    check(events !== null, 'history', () => 'the newest changes are compacted away')
    const changes = (events ?? []).map(changeOf)
    this.changes.push(...changes)
    for (const { key, value, lease } of changes)
      this.#book.wrote(key, value === null ? null : lease)
    return changes
  }
}

export function changeOf(version: Version): Change {
  return {
    revision: version.mod,
    key: version.key,
    value: version.deleted ? null : String.fromCharCode(...version.value),
    version: version.version,
    create: version.create,
    lease: version.lease,
  }
}
