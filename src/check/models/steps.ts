/** Creates a model from one function that defines how a correct system executes one operation. */
import type { Operation } from '../history.js'
import { IMPOSSIBLE, type Model, type Space } from '../model.js'
import { encodeValue, type Value } from '../value.js'
import { Interner } from './interned.js'

/** The result of one operation in a model. */
export interface Step {
  /** The state after the operation. */
  readonly state: Value
  /** The response of a correct system. */
  readonly output: Value
}

/** A model as a first state and a function that applies one operation. */
export interface StepModelOptions {
  /** The name by which results refer to the model. */
  readonly name?: string
  /** The state of each partition before its first operation. */
  readonly initial: Value
  /** Applies one operation. It must depend only on its arguments, and must not change them. */
  readonly step: (state: Value, operation: Pick<Operation, 'f' | 'key' | 'input'>) => Step
  /**
   * Splits the history into independent parts, such as keys, whose operations do not affect each
   * other. By default there is one part.
   */
  readonly partitionOf?: (operation: Operation) => string
}

/**
 * Creates a model for `checkLinearizable`. It is slower than the models for registers and keys but
 * works for any small system.
 */
export function stepModel({ name = 'steps', initial, step, partitionOf }: StepModelOptions): Model {
  return {
    name,
    partitionOf: partitionOf ?? (() => 'all'),
    arrange: (operations) =>
      arranged(
        operations.filter(({ outcome }) => outcome !== 'fail'),
        initial,
        step,
      ),
  }
}

function arranged(
  operations: readonly Operation[],
  initial: Value,
  step: StepModelOptions['step'],
): Space {
  const states = new Interner<Value>(encodeValue)
  // Operations with the same request and response are interchangeable.
  const first = new Map<string, number>()
  const classes = operations.map(({ f, key, input, outcome, output }, op) => {
    const text = encodeValue([f, key, input, outcome, output])
    const same = first.get(text)
    if (same === undefined) first.set(text, op)
    return same ?? op
  })
  const stepped = (from: number, op: number) => {
    const operation = operations[op]
    if (operation === undefined) return null
    return { operation, ...step(states.at(from), operation) }
  }
  return {
    operations,
    initial: states.idOf(initial),
    classOf: (op) => classes[op] ?? op,
    observes: () => false,
    step: (from, op) => {
      const done = stepped(from, op)
      if (done === null) return IMPOSSIBLE
      const to = states.idOf(done.state)
      // An operation with an unknown outcome matters only where it changes the state.
      if (done.operation.outcome === 'info') return to === from ? IMPOSSIBLE : to
      return encodeValue(done.output) === encodeValue(done.operation.output) ? to : IMPOSSIBLE
    },
    take: () => {},
    giveBack: () => {},
    hopeless: () => false,
    impossible: () => null,
    alike: (state) => state,
    needOf: () => null,
    isLost: () => false,
    serves: () => false,
    forced: () => [],
    hiddenBy: () => [],
    describe: (state) => encodeValue(states.at(state)),
    why: (state, op) => `it would answer ${encodeValue(stepped(state, op)?.output ?? null)}`,
  }
}
