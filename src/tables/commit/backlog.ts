/**
 * The writes that wait in a line: which of them commit next, and which are refused because their
 * time would be over before. They wait in lanes that take turns, so no lane holds up another.
 */
import { TablesError } from '../api/errors.js'
import { median } from '../store/waiting.js'
import type { Call } from './call.js'
import { type Body, OPERATIONS_MAX, type Outcome, type Run } from './run.js'

const WAITING_MAX = 10_000
/** The pace of a lane is the median of so many heads. */
const SAMPLES = 5
/** A write is admitted if it is expected to wait for at most this part of its time. */
const WAITING_SHARE = 0.75
/** Otherwise a trickle of jobs and expiry would take two of three commits from a full lane. */
const COMMITS_PER_TURN = 3
const TOO_MANY = `${WAITING_MAX} writes are waiting, which is the limit`
export const BEHIND = 'more writes are waiting in this process than it can commit in time'

/** Only the writes of a program's calls are ever refused. The others are bounded by their makers. */
export type LaneName = 'calls' | 'jobs' | 'expiry' | 'indexes'

export class Write {
  readonly call: Call
  readonly body: Body
  readonly lane: LaneName
  readonly addedAt = performance.now()
  /** It commits only with writes of the same party. */
  party = ''
  conflicts = 0
  /** Its function is slow, and runs outside the line. */
  isAside = false
  /** The last run of a function that reads step by step. The next fetches all that at once. */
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
  /** Its last group needed a confirmed snapshot, so the next probably does. */
  confirmsFirst = false
  /** Follows the size of the groups, so that few functions run in vain. */
  #headLength = OPERATIONS_MAX
  /** How many writes of a full head commit. */
  #groupLength = OPERATIONS_MAX
  /** The ms from one head to the next, and their median. */
  #gapsMs: number[] = []
  #paceMs = 0
  #takenAt: number | null = null

  /** Returns the writes to try next, if any. They stay in the lane until they are settled. */
  head(): Write[] {
    if (this.writes.length === 0 && this.#takenAt === null) return []
    const now = performance.now()
    this.writes = this.writes.filter(({ isWaiting }) => isWaiting)
    if (this.#takenAt !== null) {
      this.#gapsMs = [...this.#gapsMs.slice(1 - SAMPLES), now - this.#takenAt]
      this.#paceMs = median(this.#gapsMs)
    }
    const head: Write[] = []
    let error: TablesError | undefined
    for (const [at, write] of this.writes.entries()) {
      if (write.isAside || write.party !== (head[0] ?? write).party) continue
      // Otherwise the head of a long lane would always consist of calls that are about to end.
      const isLate = write.call.endsAt - now < Math.min(2 * this.#paceMs, now - write.addedAt)
      if (isLate && this.writes.length - at > this.#headLength) {
        error ??= new TablesError('Unavailable', BEHIND)
        write.settle({ type: 'Failed', error })
      } else if (head.push(write) === this.#headLength) break
    }
    this.#takenAt = head.length > 0 ? now : null
    return head
  }

  /** Whether a write with so much time would wait for too much of it. */
  isTooLongFor(timeoutMs: number): boolean {
    const now = performance.now()
    // Until the first head has ended, it is all that is known.
    const paceMs = this.#gapsMs.length > 0 ? this.#paceMs : now - (this.#takenAt ?? now)
    const waitMs = Math.floor(this.writes.length / this.#groupLength) * paceMs
    if (waitMs <= WAITING_SHARE * timeoutMs) return false
    // The pace may be that of other writes. So a burst is admitted until it has shown its own.
    const behindMs = now - (this.writes[0]?.addedAt ?? 0)
    return behindMs > Math.min(SAMPLES * paceMs, timeoutMs / 2)
  }

  /** Whether its head leaves writes behind. */
  get isLong(): boolean {
    return this.writes.length > this.#headLength
  }

  /** An outage says nothing about the pace. */
  interrupted(): void {
    this.#takenAt = null
  }

  fitted(count: number, isFull: boolean): void {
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
    parted: new Lane(),
  }
  #order = Object.values(this.#lanes)
  /** The heads that `calls` has had in its turn. */
  #commits = 0

  get writes(): Write[] {
    return this.#order.flatMap(({ writes }) => writes)
  }

  get isReady(): boolean {
    return this.#order.some(({ writes }) => writes.some((one) => one.isWaiting && !one.isAside))
  }

  /** Returns why a call with so much time is not admitted, or null. */
  refusal(timeoutMs: number): string | null {
    const { calls, parted } = this.#lanes
    if (calls.writes.length + parted.writes.length >= WAITING_MAX) return TOO_MANY
    return calls.isTooLongFor(timeoutMs) ? BEHIND : null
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
   * Takes writes out of their lane because their group has failed. From now on each commits only
   * with those that have the same cause. Those without a cause were not to blame, and go first.
   */
  part(lane: Lane, causes: ReadonlyMap<Write, string>): void {
    const { parted } = this.#lanes
    lane.writes = lane.writes.filter((write) => !causes.has(write))
    for (const [write, cause] of causes) write.party = `${write.lane} ${cause}`
    const those = (hasCause: boolean) =>
      [...causes.keys()].filter((write) => (causes.get(write) !== '') === hasCause)
    parted.writes = [...those(false), ...parted.writes, ...those(true)]
  }
}
