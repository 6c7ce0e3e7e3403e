/**
 * Breadth-first search of the state space, so a violation is found on a shortest path. It runs in
 * slices, and the caller decides when to stop, since this code has no clock.
 */
import { assert, present } from '../../base/assert.js'
import type { SpaceStatistics, StateSpace } from './space.js'
import { VisitedStates } from './visited.js'

export interface Counterexample {
  readonly broken: string
  /** The counterexample: a line for each move from the initial state. */
  readonly path: readonly string[]
  /** Number of states that were reached before the violation was found. */
  readonly states: number
}

export interface SearchProgress extends SpaceStatistics {
  readonly states: number
  /** Number of moves tried, including those that led to known states. */
  readonly transitions: number
  /** Number of moves to the farthest state. `open` counts the states not yet expanded. */
  readonly depth: number
  readonly open: number
  readonly tableBytes: number
}

export class Search<V> {
  readonly #worlds: StateSpace<V>
  readonly #first: Int32Array
  readonly #visited: VisitedStates
  readonly #world: Int32Array
  readonly #canonical: Int32Array
  #expanded = 0
  #transitions = 0
  #depth = 0
  /** The number of the last state at the current depth. */
  #depthEnd = 0
  #found: Counterexample | null = null

  constructor(worlds: StateSpace<V>, first: Int32Array) {
    this.#worlds = worlds
    this.#first = first
    this.#visited = new VisitedStates(worlds.width)
    this.#world = new Int32Array(worlds.width)
    this.#canonical = new Int32Array(worlds.width)
    worlds.canonical(first, this.#canonical)
    this.#visited.add(this.#canonical, -1)
  }

  get found(): Counterexample | null {
    return this.#found
  }

  /** Whether every state within the limits was reached, without a violation. */
  get complete(): boolean {
    return this.#found === null && this.#expanded === this.#visited.size
  }

  get progress(): SearchProgress {
    return {
      ...this.#worlds.tables,
      states: this.#visited.size,
      transitions: this.#transitions,
      depth: this.#depth,
      open: this.#visited.size - this.#expanded,
      tableBytes: this.#visited.bytes,
    }
  }

  /** Expands up to this many more states. Returns false when the search has ended. */
  advance(worlds: number): boolean {
    const end = Math.min(this.#visited.size, this.#expanded + worlds)
    while (this.#expanded < end && this.#found === null) this.#expand(this.#expanded)
    return this.#found === null && this.#expanded < this.#visited.size
  }

  #expand(number: number): void {
    this.#visited.read(number, this.#world)
    this.#worlds.moves(this.#world, (move, next, broken) => {
      this.#transitions++
      if (this.#found !== null) return
      if (broken !== null) {
        const path = this.#path(number, move)
        this.#found = { broken, path, states: this.#visited.size }
        return
      }
      this.#worlds.canonical(next, this.#canonical)
      this.#visited.add(this.#canonical, number)
    })
    // States are numbered by depth, so expanding the last one of a depth completes the next depth.
    if (number === this.#depthEnd && this.#visited.size - 1 > number) {
      this.#depth++
      this.#depthEnd = this.#visited.size - 1
    }
    this.#expanded++
  }

  /**
   * Replays the path to state `last` with consistent node names. Stored states have their nodes
   * renamed, but renaming preserves moves, so some move always leads to the next stored state.
   */
  #path(last: number, move: V): string[] {
    const rows: number[] = []
    for (let number = last; number >= 0; number = this.#visited.parentOf(number)) rows.push(number)
    rows.reverse()
    let world: Int32Array = Int32Array.from(this.#first)
    const lines: string[] = []
    const wanted = new Int32Array(this.#worlds.width)
    const canonical = new Int32Array(this.#worlds.width)
    for (const number of rows.slice(1)) {
      this.#visited.read(number, wanted)
      const steps: { move: V; next: Int32Array }[] = []
      this.#worlds.moves(world, (candidate, next, broken) => {
        if (broken !== null || steps.length > 0) return
        this.#worlds.canonical(next, canonical)
        if (canonical.every((value, i) => value === wanted[i]))
          steps.push({ move: candidate, next: Int32Array.from(next) })
      })
      const step = present(steps[0], 'a move to the next world')
      lines.push(this.#worlds.describeStep(step.move, step.next))
      world = step.next
    }
    lines.push(this.#lastLine(world, move))
    return lines
  }

  /** Describes the first move from this state that violates an invariant. */
  #lastLine(world: Int32Array, move: V): string {
    let line: string | null = null
    this.#worlds.moves(world, (candidate, _, broken) => {
      if (broken !== null && line === null) line = this.#worlds.describeMove(candidate)
    })
    assert(line !== null, 'a renamed world breaks the same promise')
    return line ?? this.#worlds.describeMove(move)
  }
}
