/**
 * Records what incremental uploads need beyond the store's key history: when each revision was
 * applied, and the lease and user changes between revisions. Every member keeps a journal, so a new
 * leader can resume where the previous one stopped. Keys and values stay in the store.
 */
import { present } from '../../base/assert.js'
import type { Entry } from '../../consensus/contract.js'
import { FrozenStore } from '../../machine/kv/frozen.js'
import type { KvMachine, StoreFollower } from '../../machine/kv/kv-machine.js'
import type { Store } from '../../machine/kv/store.js'
import type { Clock } from '../../replica/surroundings.js'
import { type MetadataChange, StoreMetadata } from './metadata.js'
import type { RestorePoint } from './names.js'

/** The duration of one batch of changes, and thus the resolution of a point-in-time restore. */
const BATCH_MS = 100
/**
 * A batch of changes that is applied with more lag than this has an unreliable timestamp. The value
 * exceeds the usual time of a commit plus a heartbeat.
 */
export const LATE_MS = 1_000
/**
 * The most records (change batches plus lease and user changes) that the journal keeps, enough for
 * over an hour of writes. The oldest are dropped.
 */
const RECORDS_MAX = 50_000

interface State {
  readonly revision: number
  readonly metadataHash: number
}

/** A change of leases or users, with the revision before it and the metadata hash after it. */
interface RecordedChange extends State {
  readonly change: MetadataChange
}

/** Entries applied consecutively within about 100 ms, and the state after the last one. */
export interface ChangeBatch {
  /**
   * How far the batch's timestamp and order can be trusted. `Late`: it was applied during log
   * replay or after a lag, so the changes happened before `time`. `Bridge`: the order of key and
   * metadata changes is also unknown, so only the final state can be restored.
   */
  type: 'Exact' | 'Late' | 'Bridge'
  /** When the batch's first entry was applied (monotonic ms). */
  readonly beganAt: number
  time: number
  agreedTime: number
  index: number
  revision: number
  compactRevision: number
  metadataHash: number
  metadataChanges: RecordedChange[]
}

/** A revision raise. No piece can hold that jump, so the archive gets a backup of its result. */
export interface RecordedRaise {
  readonly from: number
  readonly to: Pick<RestorePoint, 'index' | 'revision' | 'hash'>
  /** The store just after the raise. It is closed except during its upload. */
  readonly state: FrozenStore
}

export function storeHashAt(store: Store, { revision, metadataHash }: State): string {
  const halves = [present(store.versions.liveSumAt?.(revision)), metadataHash]
  return halves.map((half) => (half >>> 0).toString(16).padStart(8, '0')).join('')
}

export class Journal implements StoreFollower {
  store!: Store
  #metadata!: StoreMetadata
  /** The store's revision and metadata hash before the journal's first batch of changes. */
  #base!: State
  #batches: ChangeBatch[] = []
  /** The newest batch of changes, or null once it no longer accepts entries. */
  #open: ChangeBatch | null = null
  #records = 0
  /** The lease and user changes made by the log entry that is being applied. */
  #noted: RecordedChange[] = []
  #pinned = 0
  /** The raises since the last snapshot, oldest first: one for each restore or forced cluster. */
  #raises: RecordedRaise[] = []
  readonly #clock: Pick<Clock, 'now' | 'wall'>
  readonly #replayedThrough: number

  /** `replayedThrough` is the log's last index at startup. */
  constructor(kv: KvMachine, clock: Pick<Clock, 'now' | 'wall'>, replayedThrough: number) {
    this.#clock = clock
    this.#replayedThrough = replayedThrough
    kv.follow(this)
  }

  get first(): ChangeBatch | undefined {
    return this.#batches[0]
  }

  /** The store's current revision and hash. Not valid while a log entry is being applied. */
  get state(): Pick<RestorePoint, 'revision' | 'hash'> {
    const { revision } = this.store
    return {
      revision,
      hash: storeHashAt(this.store, { revision, metadataHash: this.#metadata.hash }),
    }
  }

  begins(store: Store): void {
    this.store = store
    this.#metadata = new StoreMetadata(store.leases.all(), store.auth.records())
    store.leases.onChange = (id, ttl) =>
      this.#note(ttl === null ? { type: 'End', id } : { type: 'Grant', id, ttl })
    this.#pinned = store.compactRevision
    store.pin(this.#pinned)
    this.#raises = []
    this.clear()
  }

  commanded(): void {
    const { auth } = this.store
    if (this.#metadata.differs(auth)) this.#note(this.#metadata.changeTo(auth.records()))
  }

  raised(from: number, index: number): void {
    const state = new FrozenStore(this.store)
    state.close()
    this.#raises.push({ from, to: { ...this.state, index }, state })
    this.#open = null
  }

  /** Returns the first raise after this restore point, or null. */
  raiseAfter({ revision }: Pick<RestorePoint, 'revision'>): RecordedRaise | null {
    return this.#raises.find(({ to }) => revision < to.revision) ?? null
  }

  /** Returns the last raise that follows this point without a change in between. Requires `seek`. */
  raiseAt({ revision }: RestorePoint): RecordedRaise | null {
    const changedAt = this.first?.revision ?? Number.POSITIVE_INFINITY
    const reached = this.#afterRaise(revision)
    const follows = ({ from, to }: RecordedRaise) =>
      from >= revision && from < changedAt && to.revision <= reached
    return this.#raises.findLast(follows) ?? null
  }

  applied({ index, time: agreedTime }: Pick<Entry, 'index' | 'time'>): void {
    const { revision, compactRevision } = this.store
    const before = this.#batches.at(-1) ?? this.#base
    if (revision === this.#afterRaise(before.revision) && this.#noted.length === 0) return
    const time = this.#clock.wall()
    const type = index <= this.#replayedThrough ? 'Late' : 'Exact'
    let batch = this.#open
    if (
      batch?.type !== type ||
      Math.ceil(time / BATCH_MS) !== Math.ceil(batch.time / BATCH_MS) ||
      agreedTime - batch.agreedTime > BATCH_MS
    ) {
      batch = this.#newBatch(type, index, agreedTime)
      this.#batches.push(batch)
      this.#records++
      this.#open = batch
    }
    batch.time = time
    batch.index = index
    batch.revision = revision
    batch.compactRevision = compactRevision
    batch.metadataHash = this.#metadata.hash
    if (this.#noted.length > 0) {
      for (const one of this.#noted) batch.metadataChanges.push(one)
      this.#records += this.#noted.length
      this.#noted = []
    }
    if (this.#records > RECORDS_MAX) this.#drop(Math.ceil(this.#batches.length / 8))
  }

  /** Drops all recorded changes. Must not be called while a log entry is being applied. */
  clear(): void {
    this.#base = { revision: this.store.revision, metadataHash: this.#metadata.hash }
    this.#batches = []
    this.#noted = []
    this.#open = null
    this.#records = 0
  }

  /** Whether the store once had this restore point's keys. Null if its history is too short. */
  hasHad(point: RestorePoint): boolean | null {
    const { hash } = point
    const isSkipped = point.revision > (this.raiseAfter(point)?.from ?? Number.POSITIVE_INFINITY)
    const revision = this.#afterRaise(point.revision)
    if (isSkipped || revision > this.store.revision) return false
    if (revision < this.store.oldestKept) return null
    return storeHashAt(this.store, { revision, metadataHash: 0 }).slice(0, 8) === hash.slice(0, 8)
  }

  /**
   * Drops the recorded changes up to this restore point. Returns false if the journal does not have
   * the changes that follow the point.
   */
  seek({ revision, hash }: RestorePoint): boolean {
    const metadataHash = Number.parseInt(hash.slice(8), 16)
    const isIt = (one: State) => one.revision <= revision && one.metadataHash === metadataHash
    // How many recorded lease and user changes precede the restore point, or -1 until it is found.
    let found = isIt(this.#base) ? 0 : -1
    let count = 0
    let last = this.#base
    for (const batch of this.#batches) {
      for (const one of batch.metadataChanges) {
        if (one.revision > revision) break
        count++
        if (one.revision < revision) found = -1
        if (isIt(one)) found = count
      }
      if (batch.revision > revision) break
      last = batch
    }
    if (found < 0 || last.revision > revision) return false
    let passed = 0
    for (const batch of this.#batches) {
      const gone = batch.metadataChanges.splice(0, found).length
      found -= gone
      this.#records -= gone
      if (batch.revision > revision || batch.metadataChanges.length > 0) break
      passed++
    }
    this.#drop(passed)
    this.#base = { revision, metadataHash }
    return true
  }

  /**
   * Closes and returns the oldest batches of changes after `head`, up to a raise. `isAll` is true if
   * they lead to the current state.
   */
  take(head: RestorePoint, batchesMax: number): { batches: ChangeBatch[]; isAll: boolean } {
    const raise = this.raiseAfter(head)
    const batches = this.#batches
      .slice(0, batchesMax)
      .filter(({ revision }) => raise === null || revision <= raise.from)
    const isAll = raise === null && batches.length === this.#batches.length
    if (isAll) this.#open = null
    return { batches, isAll }
  }

  /**
   * Clears the journal, and returns one batch with all leases and users, which can follow any
   * earlier state. Must not be called while a log entry is being applied.
   */
  bridge(index: number): ChangeBatch {
    this.clear()
    const metadataChanges = this.#metadata.whole().map((change) => ({ ...this.#base, change }))
    return { ...this.#newBatch('Bridge', index, 0), metadataChanges }
  }

  /**
   * Marks as `Late` the batches that this member applied long after the leader, as after a network
   * partition. The cluster's agreed time never runs faster than wall clocks. A batch therefore
   * lagged if its wall time is further ahead of its agreed time than a later batch's. This does not
   * reveal when an entry was committed.
   */
  markLate(agreedNow: number): void {
    let offset = this.#clock.wall() - agreedNow
    for (const batch of this.#batches.toReversed()) {
      const own = batch.time - batch.agreedTime
      offset = Math.min(offset, own)
      if (own > offset + LATE_MS) batch.type = 'Late'
    }
  }

  /** Protects changes after `since` (monotonic ms) from garbage collection, even if compacted. */
  holdSince(since: number): void {
    const last = this.#batches.findLast(({ beganAt }) => beganAt <= since) ?? this.#base
    const revision = this.#afterRaise(last.revision)
    if (revision <= this.#pinned) return
    this.store.pin(revision)
    this.store.unpin(this.#pinned)
    this.#pinned = revision
  }

  /** Maps the last revision before a raise to the first one after it, which has the same keys. */
  #afterRaise(revision: number): number {
    return this.#raises.reduce((at, { from, to }) => (at === from ? to.revision : at), revision)
  }

  #newBatch(type: ChangeBatch['type'], index: number, agreedTime: number): ChangeBatch {
    const { revision, compactRevision } = this.store
    const [beganAt, time, metadataHash] = [
      this.#clock.now(),
      this.#clock.wall(),
      this.#metadata.hash,
    ]
    return {
      type,
      beganAt,
      time,
      agreedTime,
      index,
      revision,
      compactRevision,
      metadataHash,
      metadataChanges: [],
    }
  }

  #note(change: MetadataChange): void {
    this.#metadata.apply(change)
    this.#noted.push({ revision: this.store.revision, metadataHash: this.#metadata.hash, change })
  }

  #drop(count: number): void {
    for (const batch of this.#batches.splice(0, count)) {
      this.#base = { revision: batch.revision, metadataHash: batch.metadataHash }
      this.#records -= 1 + batch.metadataChanges.length
    }
    if (this.#batches.length === 0) this.#open = null
  }
}
