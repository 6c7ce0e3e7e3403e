/** Remembers which configurations a search has already visited. */
import type { Space } from './model.js'
import type { Board } from './search-board.js'

/** Maximum number of sets of used optional operations per configuration. The oldest is removed. */
const SETS_MAX = 64

/** The visited configurations. Visiting one again cannot lead to a solution. */
export class Memo {
  readonly #board: Board
  readonly #space: Space
  readonly #met = new Map<string, Int32Array[]>()

  constructor(board: Board, space: Space) {
    this.#board = board
    this.#space = space
  }

  /**
   * Whether the configuration is new: none that was visited allows at least as much. Remembers it.
   */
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
   * Returns a key for the state and the placed operations. The pending operations are sufficient
   * for that: all others before the deadline are placed.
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
