/**
 * The state of the search for a linearization: which operations are linearized so far, which can
 * come next, and in what order to try them.
 */
import { present } from '../base/assert.js'
import { IMPOSSIBLE, type Space } from './model.js'

interface Choice {
  readonly op: number
  readonly to: number
  /** The earliest completion of an operation that needs the state after this choice. */
  readonly served: number
  readonly end: number
  readonly lost: boolean
}

/**
 * Orders candidate operations by deadline: their own completion, or that of an operation that needs
 * the resulting state.
 */
function byUrgency(a: Choice, b: Choice): number {
  if (a.lost !== b.lost) return a.lost ? 1 : -1
  const first = Math.min(a.served, a.end)
  const second = Math.min(b.served, b.end)
  if (first !== second) return first < second ? -1 : 1
  if (a.end !== b.end) return a.end < b.end ? -1 : 1
  return a.op - b.op
}

function byUrgencyLatest(a: Choice, b: Choice): number {
  const unknown = Number.POSITIVE_INFINITY
  if (a.end === unknown && b.end === unknown && a.lost === b.lost && a.served === b.served)
    return b.op - a.op
  return byUrgency(a, b)
}

/** A partial linearization, and the operations that remain to be added to it. */
export class PartialLinearization {
  readonly order: number[] = []
  /** The number of operations with a known outcome that are not linearized yet. */
  remaining: number
  done = 0
  /** A bit set of the linearized operations whose outcome is unknown ("optional" operations). */
  readonly used: Int32Array
  readonly optional: readonly number[]
  /** The operations with a known outcome that can come next, by invocation. Updated by `settle`. */
  pending: readonly number[] = []
  readonly #space: Space
  readonly #placed: Uint8Array
  readonly #required: Uint8Array
  readonly #invokedAt: Float64Array
  readonly #completedAt: Float64Array
  /**
   * A linked list of the operations with a known outcome that are not linearized yet, in the order
   * of their invocations. It starts and ends at `#head`.
   */
  readonly #next: Int32Array
  readonly #prev: Int32Array
  readonly #head: number
  /** The operations with a known outcome, by completion. All before `#first` are linearized. */
  readonly #byCompletion: readonly number[]
  readonly #rank: Int32Array
  #first = 0
  readonly #optionalRank: Int32Array
  /** The operations with an unknown outcome but a completion time, sorted by that time. */
  readonly #bounded: readonly number[]
  /** For each position in the linearization, the latest invocation time up to there. */
  readonly #calls: number[] = []

  constructor(space: Space) {
    const { operations } = space
    const n = operations.length
    this.#space = space
    this.#placed = new Uint8Array(n)
    this.#required = Uint8Array.from(operations, (o) => (o.outcome === 'info' ? 0 : 1))
    this.#invokedAt = Float64Array.from(operations, (o) => o.invokedAt)
    this.#completedAt = Float64Array.from(operations, (o) => o.completedAt)
    const byInvocation = [...operations.keys()].sort((a, b) => this.#call(a) - this.#call(b))
    const required = byInvocation.filter((op) => this.#required[op] === 1)
    this.optional = byInvocation.filter((op) => this.#required[op] === 0)
    this.#bounded = this.optional
      .filter((op) => this.#end(op) !== Number.POSITIVE_INFINITY)
      .sort((a, b) => this.#end(a) - this.#end(b))
    this.remaining = required.length
    this.#byCompletion = [...required].sort((a, b) => this.#end(a) - this.#end(b))
    this.#rank = new Int32Array(n)
    this.#byCompletion.forEach((op, rank) => {
      this.#rank[op] = rank
    })
    this.#optionalRank = new Int32Array(n)
    this.optional.forEach((op, rank) => {
      this.#optionalRank[op] = rank
    })
    this.used = new Int32Array((this.optional.length + 31) >> 5)
    this.#head = n
    this.#next = new Int32Array(n + 1)
    this.#prev = new Int32Array(n + 1)
    const ring = [n, ...required, n]
    for (let i = 1; i < ring.length; i++) {
      this.#next[present(ring[i - 1])] = present(ring[i])
      this.#prev[present(ring[i])] = present(ring[i - 1])
    }
  }

  take(op: number): void {
    this.#placed[op] = 1
    this.#calls.push(Math.max(this.#latest(), this.#call(op)))
    this.order.push(op)
    this.#space.take(op)
    if (this.#required[op] === 0) {
      this.#flip(op)
      return
    }
    this.remaining--
    this.done++
    const before = this.#prev[op] as number
    const after = this.#next[op] as number
    this.#next[before] = after
    this.#prev[after] = before
  }

  backTo(mark: number): void {
    while (this.order.length > mark) {
      const op = this.order.pop() as number
      this.#calls.pop()
      this.#placed[op] = 0
      this.#space.giveBack(op)
      if (this.#required[op] === 0) {
        this.#flip(op)
        continue
      }
      this.remaining++
      this.done--
      this.#next[this.#prev[op] as number] = op
      this.#prev[this.#next[op] as number] = op
      this.#first = Math.min(this.#first, this.#rank[op] as number)
    }
  }

  /** Linearizes all operations that need no backtracking, and returns the resulting state. */
  settle(from: number): number {
    let state = from
    for (;;) {
      let deadline = this.#deadline()
      for (
        let op = this.#next[this.#head] as number;
        op !== this.#head && (this.#invokedAt[op] as number) <= deadline;
        op = this.#next[op] as number
      ) {
        if (!this.#space.observes(op) || this.#space.step(state, op) === IMPOSSIBLE) continue
        if (!this.#mayGoAhead(op)) continue
        this.take(op)
        if (this.#rank[op] === this.#first) deadline = this.#deadline()
      }
      const pending = this.#findPending()
      this.pending = pending
      const forced = this.#space.forced(state, pending, this.#deadline())
      if (forced.length === 0 || !forced.every((op) => this.#mayGoAhead(op))) return state
      for (const op of forced) {
        state = this.#space.step(state, op)
        this.take(op)
      }
    }
  }

  /** Linearizes the pending operations whose effect `op` is about to overwrite. */
  hideBefore(op: number): void {
    for (const other of this.#space.hiddenBy(op, this.#findPending()))
      if (this.#mayGoAhead(other)) this.take(other)
  }

  #findPending(): number[] {
    const deadline = this.#deadline()
    const out: number[] = []
    for (
      let op = this.#next[this.#head] as number;
      op !== this.#head && (this.#invokedAt[op] as number) <= deadline;
      op = this.#next[op] as number
    )
      out.push(op)
    return out
  }

  /**
   * Returns the operations that can come next, each followed by the resulting state. The one with
   * the earliest deadline is first.
   */
  choices(state: number, latestFirst: boolean): number[] {
    const space = this.#space
    const deadline = this.#deadline()
    const classOf = (op: number) => space.classOf(op)
    const firstOfClass = new Map<number, number>()
    const urgency = new Map<number, number>()
    for (const op of this.pending) {
      const end = this.#end(op)
      // Of interchangeable operations, try only one. An operation that would rule out an earlier
      // one of unknown outcome is not interchangeable with the others.
      const name = this.#mayGoAhead(op) ? classOf(op) : space.operations.length + op
      const other = firstOfClass.get(name)
      if (other === undefined || end < this.#end(other)) firstOfClass.set(name, op)
      const need = space.needOf(op)
      if (need !== null && end < (urgency.get(need) ?? Number.POSITIVE_INFINITY))
        urgency.set(need, end)
    }
    for (const op of this.optional) {
      if (this.#call(op) > deadline) break
      if (this.#placed[op] === 1 || this.#end(op) < this.#latest()) continue
      // An operation of unknown outcome with a completion time is not interchangeable with those
      // that can happen at any time, so it gets a separate class.
      const name = this.#end(op) === Number.POSITIVE_INFINITY ? classOf(op) : -1 - classOf(op)
      const other = firstOfClass.get(name)
      if (other === undefined || (name < 0 && this.#end(op) < this.#end(other)))
        firstOfClass.set(name, op)
    }
    const needs = [...urgency].sort(([, a], [, b]) => a - b)
    const found: Choice[] = []
    for (const op of firstOfClass.values()) {
      const to = space.step(state, op)
      if (to === IMPOSSIBLE || (to === state && this.#required[op] === 0)) continue
      const served = needs.find(([need]) => space.serves(to, need))
      const end = this.#required[op] === 1 ? this.#end(op) : Number.POSITIVE_INFINITY
      found.push({
        op,
        to,
        served: served?.[1] ?? Number.POSITIVE_INFINITY,
        end,
        lost: space.isLost(to),
      })
    }
    return found.sort(latestFirst ? byUrgencyLatest : byUrgency).flatMap(({ op, to }) => [op, to])
  }

  #flip(op: number): void {
    const rank = this.#optionalRank[op] as number
    this.used[rank >> 5] = (this.used[rank >> 5] as number) ^ (1 << (rank & 31))
  }

  /**
   * Returns the earliest completion of the remaining operations. No operation that was invoked
   * later can come next.
   */
  #deadline(): number {
    let first = this.#first
    while (first < this.#byCompletion.length && this.#placed[this.#byCompletion[first] as number])
      first++
    this.#first = first
    const op = this.#byCompletion[first]
    return op === undefined ? Number.POSITIVE_INFINITY : this.#end(op)
  }

  /** Whether `op` can come next without ruling out an earlier operation of unknown outcome. */
  #mayGoAhead(op: number): boolean {
    if (this.#bounded.length === 0) return true
    const latest = this.#latest()
    const call = this.#call(op)
    let low = 0
    let high = this.#bounded.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#end(this.#bounded[middle] as number) < latest) low = middle + 1
      else high = middle
    }
    for (; low < this.#bounded.length; low++) {
      const other = this.#bounded[low] as number
      if (this.#end(other) >= call) return true
      if (this.#placed[other] === 0) return false
    }
    return true
  }

  /** Returns the latest invocation time of the linearized operations. */
  #latest(): number {
    return this.#calls[this.#calls.length - 1] ?? Number.NEGATIVE_INFINITY
  }

  #call(op: number): number {
    return this.#invokedAt[op] as number
  }

  #end(op: number): number {
    return this.#completedAt[op] as number
  }
}
