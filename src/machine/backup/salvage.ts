/**
 * A store that is restored from a checkpoint with unreadable pages. It applies the log as usual,
 * and tracks the keys that may then differ from what clients saw.
 */
import { present } from '../../base/assert.js'
import { equalBytes } from '../../base/bytes.js'
import { latin1Decode, latin1Encode } from '../../base/latin1.js'
import type { Steps } from '../../base/steps.js'
import { Reader } from '../../base/varint.js'
import { Compare_CompareTarget, type TxnRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { decodeCall } from '../auth/caller.js'
import { decodeCommand } from '../kv/commands.js'
import { ABOVE_ALL_KEYS, type Interval, union } from '../kv/intervals.js'
import { KvMachine } from '../kv/kv-machine.js'
import { KV_LIMITS } from '../kv/limits.js'
import { PagedVersions } from '../kv/paged-versions.js'
import { keyRange } from '../kv/range.js'
import { CHUNK } from '../kv/snapshot-format.js'
import type { Version } from '../kv/version.js'
import type { StoredPages } from '../pages/files.js'
import type { ApplyContext } from '../state-machine.js'
import type { ExportedStore } from './export.js'
import { type PageSource, SalvagedPages } from './salvaged-pages.js'

/** A placeholder for a lost value, so that its key still counts for revisions and leases. */
const LOST_VALUE = latin1Encode('\0lost value 5c1f0e7a92d84b63\0')

export interface SalvageReport {
  readonly savedKeys: number
  /** Runs of neighbouring keys whose values are lost. Keys are latin1. */
  readonly lost: readonly { first: string; last: string; count: number }[]
  /** Ranges in which keys may be missing, outdated, or resurrected after their deletion. */
  readonly uncertain: readonly Interval[]
}

export class SalvagedStore extends KvMachine {
  unreadablePages = 0
  /** Holds the `PagedVersions` that the base class created last. */
  readonly #made: { versions?: PagedVersions }
  readonly #uncertain: Interval[] = []
  /** True once a replayed command may have had a different outcome than it originally had. */
  #mayDiffer = false

  constructor() {
    const made: { versions?: PagedVersions } = {}
    super(KV_LIMITS, () => {
      made.versions = new PagedVersions(KV_LIMITS)
      return made.versions
    })
    this.#made = made
  }

  override restorePages(chunks: Iterable<Uint8Array>, stored: StoredPages | null): Steps<void> {
    if (stored === null) return super.restorePages(chunks, null)
    return super.restorePages(this.#withoutPages(chunks, stored), stored, true)
  }

  override applyInSteps(bytes: Uint8Array, context: ApplyContext): Uint8Array | Steps<Uint8Array> {
    const command = this.unreadablePages === 0 ? null : decodeCommand(decodeCall(bytes).command)
    if (command?.type === 'Txn') this.#judge(command.request)
    return super.applyInSteps(bytes, context)
  }

  losses(): SalvageReport {
    const lost: SalvageReport['lost'][number][] = []
    let savedKeys = 0
    let run: (typeof lost)[number] | null = null
    this.browse('', (key, version) => {
      if (version === null) return true
      if (!isLost(version)) {
        savedKeys++
        run = null
      } else if (run === null) {
        run = { first: key, last: key, count: 1 }
        lost.push(run)
      } else {
        run.last = key
        run.count++
      }
      return true
    })
    return { savedKeys, lost, uncertain: union(this.#uncertain) }
  }

  /** Returns the keys with recovered values, as a store that is compacted at its revision. */
  saved(): ExportedStore {
    const frozen = this.freeze()
    const all = present(this.#made.versions)
    function* versions(): Generator<Version> {
      for (const one of frozen.versions()) {
        const newest = all.get(one.key, frozen.revision)
        if (newest?.mod === one.mod && newest.sub === one.sub && !isLost(one)) yield one
      }
    }
    const { revision: compactRevision, users } = frozen
    const [gather, leases] = [() => frozen.gather(), () => frozen.leases()]
    return { compactRevision, users, versions, gather, leases }
  }

  /** Restores the readable versions from the page chunks, and yields all other chunks. */
  *#withoutPages(chunks: Iterable<Uint8Array>, source: PageSource): Generator<Uint8Array> {
    let pages: SalvagedPages | undefined
    for (const chunk of chunks) {
      if (chunk[0] === CHUNK.TREES) pages = new SalvagedPages(source, new Reader(chunk, 1))
      else if (chunk[0] === CHUNK.PAGES) pages?.readTable(new Reader(chunk, 1))
      else yield chunk
    }
    const found = present(pages, 'the trees of a checkpoint')
    for (const version of found.versions(LOST_VALUE)) this.#made.versions?.restore(version)
    this.unreadablePages = found.unreadablePages
    for (const range of found.unknown) this.#uncertain.push(range)
    // If keys are missing, a replayed deletion or lease expiry may not create its revision.
    this.#mayDiffer = found.unknown.length > 0
  }

  /** Marks a transaction's writes as uncertain if it may now take the other branch. */
  #judge(request: TxnRequest): void {
    const all = withNested(request)
    const compares = all.flatMap((txn) => txn.compare)
    this.#mayDiffer ||= compares.some(
      (one) => one.target === Compare_CompareTarget.VALUE && this.#hasLost(intervalOf(one)),
    )
    if (!this.#mayDiffer) return
    const operations = all.flatMap(operationsOf)
    if (compares.length === 0 && !operations.some(mayFail)) return
    for (const { $case, value } of operations)
      if ($case === 'requestPut' || $case === 'requestDeleteRange')
        this.#uncertain.push(intervalOf(value))
  }

  #hasLost({ low, high }: Interval): boolean {
    let hasLost = false
    this.browse(low, (key, version) => {
      hasLost = key < high && version !== null && isLost(version)
      return key < high && !hasLost
    })
    return hasLost
  }
}

function isLost(version: Version): boolean {
  return version.length === LOST_VALUE.length && equalBytes(version.value, LOST_VALUE)
}

type Operation = NonNullable<TxnRequest['success'][number]['request']>

function operationsOf({ success, failure }: TxnRequest): Operation[] {
  return [...success, ...failure].flatMap(({ request }) => request ?? [])
}

function withNested(txn: TxnRequest): TxnRequest[] {
  const nested = operationsOf(txn).flatMap((one) => (one.$case === 'requestTxn' ? one.value : []))
  return [txn, ...nested.flatMap(withNested)]
}

/** True if a missing key or revision can make the operation, and its transaction, fail. */
function mayFail({ $case, value }: Operation): boolean {
  if ($case === 'requestPut') return value.ignoreValue || value.ignoreLease
  return $case === 'requestRange' && value.revision > 0
}

function intervalOf(of: { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array }): Interval {
  const low = latin1Decode(of.key)
  const end = of.rangeEnd === undefined ? '' : keyRange(of.key, of.rangeEnd).end
  return { low, high: end === '' ? `${low}\0` : (end ?? ABOVE_ALL_KEYS) }
}
