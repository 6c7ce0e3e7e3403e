/** The dependencies between operations, from results and real time. A cycle is a violation. */
import { present } from '../../base/assert.js'
import type { Operation } from '../history.js'
import type { Contradiction, Precedence } from '../model.js'

/**
 * As in Adya's definitions: the second operation writes after the first (`ww`), reads what it wrote
 * (`wr`), or writes what it did not read (`rw`).
 */
export type Dependency = 'ww' | 'wr' | 'rw' | 'time'

interface Edge {
  readonly to: number
  readonly type: Dependency | null
  /** The reason for the dependency, as a clause. Empty if another edge on the path gives it. */
  readonly why: string
}

interface Step extends Edge {
  readonly from: number
}

/** Maximum number of operations from which a shorter cycle is searched. */
const STARTS_MAX = 50

export class PrecedenceGraph {
  readonly #operations: readonly Operation[]
  /** The outgoing edges of each graph node: first the operations, then the auxiliary nodes. */
  readonly #edges: Edge[][]

  constructor(operations: readonly Operation[]) {
    this.#operations = operations
    this.#edges = operations.map(() => [])
  }

  /** Adds an auxiliary node and returns its number. It replaces n × m edges with n + m. */
  group(): number {
    return this.#edges.push([]) - 1
  }

  add(from: number, to: number, type: Dependency | null = null, why = ''): void {
    if (from !== to) present(this.#edges[from]).push({ to, type, why })
  }

  /** Returns a short cycle, if possible one that does not depend on the times. Call it once. */
  contradiction(): Contradiction | null {
    const found = this.#shortCycle()
    if (found !== null) return found
    this.#addTimes()
    return this.#shortCycle()
  }

  /** Adds real-time order: an operation precedes those that were invoked after it completed. */
  #addTimes(): void {
    const numbers = [...this.#operations.keys()]
    const at = (op: number) => present(this.#operations[op])
    const ended = numbers
      .filter((op) => Number.isFinite(at(op).completedAt))
      .sort((a, b) => at(a).completedAt - at(b).completedAt)
    const invoked = numbers.sort((a, b) => at(a).invokedAt - at(b).invokedAt)
    let next = 0
    let last: number | null = null
    for (const op of invoked) {
      for (; next < ended.length; next++) {
        const before = present(ended[next])
        if (at(before).completedAt >= at(op).invokedAt) break
        const group = this.group()
        this.add(before, group, 'time')
        if (last !== null) this.add(last, group)
        last = group
      }
      if (last !== null) this.add(last, op, null, 'it completed before the other was invoked')
    }
  }

  #shortCycle(): Contradiction | null {
    let shortest: readonly Step[] | null = null
    const cycle = this.#anyCycle().filter((node) => node < this.#operations.length)
    for (const start of cycle.slice(0, STARTS_MAX)) {
      const steps = this.#cycleFrom(start)
      if (steps !== null && (shortest === null || steps.length < shortest.length)) shortest = steps
    }
    return shortest === null ? null : this.#explained(shortest)
  }

  /** Returns the nodes of a cycle, or none. */
  #anyCycle(): number[] {
    const incoming = new Int32Array(this.#edges.length)
    for (const edges of this.#edges)
      for (const { to } of edges) incoming[to] = (incoming[to] ?? 0) + 1
    const free = [...incoming.keys()].filter((node) => incoming[node] === 0)
    for (let node = free.pop(); node !== undefined; node = free.pop())
      for (const { to } of present(this.#edges[node])) {
        const left = (incoming[to] ?? 0) - 1
        incoming[to] = left
        if (left === 0) free.push(to)
      }
    // Each remaining node has a remaining predecessor, so walking backwards ends in a cycle.
    const before = new Map<number, number>()
    for (const [node, edges] of this.#edges.entries())
      if (incoming[node] !== 0) for (const { to } of edges) before.set(to, node)
    const start = incoming.findIndex((left) => left > 0)
    if (start === -1) return []
    const passed = new Map<number, number>()
    const way: number[] = []
    for (let node = start; ; node = present(before.get(node))) {
      const first = passed.get(node)
      if (first !== undefined) return way.slice(first)
      passed.set(node, way.push(node) - 1)
    }
  }

  /** Returns the cycle through this operation that has the fewest operations. */
  #cycleFrom(start: number): Step[] | null {
    const reached = new Map<number, Step>()
    for (let level = [start]; level.length > 0;) {
      const next: number[] = []
      // Auxiliary nodes do not add to a cycle's length, so they stay in the current search level.
      for (const from of level)
        for (const edge of present(this.#edges[from])) {
          const { to } = edge
          if (reached.has(to)) continue
          reached.set(to, { from, ...edge })
          if (to === start) return this.#wayTo(start, reached)
          if (to < this.#operations.length) next.push(to)
          else level.push(to)
        }
      level = next
    }
    return null
  }

  #wayTo(start: number, reached: ReadonlyMap<number, Step>): Step[] {
    const steps: Step[] = []
    let node = start
    do {
      const step = present(reached.get(node))
      steps.unshift(step)
      node = step.from
    } while (node !== start)
    return steps
  }

  #explained(steps: readonly Step[]): Contradiction {
    const cycle: Precedence[] = []
    const types: Dependency[] = []
    let from = present(steps[0]).from
    let why = ''
    for (const step of steps) {
      if (step.type !== null) types.push(step.type)
      if (step.why !== '') why = step.why
      if (step.to >= this.#operations.length) continue
      const [before, after] = [this.#at(from).id, this.#at(step.to).id]
      cycle.push({ before, after, why })
      from = step.to
    }
    const operations = cycle.map(({ before }) =>
      present(this.#operations.find(({ id }) => id === before)),
    )
    const [first] = cycle
    return {
      operations,
      why: `it must come before #${first?.before} and after it`,
      cycle,
      anomaly: anomalyOf(types),
    }
  }

  #at(op: number): Operation {
    return present(this.#operations[op])
  }
}

/** Returns the name of the cycle in Adya's definitions, as Elle extends them. */
function anomalyOf(types: readonly Dependency[]): string {
  const missed = types.filter((type) => type === 'rw').length
  const name = missed > 1 ? 'G2' : missed === 1 ? 'G-single' : types.includes('wr') ? 'G1c' : 'G0'
  return types.includes('time') ? `${name}-realtime` : name
}
