/**
 * Seeded random walks from one state, each until no move is left. For spaces that are too large to
 * search completely and too deep for breadth-first search. Distinct states are counted as in a
 * search.
 */
import { pick, type RandomState, seededRandom } from '../../base/random.js'
import type { Counterexample, SearchProgress } from './search.js'
import type { StateSpace } from './space.js'
import { VisitedStates } from './visited.js'

export class RandomWalks<V> {
  readonly #space: StateSpace<V>
  readonly #first: Int32Array
  readonly #visited: VisitedStates
  readonly #random: RandomState
  readonly #canonical: Int32Array
  #transitions = 0
  #depth = 0
  #found: Counterexample | null = null

  constructor(space: StateSpace<V>, first: Int32Array, seed: number) {
    this.#space = space
    this.#first = first
    this.#visited = new VisitedStates(space.width)
    this.#canonical = new Int32Array(space.width)
    this.#random = seededRandom(seed)
  }

  get found(): Counterexample | null {
    return this.#found
  }

  /** Always false, because random walks cannot show that they reached every state. */
  get complete(): boolean {
    return false
  }

  get progress(): SearchProgress {
    return {
      ...this.#space.tables,
      states: this.#visited.size,
      transitions: this.#transitions,
      depth: this.#depth,
      open: 0,
      tableBytes: this.#visited.bytes,
    }
  }

  /** Walks until about this many more moves were made. Returns false after a violation. */
  advance(worlds: number): boolean {
    const end = this.#transitions + worlds
    while (this.#transitions < end && this.#found === null) this.#walk()
    return this.#found === null
  }

  #walk(): void {
    const path: { readonly move: V; readonly world: Int32Array }[] = []
    let world = this.#first
    for (;;) {
      this.#space.canonical(world, this.#canonical)
      this.#visited.add(this.#canonical, -1)
      const nexts: { move: V; world: Int32Array }[] = []
      let wrong: { move: V; broken: string } | null = null
      this.#space.moves(world, (move, next, broken) => {
        if (broken === null) nexts.push({ move, world: Int32Array.from(next) })
        else wrong ??= { move, broken }
      })
      if (wrong !== null) return this.#fail(path, wrong)
      if (nexts.length === 0) break
      const next = pick(this.#random, nexts)
      path.push(next)
      world = next.world
      this.#transitions++
    }
    this.#depth = Math.max(this.#depth, path.length)
  }

  #fail(
    path: readonly { readonly move: V; readonly world: Int32Array }[],
    { move, broken }: { readonly move: V; readonly broken: string },
  ): void {
    const lines = path.map((step) => this.#space.describeStep(step.move, step.world))
    lines.push(this.#space.describeMove(move))
    this.#found = { broken, path: lines, states: this.#visited.size }
  }
}
