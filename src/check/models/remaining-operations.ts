/**
 * Tracks the operations on a register that are not linearized yet, by value: which require it,
 * which produce it, and when. The search thus notices at once if it overwrites a value that another
 * operation still has to see, and that no operation can restore in time.
 */
import type { Operation } from '../history.js'
import { SortedOperations } from './queue.js'

/** An operation on a register, with its values given as ids, or -1 where there is none. */
export interface EncodedOperation {
  readonly type: 'read' | 'differs' | 'write' | 'swap' | 'append' | 'nothing'
  /** The value that the operation requires, or that a failed comparison excludes. */
  readonly need: number
  readonly brings: number
  /** The string that the operation appends, or null if its value cannot be appended. */
  readonly piece: string | null
  /** Whether the operation appends something that no response contains. */
  readonly unseen: boolean
  readonly classId: number
  readonly optional: boolean
}

/** Compares the beginning and end of a required value, for cells with appends. */
export interface AppendMatcher {
  begins(need: number, piece: string): boolean
  ends(need: number, piece: string): boolean
}

export class RemainingOperations {
  /**
   * Needers are the completed operations that require a value. Users also include those with an
   * unknown outcome. Bringers are the operations that produce the value.
   */
  readonly #needersByEnd: ReadonlyMap<number, SortedOperations>
  readonly #usersByCall: ReadonlyMap<number, SortedOperations>
  readonly #bringersByCall: ReadonlyMap<number, SortedOperations>
  /**
   * For each required value: the operations that can be its first append, and those that can be its
   * last change. Used only if the history has appends.
   */
  readonly #firstOf = new Map<number, SortedOperations>()
  readonly #lastOf = new Map<number, SortedOperations>()
  /** For each append, the required values to which it can be the last change. */
  readonly #endedBy = new Map<number, number[]>()
  readonly #queuesOf: readonly SortedOperations[][]
  /** Across all values: the operations that require a value, and the writes and swaps. */
  readonly #needers: SortedOperations
  readonly #changersByEnd: SortedOperations
  readonly #changersByCall: SortedOperations
  readonly #coded: readonly EncodedOperation[]
  readonly #operations: readonly Operation[]
  readonly #horizons: Float64Array
  /** Number of failed comparisons that remain. */
  differs = 0

  constructor(
    coded: readonly EncodedOperation[],
    operations: readonly Operation[],
    growing: AppendMatcher | null,
  ) {
    this.#coded = coded
    this.#operations = operations
    const all = [...coded.keys()]
    this.#queuesOf = all.map(() => [])
    const call = (op: number) => this.call(op)
    const end = (op: number) => this.end(op)
    const required = (op: number) => coded[op]?.optional === false
    const users = all.filter((op) => this.#is(op, 'read') || this.#is(op, 'swap'))
    const changers = all.filter((op) => this.#is(op, 'write') || this.#is(op, 'swap'))
    const needers = users.filter(required)
    const need = (op: number) => this.need(op)
    const brings = (op: number) => this.brings(op)
    this.#needersByEnd = this.#byValue(needers, need, end)
    this.#usersByCall = this.#byValue(users, need, call)
    this.#bringersByCall = this.#byValue(changers, brings, call)
    this.#needers = this.#queue(needers, end)
    this.#changersByEnd = this.#queue(changers.filter(required), end)
    this.#changersByCall = this.#queue(changers, call)
    this.#horizons = this.#findHorizons(changers.filter(required))
    this.differs = all.filter((op) => this.#is(op, 'differs')).length
    // Skip this if there are only appends: the value never shrinks, so checking the next read
    // detects every conflict.
    if (growing !== null && changers.length > 0)
      this.#findEnds(growing, new Set(needers.map(need)), changers)
  }

  take(op: number): void {
    this.#count(op, -1)
    for (const queue of this.#queuesOf[op] ?? []) queue.take(op)
  }

  giveBack(op: number): void {
    this.#count(op, 1)
    for (const queue of this.#queuesOf[op] ?? []) queue.giveBack(op)
  }

  /** Whether an operation requires the value but none produces it in time. */
  isMissing(value: number): boolean {
    const needer = this.#needersByEnd.get(value)?.first() ?? null
    if (needer === null) return false
    const bringer = this.#bringersByCall.get(value)?.first() ?? null
    return bringer === null || this.call(bringer) > this.end(needer)
  }

  /** Whether `fails` is true for one of the `max` earliest operations that require a value. */
  anyNeeder(fails: (op: number) => boolean, max: number): boolean {
    let seen = 0
    return this.#needers.find(fails, () => seen++ < max) !== null
  }

  /**
   * Whether an operation that is invoked before `end` writes or swaps in a value for which `passes`
   * returns true.
   */
  anyChanger(end: number, passes: (brings: number) => boolean): boolean {
    const found = this.#changersByCall.find(
      (op) => passes(this.brings(op)),
      (op) => this.call(op) <= end,
    )
    return found !== null
  }

  /**
   * Whether the register's current value is no longer useful: each remaining operation that could
   * use it comes after an operation that must overwrite it.
   */
  isSpent(value: number): boolean {
    const user = this.#usersByCall.get(value)?.first() ?? null
    if (user === null) return true
    const changer = this.#changersByEnd.find(
      (op) => this.brings(op) !== value,
      () => true,
    )
    return changer !== null && this.call(user) > this.end(changer)
  }

  /**
   * Returns the operations that could use the value of a write, provided that all are completed
   * reads that were invoked by `deadline`. Returns null if not.
   */
  readersOf(write: number, deadline: number): number[] | null {
    const horizon = this.#horizons[write] as number
    const readers: number[] = []
    const other = this.#usersByCall.get(this.brings(write))?.find(
      (op) => {
        const ready = this.#is(op, 'read') && this.call(op) <= deadline
        if (ready) readers.push(op)
        return !ready
      },
      (op) => this.call(op) <= horizon,
    )
    return (other ?? null) === null ? readers : null
  }

  /**
   * Whether a remaining operation that is invoked by `end` can be the last change that leads to the
   * required value `need`. Only used with appends.
   */
  canFinish(need: number, end: number): boolean {
    if (this.#lastOf.size === 0) return true
    const last = this.#lastOf.get(need)?.first() ?? null
    return last !== null && this.call(last) <= end
  }

  canBegin(need: number, end: number): boolean {
    if (this.#firstOf.size === 0) return true
    const first = this.#firstOf.get(need)?.first() ?? null
    return first !== null && this.call(first) <= end
  }

  /** Whether linearizing this append leaves no way to reach a required value other than `state`. */
  wasted(append: number, state: number): boolean {
    return (this.#endedBy.get(append) ?? []).some((need) => {
      if (need === state) return false
      const needer = this.#needersByEnd.get(need)?.first() ?? null
      return needer !== null && !this.canFinish(need, this.end(needer))
    })
  }

  need(op: number): number {
    return (this.#coded[op] as EncodedOperation).need
  }

  brings(op: number): number {
    return (this.#coded[op] as EncodedOperation).brings
  }

  call(op: number): number {
    return (this.#operations[op] as Operation).invokedAt
  }

  end(op: number): number {
    return (this.#operations[op] as Operation).completedAt
  }

  /**
   * Returns for each write the time by which its value is certainly overwritten: the completion of
   * another write that began after it and produces another value.
   */
  #findHorizons(changers: readonly number[]): Float64Array {
    const horizons = new Float64Array(this.#coded.length).fill(Number.POSITIVE_INFINITY)
    const byCall = [...changers].sort((a, b) => this.call(a) - this.call(b))
    const byEnd = [...changers].sort((a, b) => this.end(b) - this.end(a))
    // Among the changes that begin later: the first to end, and the first to end that produces
    // another value.
    let first = -1
    let other = -1
    const endOf = (op: number) => (op === -1 ? Number.POSITIVE_INFINITY : this.end(op))
    let next = byCall.length - 1
    for (const op of byEnd) {
      for (; next >= 0 && this.call(byCall[next] as number) > this.end(op); next--) {
        const later = byCall[next] as number
        if (endOf(later) < endOf(first)) {
          if (first !== -1 && this.brings(first) !== this.brings(later)) other = first
          first = later
        } else if (this.brings(later) !== this.brings(first) && endOf(later) < endOf(other))
          other = later
      }
      const same = first !== -1 && this.brings(first) === this.brings(op)
      horizons[op] = endOf(same ? other : first)
    }
    return horizons
  }

  #findEnds(growing: AppendMatcher, needs: ReadonlySet<number>, changers: readonly number[]): void {
    const appends = [...this.#coded.keys()].filter((op) => this.#is(op, 'append'))
    for (const need of needs) {
      const first = appends.filter((op) => growing.begins(need, this.#piece(op)))
      const last = appends.filter((op) => growing.ends(need, this.#piece(op)))
      for (const op of last) this.#endedBy.set(op, [...(this.#endedBy.get(op) ?? []), need])
      const direct = changers.filter((op) => this.brings(op) === need)
      this.#firstOf.set(
        need,
        this.#queue(first, (op) => this.call(op)),
      )
      this.#lastOf.set(
        need,
        this.#queue([...last, ...direct], (op) => this.call(op)),
      )
    }
  }

  #piece(op: number): string {
    return (this.#coded[op] as EncodedOperation).piece ?? ''
  }

  #queue(operations: readonly number[], by: (op: number) => number): SortedOperations {
    const queue = new SortedOperations(operations, by)
    for (const op of operations) this.#queuesOf[op]?.push(queue)
    return queue
  }

  #byValue(
    operations: readonly number[],
    keyOf: (op: number) => number,
    by: (op: number) => number,
  ): ReadonlyMap<number, SortedOperations> {
    const byValue = new Map<number, number[]>()
    for (const op of operations) {
      const known = byValue.get(keyOf(op))
      if (known === undefined) byValue.set(keyOf(op), [op])
      else known.push(op)
    }
    return new Map([...byValue].map(([value, ops]) => [value, this.#queue(ops, by)]))
  }

  #count(op: number, by: 1 | -1): void {
    if (this.#is(op, 'differs')) this.differs += by
  }

  #is(op: number, type: EncodedOperation['type']): boolean {
    return this.#coded[op]?.type === type
  }
}
