/**
 * The pending writes of a commit queue. Selects the writes to commit next, and rejects those that
 * would time out while waiting. Writes wait in lanes that are served round-robin, so none starves.
 */
import { TablesError } from '../api/errors.js'
import { median } from '../store/waiting.js'
import type { Call } from './call.js'
import {
  OPERATIONS_MAX,
  type RunOutcome,
  type TransactionBody,
  type TransactionRun,
} from './run.js'

const WAITING_MAX = 10_000
/** How many recent commit attempts are sampled to estimate the time per attempt. */
const SAMPLES = 5
/** A write is admitted if its expected wait is at most this fraction of its timeout. */
const WAITING_SHARE = 0.75
/**
 * How many commits in a row the application's writes get while they are backlogged. With only one,
 * job and expiry writes could take two thirds of all commits.
 */
const COMMITS_PER_TURN = 3
const TOO_MANY = `${WAITING_MAX} writes are waiting, which is the limit`
export const OVERLOADED = 'more writes are waiting in this process than it can commit in time'

/**
 * The round-robin queues of pending writes. Admission control applies only to `calls`, the
 * application's writes, because background work limits its own rate.
 */
export type LaneName = 'calls' | 'jobs' | 'expiry' | 'indexes'

export class PendingWrite {
  readonly call: Call
  readonly body: TransactionBody
  readonly lane: LaneName
  readonly addedAt = performance.now()
  /** Only writes with the same `groupKey` commit together. `Backlog.isolate` sets it. */
  groupKey = ''
  conflicts = 0
  /** True while the write's slow function runs in the background. The commit queue skips it. */
  isDetached = false
  /**
   * The function's previous execution, if it made many sequential reads. The next execution
   * prefetches those reads in one batch.
   */
  last: TransactionRun | null = null
  #resolve: ((outcome: RunOutcome) => void) | null

  constructor(
    call: Call,
    body: TransactionBody,
    lane: LaneName,
    resolve: (outcome: RunOutcome) => void,
  ) {
    this.call = call
    this.body = body
    this.lane = lane
    this.#resolve = resolve
  }

  get isWaiting(): boolean {
    return this.#resolve !== null && !this.call.isOver
  }

  settle(outcome: RunOutcome): void {
    this.#resolve?.(outcome)
    this.#resolve = null
  }
}

export class WriteLane {
  writes: PendingWrite[] = []
  /**
   * True if the last group needed the leader to confirm its snapshot. The next group then gets that
   * confirmation before its functions run.
   */
  confirmsFirst = false
  /** How many writes to execute per commit attempt: about as many as fit into one commit. */
  #headLength = OPERATIONS_MAX
  /** The expected number of writes per commit while the lane has a backlog. */
  #groupLength = OPERATIONS_MAX
  /** Recent intervals between commit attempts. `#paceMs` is their median. */
  #intervalsMs: number[] = []
  #paceMs = 0
  #takenAt: number | null = null

  /** Returns the writes to try next. They stay in the lane until they succeed or fail. */
  head(): PendingWrite[] {
    if (this.writes.length === 0 && this.#takenAt === null) return []
    const now = performance.now()
    this.writes = this.writes.filter(({ isWaiting }) => isWaiting)
    if (this.#takenAt !== null) {
      this.#intervalsMs = [...this.#intervalsMs.slice(1 - SAMPLES), now - this.#takenAt]
      this.#paceMs = median(this.#intervalsMs)
    }
    const head: PendingWrite[] = []
    let error: TablesError | undefined
    for (const [at, write] of this.writes.entries()) {
      if (write.isDetached || write.groupKey !== (head[0] ?? write).groupKey) continue
      // Reject writes that are near their deadline. Otherwise a backlogged lane would only ever
      // execute calls that are about to time out. A first attempt needs time for a retry too.
      const neededMs = (write.conflicts === 0 ? 2 : 1) * this.#paceMs
      const isLate = write.call.endsAt - now < Math.min(neededMs, now - write.addedAt)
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
    // Until the first commit attempt completes, use its elapsed time as the time per attempt.
    const paceMs = this.#intervalsMs.length > 0 ? this.#paceMs : now - (this.#takenAt ?? now)
    const waitMs = Math.floor(this.writes.length / this.#groupLength) * paceMs
    if (waitMs <= WAITING_SHARE * timeoutMs) return false
    // The estimate may come from earlier, slower writes. Admit a burst of new writes until the
    // oldest has waited long enough for the time per attempt to be measured again.
    const behindMs = now - (this.writes[0]?.addedAt ?? 0)
    return behindMs > Math.min(SAMPLES * paceMs, timeoutMs / 2)
  }

  /** True if the lane has more writes than fit into one commit attempt. */
  get isLong(): boolean {
    return this.writes.length > this.#headLength
  }

  /** Stops timing the current commit attempt, so that an outage does not skew the median. */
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
    calls: new WriteLane(),
    jobs: new WriteLane(),
    expiry: new WriteLane(),
    indexes: new WriteLane(),
    isolated: new WriteLane(),
  }
  #order = Object.values(this.#lanes)
  /** How many commit attempts in a row the application's writes have had. */
  #commits = 0

  get writes(): PendingWrite[] {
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

  add(write: PendingWrite): void {
    this.#lanes[write.lane].writes.push(write)
  }

  hasOtherThan(write: PendingWrite): boolean {
    return this.#order.some(({ writes }) => writes.some((one) => one !== write && one.isWaiting))
  }

  next(): { readonly lane: WriteLane; readonly head: readonly PendingWrite[] } | null {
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
   * Moves the writes of a failed group commit to the `isolated` lane. There, a write commits only
   * together with writes that failed for the same cause. An empty cause means that the write itself
   * did not conflict, so it goes first.
   */
  isolate(lane: WriteLane, causes: ReadonlyMap<PendingWrite, string>): void {
    const { isolated } = this.#lanes
    lane.writes = lane.writes.filter((write) => !causes.has(write))
    for (const [write, cause] of causes) write.groupKey = `${write.lane} ${cause}`
    const those = (hasCause: boolean) =>
      [...causes.keys()].filter((write) => (causes.get(write) !== '') === hasCause)
    isolated.writes = [...those(false), ...isolated.writes, ...those(true)]
  }
}
