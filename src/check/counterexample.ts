/** Minimizes a history that is not linearizable, and finds its longest linearizable prefix. */
import { present } from '../base/assert.js'
import type { Operation } from './history.js'
import type { Contradiction, Model, Precedence, Space } from './model.js'
import { search } from './search.js'
import { encodeValue, isList, type Value } from './value.js'

/** A small part of a history that is not linearizable, and why. */
export interface Counterexample {
  /** The name of the independent part of the history, such as a key, that has the violation. */
  readonly partition: string
  /** Operations that no order explains. Each one was tested for whether it can be omitted. */
  readonly operations: readonly Operation[]
  /** Ids of the longest linearization that was found, in its order. */
  readonly longest: readonly number[]
  /** The state after the longest linearization, or null if these operations do not determine it. */
  readonly state: string | null
  /** The operations that could follow the longest linearization in time, and why each cannot. */
  readonly next: readonly { readonly id: number; readonly why: string }[]
  /** For each value that these operations saw, the last operation that requested to write it. */
  readonly sources: readonly { readonly value: Value; readonly operation: Operation }[]
  /** Set for a dependency cycle: each operation precedes the next, and the last the first. */
  readonly cycle?: readonly Precedence[]
  /** The name of the dependency cycle in the literature, such as `G1c`. */
  readonly anomaly?: string
  /** False if minimizing the counterexample ended early because it reached a limit. */
  readonly minimal: boolean
  /** All operations of the same part of the history (such as one key), as context for a diagram. */
  readonly surroundings: readonly Operation[]
}

/** Maximum number of steps for each attempt to omit operations. */
const STEPS_MAX = 200_000

export function minimalCounterexample(
  part: readonly Operation[],
  model: Model,
  partition: string,
  shouldStop: () => boolean,
): Counterexample {
  const fails = (operations: readonly Operation[]) =>
    search(model.arrange(operations), { stepsMax: STEPS_MAX, shouldStop }).verdict === 'violation'
  const first = shortestPrefix(part, fails)
  const smallest = withoutTheRest(first, model, fails, shouldStop)
  const operations = fails(smallest) ? smallest : first
  const far = howFar(operations, model)
  return {
    partition,
    operations,
    ...far,
    sources: sourcesOf(operations, far.next, part),
    minimal: operations === smallest && !shouldStop(),
    surroundings: part,
  }
}

/** Creates the counterexample for a contradiction that was found without a search. */
export function counterexampleOfContradiction(
  part: readonly Operation[],
  { operations, why, ...cycle }: Contradiction,
  partition: string,
): Counterexample {
  const last = operations[operations.length - 1]
  return {
    partition,
    operations,
    longest: operations.slice(0, -1).map((operation) => operation.id),
    state: null,
    next: last === undefined ? [] : [{ id: last.id, why }],
    sources: [],
    ...cycle,
    minimal: true,
    surroundings: part,
  }
}

/** Returns the history up to time `at`. Operations that end later have an unknown outcome. */
function until(part: readonly Operation[], at: number): Operation[] {
  return part.flatMap((operation) => {
    if (operation.invokedAt > at) return []
    return operation.completedAt > at
      ? [{ ...freed(operation), completedAt: Number.POSITIVE_INFINITY }]
      : [operation]
  })
}

/**
 * Returns the operation with an unknown outcome: it took effect between its invocation and
 * completion, or never.
 */
function freed(operation: Operation): Operation {
  return { ...operation, outcome: 'info', output: null }
}

/**
 * Finds the shortest prefix that fails, by binary search. This works because each prefix of a
 * linearizable history is linearizable.
 */
function shortestPrefix(
  part: readonly Operation[],
  fails: (operations: readonly Operation[]) => boolean,
): readonly Operation[] {
  const ends = part
    .filter((operation) => operation.outcome !== 'info')
    .map((operation) => operation.completedAt)
    .sort((a, b) => a - b)
  let low = 0
  let high = ends.length - 1
  while (low < high) {
    const middle = (low + high) >> 1
    if (fails(until(part, present(ends[middle])))) high = middle
    else low = middle + 1
  }
  const prefix = until(part, ends[high] ?? Number.POSITIVE_INFINITY)
  return fails(prefix) ? prefix : part
}

/**
 * Omits as many operations as possible, large groups first. An omitted operation gets an unknown
 * outcome instead of being removed, so that the remaining violation also holds for the whole
 * history.
 */
function withoutTheRest(
  first: readonly Operation[],
  model: Model,
  fails: (operations: readonly Operation[]) => boolean,
  shouldStop: () => boolean,
): readonly Operation[] {
  let kept = first.filter((operation) => operation.outcome !== 'fail')
  if (!fails(kept)) kept = [...first]
  for (let size = Math.ceil(kept.length / 2); ; size = Math.ceil(size / 2)) {
    for (let from = 0; from < kept.length && !shouldStop();) {
      const loose = kept.map((operation, i) =>
        i >= from && i < from + size && operation.outcome !== 'info' ? freed(operation) : operation,
      )
      const changed = kept
        .slice(from, from + size)
        .some((operation) => operation.outcome !== 'info')
      if (changed && fails(loose)) kept = loose
      from += size
    }
    if (size === 1 || shouldStop()) break
  }
  // Let the model drop the operations with an unknown outcome that no other operation needs.
  const byId = new Map(first.map((operation) => [operation.id, operation]))
  return model.arrange(kept).operations.map((operation) => byId.get(operation.id) ?? operation)
}

function howFar(
  operations: readonly Operation[],
  model: Model,
): Pick<Counterexample, 'longest' | 'state' | 'next'> {
  const space = withoutForesight(model.arrange(operations, true))
  const { order } = search(space, { stepsMax: STEPS_MAX, shouldStop: () => false })
  let state = space.initial
  for (const op of order) {
    state = space.step(state, op)
    space.take(op)
  }
  const placed = new Set(order)
  const left = [...space.operations.keys()].filter((op) => !placed.has(op))
  const deadline = Math.min(...left.map((op) => present(space.operations[op]).completedAt))
  const next = left
    // Skip operations with an unknown outcome, which need not be linearized at all.
    .filter((op) => {
      const { invokedAt, outcome } = present(space.operations[op])
      return invokedAt <= deadline && outcome !== 'info'
    })
    .map((op) => ({ id: present(space.operations[op]).id, why: space.why(state, op) }))
  return {
    longest: order.map((op) => present(space.operations[op]).id),
    state: space.describe(state),
    next,
  }
}

/** Disables pruning, so that the search finds the longest order instead of stopping early. */
function withoutForesight(space: Space): Space {
  return {
    operations: space.operations,
    initial: space.initial,
    classOf: (op) => space.classOf(op),
    observes: (op) => space.observes(op),
    step: (state, op) => space.step(state, op),
    take: (op) => space.take(op),
    giveBack: (op) => space.giveBack(op),
    hopeless: () => false,
    impossible: () => null,
    alike: (state) => state,
    needOf: (op) => space.needOf(op),
    isLost: (state) => space.isLost(state),
    serves: (state, need) => space.serves(state, need),
    forced: () => [],
    hiddenBy: () => [],
    describe: (state) => space.describe(state),
    why: (state, op) => space.why(state, op),
  }
}

function sourcesOf(
  operations: readonly Operation[],
  next: Counterexample['next'],
  part: readonly Operation[],
): Counterexample['sources'] {
  const shown = new Set(operations.map((operation) => operation.id))
  const sources = new Map<string, { value: Value; operation: Operation }>()
  for (const { id } of next) {
    const looked = operations.find((operation) => operation.id === id)
    if (looked === undefined || looked.outcome !== 'ok') continue
    const value = isList(looked.input) ? (looked.input[0] ?? null) : looked.output
    if (value === null) continue
    const writers = part.filter(
      (operation) => operation.invokedAt <= looked.completedAt && writes(operation, value),
    )
    const last = writers[writers.length - 1]
    if (last !== undefined && !shown.has(last.id))
      sources.set(encodeValue(value), { value, operation: last })
  }
  return [...sources.values()]
}

function writes({ f, input }: Operation, value: Value): boolean {
  if (f === 'read' || f === 'get') return false
  const brought = isList(input) && f === 'cas' ? (input[1] ?? null) : input
  return encodeValue(brought) === encodeValue(value)
}
