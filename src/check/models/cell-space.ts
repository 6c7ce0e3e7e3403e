/** The search space of a single cell: one register, lock or key. */
import type { Operation } from '../history.js'
import { IMPOSSIBLE, type Space } from '../model.js'
import { shorten, type Value } from '../value.js'
import { findAppendPositions } from './append-positions.js'
import type { CellOperation } from './cell-actions.js'
import {
  type AppendType,
  type CellStates,
  encodeAppendedValue,
  encodeCellValue,
  NIL_TEXT,
  UNOBSERVED_STATE,
} from './cell-texts.js'
import { type EncodedOperation, RemainingOperations } from './remaining-operations.js'

/** After each step, the search checks that this many of the earliest reads remain possible. */
const READERS_ASKED_MAX = 8

export class CellSpace implements Space {
  readonly operations: readonly Operation[]
  readonly initial: number
  readonly #texts: CellStates
  readonly #growth: AppendType
  readonly #coded: readonly EncodedOperation[]
  readonly #remaining: RemainingOperations
  /**
   * `of`: for each append the only state that it can lead to, if known. `impossible`: whether a
   * value was read that cannot occur.
   */
  readonly #positions: { readonly of: ReadonlyMap<number, number>; readonly impossible: boolean }
  readonly #grownTo = new Map<number, number>()

  constructor(
    all: readonly CellOperation[],
    texts: CellStates,
    growth: AppendType,
    initial: string,
  ) {
    this.operations = all.map((one) => one.operation)
    this.#texts = texts
    this.#growth = growth
    this.initial = texts.idOf(initial)
    const classes = new Map<string, number>()
    this.#coded = all.map((one, op) => this.#code(one, op, classes))
    this.#positions = this.#findPositions()
    this.#remaining = new RemainingOperations(
      this.#coded,
      this.operations,
      growth === 'none' ? null : texts,
    )
  }

  classOf(op: number): number {
    return this.#at(op).classId
  }

  observes(op: number): boolean {
    const { type } = this.#at(op)
    return type === 'read' || type === 'differs'
  }

  step(state: number, op: number): number {
    const { type, need, brings } = this.#at(op)
    switch (type) {
      case 'read':
        return state === need ? state : IMPOSSIBLE
      case 'differs':
        return state === need ? IMPOSSIBLE : state
      case 'write':
        return brings
      case 'swap':
        return state === need ? brings : IMPOSSIBLE
      case 'append': {
        const to = this.#append(state, op)
        const position = this.#positions.of.get(op)
        return position === undefined || position === to ? to : IMPOSSIBLE
      }
      case 'nothing':
        return state
    }
  }

  take(op: number): void {
    this.#remaining.take(op)
  }

  giveBack(op: number): void {
    this.#remaining.giveBack(op)
  }

  hopeless(from: number, to: number, op: number): boolean {
    const remaining = this.#remaining
    if (this.#growth !== 'none' && this.#at(op).type === 'append' && remaining.wasted(op, to))
      return true
    if (this.#growth !== 'none')
      return remaining.anyNeeder((reader) => this.#misses(reader, to), READERS_ASKED_MAX)
    if (from !== to && remaining.isMissing(from)) return true
    // An operation with an unknown outcome is optional, so linearize it only if it is useful.
    return this.#at(op).optional && remaining.differs === 0 && remaining.isSpent(to)
  }

  impossible(): number | null {
    if (this.#growth !== 'none') return this.#positions.impossible ? 0 : null
    for (let op = 0; op < this.#coded.length; op++) {
      const { optional } = this.#at(op)
      const need = this.needOf(op)
      if (need === null || need === this.initial || optional) continue
      if (this.#remaining.isMissing(need)) return op
    }
    return null
  }

  alike(state: number): number {
    const { differs } = this.#remaining
    return this.#growth === 'none' && differs === 0 && this.#remaining.isSpent(state)
      ? UNOBSERVED_STATE
      : state
  }

  needOf(op: number): number | null {
    const { type, need } = this.#at(op)
    return type === 'read' || type === 'swap' ? need : null
  }

  serves(state: number, need: number): boolean {
    return this.#growth === 'none' ? state === need : this.#texts.canBecome(state, need)
  }

  isLost(state: number): boolean {
    return this.#growth !== 'none' && state === UNOBSERVED_STATE
  }

  /**
   * Returns operations that can be linearized at once. If no remaining operation can use the
   * current value, a write can overwrite it now, followed by all operations that could use the
   * written value. These must all be reads that can also be linearized now. The rule does not apply
   * while a failed comparison remains, because its result depends on the order of the other
   * operations.
   */
  forced(state: number, pending: readonly number[], deadline: number): readonly number[] {
    const remaining = this.#remaining
    if (this.#growth !== 'none')
      return state === UNOBSERVED_STATE && remaining.differs === 0
        ? pending.filter((op) => this.#isUnseen(op))
        : []
    if (remaining.differs > 0 || !remaining.isSpent(state)) return []
    for (const op of pending) {
      if (this.#at(op).type !== 'write') continue
      const readers = remaining.readersOf(op, deadline)
      if (readers !== null) return [op, ...readers]
    }
    return []
  }

  /** Returns the pending changes that no operation observes, if `op` is a write that hides them. */
  hiddenBy(op: number, pending: readonly number[]): readonly number[] {
    if (this.#growth === 'none' || this.#remaining.differs > 0 || this.#at(op).type !== 'write')
      return []
    return pending.filter((other) => other !== op && this.#isUnseen(other))
  }

  describe(state: number): string {
    const text = this.#texts.text(state)
    if (text === NIL_TEXT) return 'nil'
    if (this.#growth === 'text' && text.startsWith('"')) return shorten(`${text}"`)
    if (this.#growth === 'list' && text.startsWith('[')) return shorten(text.replace(/,$/, ']'))
    return shorten(text)
  }

  why(state: number, op: number): string {
    const { type, need } = this.#at(op)
    const holds = `the value is ${this.describe(state)}`
    switch (type) {
      case 'read':
        return state === need ? holds : `it read ${this.describe(need)}, but ${holds}`
      case 'swap':
        if (state !== need) return `it found ${this.describe(need)}, but ${holds}`
        break
      case 'differs':
        return `it did not find ${this.describe(need)}, but ${holds}`
      case 'append':
        if (this.step(state, op) === IMPOSSIBLE) return `it appended, but ${holds}`
        break
    }
    return 'it would make the result of another operation impossible'
  }

  #code(
    { action, optional }: CellOperation,
    op: number,
    classes: Map<string, number>,
  ): EncodedOperation {
    const id = (value: Value) => this.#texts.idOf(encodeCellValue(value, this.#growth))
    let need = -1
    if (action.type === 'swap') need = id(action.expected)
    if (action.type === 'read' || action.type === 'differs') need = id(action.value)
    const brings = action.type === 'write' || action.type === 'swap' ? id(action.value) : -1
    const piece = action.type === 'append' ? encodeAppendedValue(action.value, this.#growth) : ''
    const name = `${action.type} ${need} ${brings} ${piece ?? `?${op}`}`
    const classId = classes.get(name) ?? classes.size
    classes.set(name, classId)
    const unseen = piece === null || (action.type === 'append' && !this.#texts.showsPiece(piece))
    return { type: action.type, need, brings, piece, unseen, classId, optional }
  }

  #findPositions() {
    const of = new Map<number, number>()
    if (this.#growth === 'none') return { of, impossible: false }
    const ops = [...this.#coded.keys()]
    const grows = (id: number) => id > UNOBSERVED_STATE && this.#texts.isGrown(id)
    const needed = ops
      .filter(
        (op) => this.needOf(op) !== null && !this.#at(op).optional && grows(this.#at(op).need),
      )
      .map((op) => this.#texts.text(this.#at(op).need).slice(1))
      .sort()
    const longest = needed.filter((text, i) => needed[i + 1]?.startsWith(text) !== true)
    const appends = new Map<string, number[]>()
    for (const op of ops) {
      const { type, piece } = this.#at(op)
      if (type !== 'append' || piece === null) continue
      appends.set(piece, [...(appends.get(piece) ?? []), op])
    }
    const written = ops.flatMap((op) =>
      grows(this.#at(op).brings) ? [this.#texts.text(this.#at(op).brings).slice(1)] : [],
    )
    const { positions, impossible, displaced } = findAppendPositions(longest, {
      appends,
      written: new Set(written),
    })
    for (const [op, text] of positions) of.set(op, this.#texts.idOf(this.#texts.opening + text))
    return { of, impossible: impossible !== null || displaced !== null }
  }

  /**
   * Whether the value that `reader` saw has become impossible: appends cannot turn the current
   * value into it, and no remaining write can provide a suitable start in time.
   */
  #misses(reader: number, state: number): boolean {
    const need = this.#at(reader).need
    if (state === need) return false
    const end = this.#remaining.end(reader)
    if (!this.#remaining.canFinish(need, end)) return true
    const canBegin = this.#remaining.canBegin(need, end)
    const leads = (from: number) =>
      from === need || (this.#texts.canBecome(from, need) && (canBegin || from !== this.initial))
    return !leads(state) && !this.#remaining.anyChanger(end, leads)
  }

  #isUnseen(op: number): boolean {
    const { type, brings, unseen } = this.#at(op)
    return type === 'append' ? unseen : type === 'write' && brings === UNOBSERVED_STATE
  }

  #append(state: number, op: number): number {
    const { piece, classId } = this.#at(op)
    const place = classId * 0x1_0000_0000 + state
    const known = this.#grownTo.get(place)
    if (known !== undefined) return known
    const to = piece === null ? IMPOSSIBLE : (this.#texts.grown(state, piece) ?? IMPOSSIBLE)
    this.#grownTo.set(place, to)
    return to
  }

  #at(op: number): EncodedOperation {
    return this.#coded[op] as EncodedOperation
  }
}
