/**
 * Several registers that are read and written in transactions, as in Knossos's `multi-register`. A
 * state is the combination of the registers' values.
 */
import type { Operation } from '../history.js'
import { IMPOSSIBLE, type Model, type Space } from '../model.js'
import { encodeValue, shorten, showValue, type Value } from '../value.js'
import type { RegisterOptions } from './cells.js'
import { Interner } from './interned.js'
import { type EncodedOperation, RemainingOperations } from './remaining-operations.js'
import { type Effect, effectsOf } from './transactions.js'

/** Registers with the operation `txn`: `[["read", "x", null], ["write", "y", 1]]`. */
export function multiRegister({ initial = null }: RegisterOptions = {}): Model {
  return {
    name: 'multi-register',
    partitionOf: ({ key }) => encodeValue(key),
    arrange: (operations) => new TransactionSpace(operations, initial),
  }
}

interface Register {
  readonly index: number
  readonly name: Value
  readonly operations: Operation[]
  readonly coded: EncodedOperation[]
}

/** What a transaction does to a register. Values are given as ids, or NONE. */
interface Touch {
  readonly register: number
  /** The position of the transaction among all transactions that access this register. */
  readonly place: number
  readonly need: number
  readonly brings: number
}

const NONE = -1

class TransactionSpace implements Space {
  readonly operations: readonly Operation[]
  readonly initial: number
  /** Each transaction's effect on each register. Null if its result contradicts itself. */
  readonly #touches: readonly (readonly Touch[] | null)[]
  readonly #classes: readonly number[]
  readonly #names: readonly Value[]
  readonly #remaining: readonly RemainingOperations[]
  readonly #values = new Interner<Value>(encodeValue)
  /** For each register the id of its value, or NONE for one that no remaining transaction reads. */
  readonly #states = new Interner<readonly number[]>((state) => state.join())

  constructor(all: readonly Operation[], initial: Value) {
    const transactions = relevant(all)
    this.operations = transactions.map(({ operation }) => operation)
    const registers = new Map<string, Register>()
    const registerOf = (name: Value) => {
      const known = registers.get(encodeValue(name))
      const register = known ?? { index: registers.size, name, operations: [], coded: [] }
      if (known === undefined) registers.set(encodeValue(name), register)
      return register
    }
    this.#touches = transactions.map(
      ({ operation, effects }) =>
        effects?.map((effect) => this.#touch(registerOf(effect.register), operation, effect)) ??
        null,
    )
    const classes = new Interner(encodeValue)
    this.#classes = this.#touches.map((touches) =>
      classes.idOf(
        touches?.flatMap(({ register, need, brings }) => [register, need, brings]) ?? null,
      ),
    )
    this.#names = [...registers.values()].map(({ name }) => name)
    this.#remaining = [...registers.values()].map(
      ({ coded, operations }) => new RemainingOperations(coded, operations, null),
    )
    const value = this.#values.idOf(initial)
    this.initial = this.#states.idOf(this.#names.map(() => value))
  }

  classOf(op: number): number {
    return this.#classes[op] as number
  }

  observes(op: number): boolean {
    return this.#at(op).every(({ brings }) => brings === NONE)
  }

  step(state: number, op: number): number {
    const touches = this.#touches[op]
    const before = this.#states.at(state)
    if (!touches?.every(({ register, need }) => need === NONE || before[register] === need))
      return IMPOSSIBLE
    if (this.observes(op)) return state
    const after = [...before]
    for (const { register, brings } of touches) if (brings !== NONE) after[register] = brings
    return this.#states.idOf(after)
  }

  take(op: number): void {
    for (const { register, place } of this.#at(op)) this.#remaining[register]?.take(place)
  }

  giveBack(op: number): void {
    for (const { register, place } of this.#at(op)) this.#remaining[register]?.giveBack(place)
  }

  hopeless(from: number, _to: number, op: number): boolean {
    const before = this.#states.at(from)
    const written = this.#at(op).filter(({ brings }) => brings !== NONE)
    const lost = written.some(
      ({ register, brings }) =>
        before[register] !== brings &&
        this.#remaining[register]?.isMissing(before[register] ?? NONE),
    )
    // A transaction with an unknown outcome is optional, so linearize it only if it is useful.
    return (
      lost ||
      (this.operations[op]?.outcome === 'info' &&
        written.every(({ register, brings }) => this.#remaining[register]?.isSpent(brings)))
    )
  }

  impossible(): number | null {
    const initial = this.#states.at(this.initial)
    const found = this.#touches.findIndex(
      (touches) =>
        touches === null ||
        touches.some(
          ({ register, need }) =>
            need !== NONE &&
            need !== initial[register] &&
            this.#remaining[register]?.isMissing(need),
        ),
    )
    return found === -1 ? null : found
  }

  alike(state: number): number {
    return this.#states.idOf(
      this.#states
        .at(state)
        .map((value, register) => (this.#remaining[register]?.isSpent(value) ? NONE : value)),
    )
  }

  /** A transaction that reads has its own requirement on the state, identified by its number. */
  needOf(op: number): number | null {
    return this.#at(op).some(({ need }) => need !== NONE) ? op : null
  }

  isLost(): boolean {
    return false
  }

  serves(state: number, need: number): boolean {
    return this.step(state, need) !== IMPOSSIBLE
  }

  forced(): readonly number[] {
    return []
  }

  hiddenBy(): readonly number[] {
    return []
  }

  describe(state: number): string {
    const values = this.#states.at(state)
    return shorten(
      this.#names.map((_, register) => this.#show(register, values[register])).join(', '),
      80,
    )
  }

  why(state: number, op: number): string {
    const touches = this.#touches[op]
    if (touches === null || touches === undefined) return 'its answer contradicts itself'
    const values = this.#states.at(state)
    const wrong = touches.find(({ register, need }) => need !== NONE && need !== values[register])
    if (wrong === undefined) return 'it would make the result of another operation impossible'
    const { register, need } = wrong
    return `it read ${this.#show(register, need)}, but found ${this.#show(register, values[register])}`
  }

  #show(register: number, value = NONE): string {
    const name = this.#names[register] ?? null
    return `${typeof name === 'string' ? shorten(name) : showValue(name)} = ${showValue(this.#values.at(value))}`
  }

  #touch(register: Register, operation: Operation, { found, left }: Effect): Touch {
    const need = found === undefined ? NONE : this.#values.idOf(found)
    const brings = left === undefined ? NONE : this.#values.idOf(left)
    const reads = need === NONE ? 'write' : 'swap'
    register.operations.push(operation)
    register.coded.push({
      ...{ need, brings, piece: '', unseen: false, classId: 0 },
      type: brings === NONE ? 'read' : reads,
      optional: operation.outcome === 'info',
    })
    return { register: register.index, place: register.coded.length - 1, need, brings }
  }

  #at(op: number): readonly Touch[] {
    return this.#touches[op] ?? []
  }
}

/** Omits transactions with an unknown outcome whose writes no other transaction can have read. */
function relevant(all: readonly Operation[]) {
  const transactions = all
    .filter(({ outcome }) => outcome !== 'fail')
    .map((operation) => ({ operation, effects: effectsOf(operation) }))
  const readers = new Map<string, Operation[]>()
  const writers = new Map<string, { readonly operation: Operation; readonly value: string }[]>()
  for (const { operation, effects } of transactions) {
    if (operation.outcome !== 'ok') continue
    for (const { register, found, left } of effects ?? []) {
      if (found !== undefined) append(readers, encodeValue([register, found]), operation)
      if (left !== undefined)
        append(writers, encodeValue(register), { operation, value: encodeValue(left) })
    }
  }
  const mayBeRead = ({ invokedAt, completedAt }: Operation, { register, left }: Effect) => {
    if (left === undefined) return false
    let firstRead = Number.POSITIVE_INFINITY
    for (const reader of readers.get(encodeValue([register, left])) ?? [])
      if (reader.completedAt >= invokedAt) firstRead = Math.min(firstRead, reader.invokedAt)
    const replaced = (writers.get(encodeValue(register)) ?? []).some(
      ({ operation, value }) =>
        operation.invokedAt > completedAt &&
        operation.completedAt < firstRead &&
        value !== encodeValue(left),
    )
    return firstRead !== Number.POSITIVE_INFINITY && !replaced
  }
  return transactions.filter(
    ({ operation, effects }) =>
      operation.outcome === 'ok' || effects?.some((effect) => mayBeRead(operation, effect)),
  )
}

function append<V>(lists: Map<string, V[]>, name: string, value: V): void {
  const list = lists.get(name)
  if (list === undefined) lists.set(name, [value])
  else list.push(value)
}
