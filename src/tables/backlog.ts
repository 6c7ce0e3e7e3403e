/**
 * The writes that wait in a line: which of them commit next, and which are refused because their
 * time would be over before. They wait in lanes that take turns, so no lane holds up another.
 */
import type { Call } from './call.js'
import { TablesError } from './errors.js'
import { type Body, OPERATIONS_MAX, type Outcome, type Run } from './run.js'
import { median } from './waiting.js'

const WAITING_MAX = 10_000
/** The pace of a lane is the median of so many heads in a row that were full. */
const SAMPLES = 5
/** A write is admitted if it is expected to wait for at most this part of its time. */
const WAITING_SHARE = 0.75
const BEHIND = 'more writes are waiting in this process than it can commit in time'

/** Only the writes of a program's calls are ever refused. The others are bounded by their makers. */
export type LaneName = 'calls' | 'jobs' | 'expiry'

export class Write {
  readonly call: Call
  readonly body: Body
  readonly lane: LaneName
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
  /** Follows the size of the groups, so that few functions run in vain. */
  headLength = OPERATIONS_MAX
  /** How many writes of a full head commit. */
  groupLength = OPERATIONS_MAX
  /** The ms from one head to the next, or 0 unless the lane is steadily behind. */
  paceMs = 0
  #takenAt: number[] = []

  /** Returns the writes to try next, if any. They stay in the lane until they are settled. */
  head(): Write[] {
    this.writes = this.writes.filter(({ isWaiting }) => isWaiting)
    this.#measure()
    const head: Write[] = []
    const tooLate = performance.now() + 2 * this.paceMs
    for (const [at, write] of this.writes.entries()) {
      if (write.isAside || write.party !== (head[0] ?? write).party) continue
      // Otherwise the head of a long lane would always consist of calls that are about to end.
      const isDoomed = write.call.endsAt < tooLate && this.writes.length - at > this.headLength
      if (isDoomed) write.settle({ type: 'Failed', error: new TablesError('Unavailable', BEHIND) })
      else if (head.push(write) === this.headLength) break
    }
    return head
  }

  /** An outage says nothing about the pace. */
  interrupted(): void {
    this.#takenAt = []
    this.paceMs = 0
  }

  fitted(count: number, isFull: boolean): void {
    this.headLength = Math.min(isFull ? count + 1 : 2 * this.headLength, OPERATIONS_MAX)
    this.groupLength = isFull ? count : this.headLength
  }

  #measure(): void {
    const isBehind = this.writes.length >= this.headLength
    const times = isBehind ? [...this.#takenAt.slice(-SAMPLES), performance.now()] : []
    const gaps = times.slice(1).map((time, at) => time - (times[at] ?? 0))
    this.paceMs = gaps.length < SAMPLES ? 0 : median(gaps)
    this.#takenAt = times
  }
}

export class Backlog {
  readonly #lanes = { calls: new Lane(), jobs: new Lane(), expiry: new Lane(), parted: new Lane() }
  #order = Object.values(this.#lanes)

  get writes(): Write[] {
    return this.#order.flatMap(({ writes }) => writes)
  }

  get isReady(): boolean {
    return this.#order.some(({ writes }) => writes.some((one) => one.isWaiting && !one.isAside))
  }

  /** Returns why a call with so much time is not admitted, or null. */
  refusal(timeoutMs: number): string | null {
    const { writes, groupLength, paceMs } = this.#lanes.calls
    if (writes.length + this.#lanes.parted.writes.length >= WAITING_MAX)
      return `${WAITING_MAX} writes are waiting, the most allowed`
    const waitMs = Math.floor(writes.length / groupLength) * paceMs
    return waitMs > WAITING_SHARE * timeoutMs ? BEHIND : null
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
      this.#order = [...this.#order.filter((other) => other !== lane), lane]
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
