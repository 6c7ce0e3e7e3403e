/**
 * Records what incremental uploads need beyond the store's key history: when each revision was
 * applied, and the lease and user changes between revisions. Every member keeps a journal, so a new
 * leader can resume where the previous one stopped. Keys and values stay in the store.
 */
import { present } from '../../base/assert.js'
import type { Entry } from '../../consensus/contract.js'
import type { KvMachine, StoreFollower } from '../../machine/kv/kv-machine.js'
import type { Store } from '../../machine/kv/store.js'
import type { Clock } from '../../replica/surroundings.js'
import type { Point } from './names.js'
import { type OtherChange, Others } from './others.js'

/** The time span of a batch. A point-in-time restore is exact at multiples of this. */
const MOMENT_MS = 100
/** A batch applied with more lag than this is late. Exceeds a usual commit plus heartbeat. */
const LATE_MS = 1_000
/** Limit on batches plus metadata changes (over an hour of writes). The oldest are dropped. */
const RECORDS_MAX = 50_000

interface State {
  readonly revision: number
  readonly othersHash: number
}

/** A metadata change, with the revision that it followed and the hash that it produced. */
interface Noted extends State {
  readonly change: OtherChange
}

/** Entries applied consecutively within about 100 ms, and the state after the last one. */
export interface Moment {
  /**
   * `Late`: applied during log replay or after a lag, so the changes happened before `time`.
   * `Bridge`: the order of key and metadata changes is also unknown, so only the final state can be
   * restored.
   */
  type: 'Exact' | 'Late' | 'Bridge'
  /** On the monotonic clock. */
  readonly beganAt: number
  time: number
  agreedTime: number
  index: number
  revision: number
  compactRevision: number
  othersHash: number
  others: Noted[]
}

export function hashOf(store: Store, { revision, othersHash }: State): string {
  const lanes = [present(store.versions.liveSumAt?.(revision)), othersHash]
  return lanes.map((lane) => (lane >>> 0).toString(16).padStart(8, '0')).join('')
}

export class Journal implements StoreFollower {
  store!: Store
  #others!: Others
  /** The state before the first batch. */
  #base!: State
  #moments: Moment[] = []
  /** The last batch, as long as it still accepts entries. */
  #open: Moment | null = null
  #records = 0
  /** The metadata changes of the entry that is being applied. */
  #noted: Noted[] = []
  #pinned = 0
  readonly #clock: Pick<Clock, 'now' | 'wall'>
  readonly #replayedThrough: number

  /** `replayedThrough` is the log's last index at startup. */
  constructor(kv: KvMachine, clock: Pick<Clock, 'now' | 'wall'>, replayedThrough: number) {
    this.#clock = clock
    this.#replayedThrough = replayedThrough
    kv.follow(this)
  }

  /** The oldest batch in the journal. */
  get first(): Moment | undefined {
    return this.#moments[0]
  }

  /** The store's current revision and hash. Valid only between two entries. */
  get state(): Pick<Point, 'revision' | 'hash'> {
    const { revision } = this.store
    return { revision, hash: hashOf(this.store, { revision, othersHash: this.#others.hash }) }
  }

  begins(store: Store): void {
    this.store = store
    this.#others = new Others(store.leases.all(), store.auth.records())
    store.leases.onChange = (id, ttl) =>
      this.#note(ttl === null ? { type: 'End', id } : { type: 'Grant', id, ttl })
    this.#pinned = store.compactRevision
    store.pin(this.#pinned)
    this.clear()
  }

  commanded(): void {
    const { auth } = this.store
    if (this.#others.differs(auth)) this.#note(this.#others.changeTo(auth.records()))
  }

  applied({ index, time: agreedTime }: Pick<Entry, 'index' | 'time'>): void {
    const { revision, compactRevision } = this.store
    const before = this.#moments.at(-1) ?? this.#base
    if (revision === before.revision && this.#noted.length === 0) return
    const time = this.#clock.wall()
    const type = index <= this.#replayedThrough ? 'Late' : 'Exact'
    let moment = this.#open
    if (
      moment?.type !== type ||
      Math.ceil(time / MOMENT_MS) !== Math.ceil(moment.time / MOMENT_MS) ||
      agreedTime - moment.agreedTime > MOMENT_MS
    ) {
      moment = this.#newMoment(type, index, agreedTime)
      this.#moments.push(moment)
      this.#records++
      this.#open = moment
    }
    moment.time = time
    moment.index = index
    moment.revision = revision
    moment.compactRevision = compactRevision
    moment.othersHash = this.#others.hash
    if (this.#noted.length > 0) {
      for (const one of this.#noted) moment.others.push(one)
      this.#records += this.#noted.length
      this.#noted = []
    }
    if (this.#records > RECORDS_MAX) this.#drop(Math.ceil(this.#moments.length / 8))
  }

  /** Drops all batches. The store must be between two entries. */
  clear(): void {
    this.#base = { revision: this.store.revision, othersHash: this.#others.hash }
    this.#moments = []
    this.#noted = []
    this.#open = null
    this.#records = 0
  }

  /** Whether the store's keys once matched this point. Null if that revision is collected. */
  hasHad({ revision, hash }: Point): boolean | null {
    if (revision > this.store.revision) return false
    if (revision < this.store.oldestKept) return null
    return hashOf(this.store, { revision, othersHash: 0 }).slice(0, 8) === hash.slice(0, 8)
  }

  /** Drops everything up to this point. Returns false if the journal lacks what followed. */
  seek({ revision, hash }: Point): boolean {
    const othersHash = Number.parseInt(hash.slice(8), 16)
    const isIt = (one: State) => one.revision <= revision && one.othersHash === othersHash
    // The number of metadata changes before the point, or -1 if it has not been found.
    let found = isIt(this.#base) ? 0 : -1
    let count = 0
    let last = this.#base
    for (const moment of this.#moments) {
      for (const one of moment.others) {
        if (one.revision > revision) break
        count++
        if (one.revision < revision) found = -1
        if (isIt(one)) found = count
      }
      if (moment.revision > revision) break
      last = moment
    }
    if (found < 0 || last.revision > revision) return false
    let passed = 0
    for (const moment of this.#moments) {
      const gone = moment.others.splice(0, found).length
      found -= gone
      this.#records -= gone
      if (moment.revision > revision || moment.others.length > 0) break
      passed++
    }
    this.#drop(passed)
    this.#base = { revision, othersHash }
    return true
  }

  /** Closes and returns the oldest batches. `isAll` is true if no others remain. */
  take(momentsMax: number): { moments: Moment[]; isAll: boolean } {
    const isAll = this.#moments.length <= momentsMax
    if (isAll) this.#open = null
    return { moments: this.#moments.slice(0, momentsMax), isAll }
  }

  /** Returns a batch that leads from any earlier state to this one. Call between entries. */
  bridge(index: number): Moment {
    this.clear()
    const others = this.#others.whole().map((change) => ({ ...this.#base, change }))
    return { ...this.#newMoment('Bridge', index, 0), others }
  }

  /**
   * Marks batches that this member applied long after the leader did, as after a partition. Cluster
   * time never runs faster than wall clocks, so comparing the offset between the two with that of
   * later batches reveals the lag. It does not reveal when an entry was committed.
   */
  markLate(agreedNow: number): void {
    let offset = this.#clock.wall() - agreedNow
    for (const moment of this.#moments.toReversed()) {
      const own = moment.time - moment.agreedTime
      offset = Math.min(offset, own)
      if (own > offset + LATE_MS) moment.type = 'Late'
    }
  }

  /** Protects changes after `since` (monotonic ms) from collection, even if compacted. */
  holdSince(since: number): void {
    const { revision } = this.#moments.findLast(({ beganAt }) => beganAt <= since) ?? this.#base
    if (revision <= this.#pinned) return
    this.store.pin(revision)
    this.store.unpin(this.#pinned)
    this.#pinned = revision
  }

  #newMoment(type: Moment['type'], index: number, agreedTime: number): Moment {
    const { revision, compactRevision } = this.store
    const [beganAt, time, othersHash] = [this.#clock.now(), this.#clock.wall(), this.#others.hash]
    return {
      type,
      beganAt,
      time,
      agreedTime,
      index,
      revision,
      compactRevision,
      othersHash,
      others: [],
    }
  }

  #note(change: OtherChange): void {
    this.#others.apply(change)
    this.#noted.push({ revision: this.store.revision, othersHash: this.#others.hash, change })
  }

  #drop(count: number): void {
    for (const moment of this.#moments.splice(0, count)) {
      this.#base = { revision: moment.revision, othersHash: moment.othersHash }
      this.#records -= 1 + moment.others.length
    }
    if (this.#moments.length === 0) this.#open = null
  }
}
