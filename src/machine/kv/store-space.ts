/**
 * Estimates the space that the store takes on this member, now and after a deletion. A deletion
 * adds a tombstone with the key, so it needs space until a compaction frees the old version.
 *
 * Sums over many keys come from a sample. They differ between members, so they must not affect how
 * the log is applied.
 */
import type { Steps } from '../../base/steps.js'
import type {
  DeleteRangeRequest,
  RangeRequest,
  TxnRequest,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Pages } from '../pages/pages.js'
import { BranchPredictor } from './branch-predictor.js'
import type { Command } from './commands.js'
import { PagedVersions } from './paged-versions.js'
import { isFiltered, keyRange } from './range.js'
import { ANSWER_BYTES_MAX, kvSize } from './replies.js'
import type { Store } from './store.js'
import type { Bounds, Version } from './version.js'

const SAMPLES = 128
/** The ranges of one command share this many samples, because sampling blocks all other work. */
const COMMAND_SAMPLES_MAX = 16 * SAMPLES
/** The samples for a range that a transaction is not expected to read. */
const UNLIKELY_SAMPLES = 8
/** Stepping by the golden ratio spreads samples evenly, even if key sizes follow a pattern. */
const GOLDEN_SHARE = (Math.sqrt(5) - 1) / 2
/** The bytes that a tombstone takes besides its key: in the key index, and in the change log. */
const KEY_CELL_BYTES = 25
const CHANGE_CELL_BYTES = 41
/** Tombstones at the compact revision are ignored if they total fewer bytes than this. */
const DELETIONS_BYTES_MIN = 64 * 1024
const GRACE = { revisions: 10_000, bytes: 1024 * 1024 }
const ALL_KEYS: Bounds = { low: '', high: null }

export class StoreSpace {
  /** The last cluster-wide request for a snapshot. It is not part of the replicated state. */
  snapshotAsked: { readonly index: number; readonly compactRevision: number } | null = null
  readonly #store: Store
  readonly #branches: BranchPredictor
  #kept = { revision: -1, bytes: 0, putBytes: 0 }
  /** The mean bytes needed to delete a key, and the store's size and revision at that estimate. */
  #mean = { bytes: 0, bytesHeld: 0, revision: 0 }

  constructor(store: Store) {
    this.#store = store
    this.#branches = new BranchPredictor(store)
  }

  /** Null for the simulator's reference implementation, which has no pages. */
  get pages(): Pages | null {
    const { versions } = this.#store
    return versions instanceof PagedVersions ? versions.pages : null
  }

  /** Bytes of the tombstones at the compact revision, which are kept for watches from there. */
  get keptDeletionBytes(): number {
    const { versions, compactRevision: revision } = this.#store
    if (this.#kept.revision === revision) return this.#kept.bytes
    const count = versions.changesFrom(revision) - versions.changesFrom(revision + 1)
    const bytes = estimateSum(count, (rank) => {
      let own = 0
      const visit = ({ key, deleted }: Version): boolean => {
        if (deleted) own = 2 * key.length + KEY_CELL_BYTES + CHANGE_CELL_BYTES
        return false
      }
      versions.changes({ mod: revision, sub: 0 }, visit, rank)
      return own
    })
    this.#kept = { revision, bytes, putBytes: this.#store.counts.putBytes }
    return bytes
  }

  /**
   * Whether the compact revision has many tombstones, and little was written since. Only compacting
   * a later revision frees them, so some writes must be accepted even without space.
   */
  get needsWrite(): boolean {
    const { revision, compactRevision, counts } = this.#store
    return (
      this.keptDeletionBytes >= DELETIONS_BYTES_MIN &&
      revision - compactRevision < GRACE.revisions &&
      counts.putBytes - this.#kept.putBytes < GRACE.bytes
    )
  }

  /** The page memory needed if every key were deleted now. Cheap enough to call per write. */
  get emptyingBytes(): number {
    const { versions, revision } = this.#store
    const { existing, bytesHeld } = versions
    const mean = this.#mean
    const isOld =
      Math.abs(bytesHeld - mean.bytesHeld) > mean.bytesHeld / 32 + DELETIONS_BYTES_MIN ||
      revision - mean.revision > existing + 100 * SAMPLES
    if (isOld)
      this.#mean = { bytes: this.#toDelete(ALL_KEYS) / Math.max(1, existing), bytesHeld, revision }
    return Math.max(bytesHeld, this.pages?.memoryBytes ?? 0) + existing * this.#mean.bytes
  }

  /** Returns the memory that the command may need for the ranges that it deletes. */
  deletionBytes(command: Command): number {
    if (command.type === 'DeleteRange') return this.#ofRange(command.request)
    if (command.type !== 'Txn') return 0
    return ofLargerBranch(command.request, (op) =>
      op.$case === 'requestDeleteRange' ? this.#ofRange(op.value) : 0,
    )
  }

  /**
   * Estimates the bytes of key-value pairs in a write's response, up to the response limit. One
   * large value in the sample can inflate the estimate a hundredfold.
   */
  responseBytes(command: Command): number {
    const ranges = returnedRanges(command)
    if (ranges.length === 0) return 0
    const samples = Math.min(SAMPLES, Math.ceil(COMMAND_SAMPLES_MAX / ranges.length))
    return responseSum(command, (request) => this.#sampledBytes(request, samples))
  }

  /**
   * Estimates the response bytes to reserve for a write that is about to be proposed. Returns 0 for a
   * transaction whose comparisons now select branches that access only single keys. The comparisons
   * may change before it is applied, so its other branches must return at most `unlikelyBytesMax`.
   */
  likelyResponseBytes(command: Command, unlikelyBytesMax: number): number {
    if (returnedRanges(command).length === 0) return 0
    const isNegligible =
      command.type === 'Txn' &&
      this.#branches.avoidsRanges(command.request) &&
      responseSum(command, (one) => this.#sampledBytes(one, UNLIKELY_SAMPLES)) <= unlikelyBytesMax
    return isNegligible ? 0 : this.responseBytes(command)
  }

  /** Like `responseBytes`, but visits every key. Writes between its steps affect the result. */
  *measureResponse(command: Command): Steps<number> {
    const sizes = new Map<ReturnedRange, number>()
    const sum = (): number => responseSum(command, (request) => sizes.get(request) ?? 0)
    let bytes = 0
    for (const request of returnedRanges(command)) {
      const size = yield* this.#measuredBytes(request)
      sizes.set(request, size)
      bytes += size
      if (bytes >= ANSWER_BYTES_MAX && sum() >= ANSWER_BYTES_MAX) break
    }
    return sum()
  }

  #sampledBytes(request: ReturnedRange, samplesMax: number): number {
    const { versions, visibleRevision } = this.#store
    if (!(versions instanceof PagedVersions)) return 0
    const { limit = 0, keysOnly = false } = request
    const { key: low, end: high } = keyRange(request.key, request.rangeEnd)
    const first = versions.count({ low: '', high: low })
    const inRange = versions.count({ low, high })
    const count = limit > 0 ? Math.min(limit, inRange) : inRange
    // A sample costs more than returning its key does, so take few of a small range.
    const samples = Math.min(samplesMax, Math.ceil(Math.sqrt(count)))
    const sizeAt = (rank: number): number => {
      const version = versions.get(versions.keyAt(first + rank), visibleRevision)
      return version === null ? 0 : kvSize(version, keysOnly)
    }
    return Math.min(estimateSum(count, sizeAt, samples), versions.bytesHeld)
  }

  *#measuredBytes(request: ReturnedRange): Steps<number> {
    const { limit = 0, keysOnly = false } = request
    const { key, end: high } = keyRange(request.key, request.rangeEnd)
    let keysLeft = limit > 0 ? limit : Number.POSITIVE_INFINITY
    let bytes = 0
    // Each step reads the newest revision, so none has to be pinned.
    for (let next: string | null = key; next !== null; yield) {
      const { versions, visibleRevision, limits } = this.#store
      const bounds = { low: next, high }
      let left = limits.stepKeys
      next = null
      versions.scan(bounds, visibleRevision, (found, version) => {
        if (left-- === 0) next = found
        else if (version !== null) {
          bytes += kvSize(version, keysOnly)
          keysLeft--
        }
        return next === null && keysLeft > 0 && bytes < ANSWER_BYTES_MAX
      })
    }
    return bytes
  }

  #ofRange(request: DeleteRangeRequest): number {
    const { key, end } = keyRange(request.key, request.rangeEnd)
    return end === '' ? 0 : this.#toDelete({ low: key, high: end })
  }

  #toDelete(bounds: Bounds): number {
    const { versions } = this.#store
    if (!(versions instanceof PagedVersions)) return 0
    const first = versions.count({ low: '', high: bounds.low })
    return estimateSum(versions.count(bounds), (rank) => {
      const keyBytes = versions.keyAt(first + rank).length
      // Long keys leave more of a page empty, and need more inner pages.
      const overhead = Math.min(1 / 2, (3 * keyBytes) / versions.pages.limits.pageBytes)
      return (2 * keyBytes + KEY_CELL_BYTES + CHANGE_CELL_BYTES) * (1 + overhead)
    })
  }
}

type Operation = NonNullable<TxnRequest['success'][number]['request']>
type ReturnedRange = Pick<RangeRequest, 'key' | 'rangeEnd'> & Partial<RangeRequest>

function returnedRanges(command: Command): ReturnedRange[] {
  const ranges: ReturnedRange[] = []
  responseSum(command, (request) => ranges.push(request))
  return ranges
}

/**
 * Adds up the ranges that a write returns, up to the response limit. It leaves out single keys, and
 * ranges with a filter or an old revision, which defy sampling.
 */
function responseSum(command: Command, bytesOf: (request: ReturnedRange) => number): number {
  const ofRange = (request: ReturnedRange): number =>
    request.rangeEnd.length === 0 ? 0 : bytesOf(request)
  let bytes = 0
  if (command.type === 'DeleteRange' && command.request.prevKv) bytes = ofRange(command.request)
  else if (command.type === 'Txn')
    bytes = ofLargerBranch(command.request, ({ $case, value }) => {
      if ($case === 'requestDeleteRange') return value.prevKv ? ofRange(value) : 0
      if ($case !== 'requestRange') return 0
      return value.countOnly || value.revision > 0 || isFiltered(value) ? 0 : ofRange(value)
    })
  return Math.min(bytes, ANSWER_BYTES_MAX)
}

function ofLargerBranch(
  { success, failure }: TxnRequest,
  bytesOf: (op: Operation) => number,
): number {
  const ofBranch = (branch: typeof success): number =>
    branch.reduce((sum, { request }) => {
      if (request === undefined) return sum
      const isNested = request.$case === 'requestTxn'
      return sum + (isNested ? ofLargerBranch(request.value, bytesOf) : bytesOf(request))
    }, 0)
  return Math.max(ofBranch(success), ofBranch(failure))
}

/** Estimates the sum of `count` values from a sample. It is exact for up to `samplesMax` values. */
function estimateSum(
  count: number,
  valueAt: (rank: number) => number,
  samplesMax = SAMPLES,
): number {
  const samples = Math.min(count, samplesMax)
  let sum = 0
  for (let i = 0; i < samples; i++)
    sum += valueAt(samples === count ? i : Math.floor(((i * GOLDEN_SHARE) % 1) * count))
  return Math.round((sum * count) / Math.max(1, samples))
}
