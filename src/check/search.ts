/**
 * Implements the algorithm of Wing and Gong with the memoization of Lowe, without recursion. It
 * places one operation after the other, never one that was invoked after a remaining one completed,
 * and backtracks if nothing fits.
 *
 * These rules shorten the search without missing a solution:
 * - An operation that does not change the state is placed as soon as it is possible, because it
 *   does not affect the others.
 * - Of interchangeable operations, the one that completes first is placed first; in any solution
 *   they could be swapped.
 * - A search state consists of the remaining operations and the model's state. If two differ in
 *   only the operations of unknown outcome that they have used, the one that has used fewer allows
 *   everything that the other does, because these operations never have to be placed. (They have no
 *   completion, except for those that a counterexample has made optional: these took effect in
 *   their time or never.)
 * - The model determines which search states cannot lead to a solution and which operations can be
 *   placed immediately.
 */
import { present } from '../base/assert.js'
import type { Space } from './model.js'
import { PartialLinearization } from './search-board.js'

export interface SearchLimits {
  /** Maximum number of steps. */
  readonly stepsMax: number
  /**
   * Called every few hundred steps. When it returns true, the search ends with the verdict
   * `unknown`.
   */
  readonly shouldStop: () => boolean
  /**
   * Whether to try the latest operations of unknown outcome first, or the earliest. Neither is
   * better in general, but often one finds a solution quickly where the other does not.
   */
  readonly latestFirst?: boolean
}

export interface SearchResult {
  readonly verdict: 'ok' | 'violation' | 'unknown'
  readonly steps: number
  /** The linearization: all operations, or the longest valid sequence that was found. */
  readonly order: readonly number[]
}

/** Steps between two calls of `shouldStop`. */
const STOP_EVERY_STEPS = 512

interface Frame {
  /** The length of the linearization before this search frame added to it. */
  readonly mark: number
  readonly state: number
  /** Pairs of an operation and the resulting state. */
  readonly choices: readonly number[]
  next: number
}

export function search(space: Space, limits: SearchLimits): SearchResult {
  const board = new PartialLinearization(space)
  const memo = new Memo(board, space)
  const frames: Frame[] = []
  if (space.impossible() !== null) return { verdict: 'violation', steps: 0, order: [] }
  let steps = 0
  let asked = 0
  let best: readonly number[] = []
  let bestDone = -1
  let arrived: number | null = space.initial
  let mark = 0
  for (;;) {
    if (arrived !== null) {
      const state = board.settle(arrived)
      if (board.remaining === 0) return { verdict: 'ok', steps, order: board.order.slice() }
      const choices = memo.isNew(state) ? board.choices(state, limits.latestFirst === true) : []
      steps += 1 + choices.length / 2
      frames.push({ mark, state, choices, next: 0 })
      arrived = null
      if (board.done > bestDone && choices.length === 0) {
        bestDone = board.done
        best = board.order.slice()
      }
    }
    const frame = frames[frames.length - 1]
    if (frame === undefined) return { verdict: 'violation', steps, order: best }
    if (frame.next === frame.choices.length) {
      board.backTo(frame.mark)
      frames.pop()
      continue
    }
    if (steps - asked >= STOP_EVERY_STEPS) {
      asked = steps
      if (steps >= limits.stepsMax || limits.shouldStop())
        return { verdict: 'unknown', steps, order: best }
    }
    const op = present(frame.choices[frame.next])
    const to = present(frame.choices[frame.next + 1])
    frame.next += 2
    mark = board.order.length
    board.hideBefore(op)
    board.take(op)
    if (space.hopeless(frame.state, to, op)) {
      if (board.done > bestDone) {
        bestDone = board.done
        best = board.order.slice()
      }
      board.backTo(mark)
    } else arrived = to
  }
}

/** How many sets of linearized unknown-outcome operations are remembered per search state. */
const SETS_MAX = 64

/** The visited search states. Visiting one again cannot lead to a solution. */
class Memo {
  readonly #board: PartialLinearization
  readonly #space: Space
  readonly #met = new Map<string, Int32Array[]>()

  constructor(board: PartialLinearization, space: Space) {
    this.#board = board
    this.#space = space
  }

  /** Records a search state. Returns false if a visited state permits all its continuations. */
  isNew(state: number): boolean {
    const key = this.#keyOf(state)
    const sets = this.#met.get(key)
    const { used } = this.#board
    if (sets === undefined) {
      this.#met.set(key, [used.slice()])
      return true
    }
    if (sets.some((set) => isSubset(set, used))) return false
    if (sets.length === SETS_MAX) sets.shift()
    sets.push(used.slice())
    return true
  }

  /**
   * Returns a key for the model's state and the set of linearized operations. The operations that
   * can come next identify that set, because all others that were invoked earlier are linearized.
   */
  #keyOf(state: number): string {
    const alike = this.#space.alike(state)
    let key = String.fromCharCode(alike & 0xffff, alike >>> 16)
    for (const op of this.#board.pending) key += String.fromCharCode(op & 0xffff, op >>> 16)
    return key
  }
}

function isSubset(a: Int32Array, b: Int32Array): boolean {
  for (let i = 0; i < a.length; i++) if (((a[i] as number) & ~(b[i] as number)) !== 0) return false
  return true
}
