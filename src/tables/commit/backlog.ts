/**
 * The pending writes of a commit queue. Selects the writes to commit next, and rejects those that
 * would time out while waiting. Writes wait in lanes that are served round-robin, so none starves.
 */
import { TablesError } from '../api/errors.js'
import { median } from '../store/waiting.js'
import type { Call } from './call.js'
import { type Body, OPERATIONS_MAX, type Outcome, type Run } from './run.js'

const WAITING_MAX = 10_000
/** A lane's pace is its median time per commit attempt, over this many samples. */
const SAMPLES = 5
/** A write is admitted if its expected wait is at most this fraction of its timeout. */
const WAITING_SHARE = 0.75
/** Commits per round for a long `calls` lane. With one, jobs and expiry could take two thirds. */
const COMMITS_PER_TURN = 3
const TOO_MANY = `${WAITING_MAX} writes are waiting, which is the limit`
export const OVERLOADED = 'more writes are waiting in this process than it can commit in time'

/** Admission control applies only to `calls`. The producers of the other lanes limit themselves. */
export type LaneName = 'calls' | 'jobs' | 'expiry' | 'indexes'

export class Write {
  readonly call: Call
  readonly body: Body
  readonly lane: LaneName
  readonly addedAt = performance.now()
  /** The write is grouped only with writes that have the same key. Set by `Backlog.isolate`. */
  groupKey = ''
  conflicts = 0
  /** The write's function is slow and runs in the background, so the queue skips it for now. */
  isDetached = false
  /** The previous run, if it made many sequential reads. The next run prefetches them together. */
  last: Run | null = null
  #resolve: ((outcome: Outcome) => void) | null

  constructor(call: Call, body: Body, lane: LaneName, resolve: (outcome: Outcome) => void) {
    this.call = call
    this.body = body
    this.lane = lane
    this.#resolve = resolve
  }

  get isWaiting(): boolean {
    return this.#resolve !== null && !this.call.isOver
  }

  settle(outcome: Outcome): void {
    this.#resolve?.(outcome)
    this.#resolve = null
  }
}

export class Lane {
  writes: Write[] = []
  /** The lane's last group needed a confirmed snapshot, so the next one confirms before it runs. */
  confirmsFirst = false
  /** The maximum number of writes per attempt. It tracks the group size, to waste few runs. */
  #headLength = OPERATIONS_MAX
  /** The expected number of writes per commit while the lane is long. */
  #groupLength = OPERATIONS_MAX
  /** Recent intervals between commit attempts. `#paceMs` is their median. */
  #intervalsMs: number[] = []
  #paceMs = 0
  #takenAt: number | null = null

  /** Returns the head: the writes to try next. They stay in the lane until they are settled. */
  head(): Write[] {
    if (this.writes.length === 0 && this.#takenAt === null) return []
    const now = performance.now()
    this.writes = this.writes.filter(({ isWaiting }) => isWaiting)
    if (this.#takenAt !== null) {
      this.#intervalsMs = [...this.#intervalsMs.slice(1 - SAMPLES), now - this.#takenAt]
      this.#paceMs = median(this.#intervalsMs)
    }
    const head: Write[] = []
    let error: TablesError | undefined
    for (const [at, write] of this.writes.entries()) {
      if (write.isDetached || write.groupKey !== (head[0] ?? write).groupKey) continue
      // Shed writes near their deadline, or a long lane would only ever run calls about to expire.
      const isLate = write.call.endsAt - now < Math.min(2 * this.#paceMs, now - write.addedAt)
      if (isLate && this.writes.length - at > this.#headLength) {
        error ??= new TablesError('Unavailable', OVERLOADED)
        write.settle({ type: 'Failed', error })
      } else if (head.push(write) === this.#headLength) break
    }
    this.#takenAt = head.length > 0 ? now : null
    return head
  }

  /** True if a new write would spend too much of this timeout waiting in the lane. */
  isTooLongFor(timeoutMs: number): boolean {
    const now = performance.now()
    // Until the first attempt completes, its elapsed time is the only estimate of the pace.
    const paceMs = this.#intervalsMs.length > 0 ? this.#paceMs : now - (this.#takenAt ?? now)
    const waitMs = Math.floor(this.writes.length / this.#groupLength) * paceMs
    if (waitMs <= WAITING_SHARE * timeoutMs) return false
    // The pace may stem from earlier, slower writes, so admit a burst until it has been measured.
    const behindMs = now - (this.writes[0]?.addedAt ?? 0)
    return behindMs > Math.min(SAMPLES * paceMs, timeoutMs / 2)
  }

  /** True if the lane has more writes than fit into one commit attempt. */
  get isLong(): boolean {
    return this.writes.length > this.#headLength
  }

  /** Discards the current interval, because an outage says nothing about the lane's pace. */
  interrupted(): void {
    this.#takenAt = null
  }

  recordGroup(count: number, isFull: boolean): void {
    this.#headLength = Math.min(isFull ? count + 1 : 2 * this.#headLength, OPERATIONS_MAX)
    this.#groupLength = isFull ? count : this.#headLength
  }
}

export class Backlog {
  readonly #lanes = {
    calls: new Lane(),
    jobs: new Lane(),
    expiry: new Lane(),
    indexes: new Lane(),
    isolated: new Lane(),
  }
  #order = Object.values(this.#lanes)
  /** The number of consecutive commit attempts that the `calls` lane has had in this round. */
  #commits = 0

  get writes(): Write[] {
    return this.#order.flatMap(({ writes }) => writes)
  }

  get isReady(): boolean {
    return this.#order.some(({ writes }) => writes.some((one) => one.isWaiting && !one.isDetached))
  }

  /** Returns the reason to reject a new call with this timeout, or null to admit it. */
  refusal(timeoutMs: number): string | null {
    const { calls, isolated } = this.#lanes
    if (calls.writes.length + isolated.writes.length >= WAITING_MAX) return TOO_MANY
    return calls.isTooLongFor(timeoutMs) ? OVERLOADED : null
  }

  add(write: Write): void {
    this.#lanes[write.lane].writes.push(write)
  }

  hasOtherThan(write: Write): boolean {
    return this.#order.some(({ writes }) => writes.some((one) => one !== write && one.isWaiting))
  }

  next(): { readonly lane: Lane; readonly head: readonly Write[] } | null {
    for (const lane of this.#order) {
      const head = lane.head()
      if (head.length === 0) continue
      const keepsTurn = lane === this.#lanes.calls && lane.isLong
      this.#commits = keepsTurn ? (this.#commits + 1) % COMMITS_PER_TURN : 0
      const others = this.#order.filter((other) => other !== lane)
      this.#order = this.#commits > 0 ? [lane, ...others] : [...others, lane]
      return { lane, head }
    }
    return null
  }

  /**
   * Moves the writes of a failed group to the `isolated` lane, where each is grouped only with
   * writes that failed for the same cause. Writes with an empty cause did not conflict, and go
   * first.
   */
  isolate(lane: Lane, causes: ReadonlyMap<Write, string>): void {
    const { isolated } = this.#lanes
    lane.writes = lane.writes.filter((write) => !causes.has(write))
    for (const [write, cause] of causes) write.groupKey = `${write.lane} ${cause}`
    const those = (hasCause: boolean) =>
      [...causes.keys()].filter((write) => (causes.get(write) !== '') === hasCause)
    isolated.writes = [...those(false), ...isolated.writes, ...those(true)]
  }
}
