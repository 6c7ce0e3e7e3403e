/**
 * A single cell that can be read, written, compared and swapped, and appended to. Registers, locks
 * and the keys of a key-value store are all cells. This file selects the operations that matter.
 */
import type { Contradiction, Space } from '../model.js'
import { encodeValue, isList, type Value } from '../value.js'
import type { Action, CellOperation } from './cell-actions.js'
import { CellSpace } from './cell-space.js'
import {
  type AppendType,
  CellStates,
  encodeAppendedValue,
  encodeCellValue,
  UNOBSERVED_STATE,
} from './cell-texts.js'
import { contradictionOfAppends } from './growth-order.js'

export function cellSearchSpace(
  all: readonly CellOperation[],
  exact: boolean,
  initial: Value = null,
): Space {
  const growth = growthOf(all)
  const { kept, shown } = relevant(all, growth)
  if (exact) {
    shown.add(encodeCellValue(initial, growth))
    for (const { action } of kept)
      if (action.type === 'write' || action.type === 'swap')
        shown.add(encodeCellValue(action.value, growth))
  }
  return new CellSpace(
    kept,
    new CellStates(shown, growth),
    growth,
    encodeCellValue(initial, growth),
  )
}

export function contradictionInCell(all: readonly CellOperation[]): Contradiction | null {
  return contradictionOfAppends(all, growthOf(all))
}

/** Determines whether appends build a list (any list value or non-string append) or a string. */
function growthOf(all: readonly CellOperation[]): AppendType {
  const appended = all.filter(({ action }) => action.type === 'append')
  if (appended.length === 0) return 'none'
  const lists = all.some(({ action }) =>
    action.type === 'append'
      ? typeof action.value !== 'string'
      : 'value' in action && isList(action.value),
  )
  return lists ? 'list' : 'text'
}

/** Omits operations with an unknown outcome whose values no other operation has observed. */
function relevant(all: readonly CellOperation[], growth: AppendType) {
  const shown = new Set<string>()
  let differs = false
  let candidates: CellOperation[] = []
  for (const one of all) {
    const { action } = one
    if (one.optional) {
      if (action.type === 'write' || action.type === 'swap' || action.type === 'append')
        candidates.push(one)
      continue
    }
    if (action.type === 'read' || action.type === 'differs')
      shown.add(encodeCellValue(action.value, growth))
    if (action.type === 'swap') shown.add(encodeCellValue(action.expected, growth))
    differs ||= action.type === 'differs'
  }
  const kept = new Set(all.filter((one) => !one.optional && one.action.type !== 'nothing'))
  for (let before = -1; before !== kept.size;) {
    before = kept.size
    const texts = new CellStates(shown, growth)
    const left: CellOperation[] = []
    for (const one of candidates) {
      if (!differs && !mayShow(one.action, texts, growth)) {
        left.push(one)
        continue
      }
      kept.add(one)
      if (one.action.type === 'swap') shown.add(encodeCellValue(one.action.expected, growth))
    }
    candidates = left
  }
  const useful = growth === 'none' && !differs ? withoutTheGone(all, kept) : kept
  return { kept: all.filter((one) => useful.has(one)), shown }
}

/** Omits writes of unknown outcome whose value is overwritten before any operation can use it. */
function withoutTheGone(
  all: readonly CellOperation[],
  kept: ReadonlySet<CellOperation>,
): ReadonlySet<CellOperation> {
  const bounded = all.filter((one) => one.optional && Number.isFinite(one.operation.completedAt))
  if (bounded.length === 0) return kept
  const useful = new Set(kept)
  for (const one of bounded) {
    if (!useful.has(one) || !('value' in one.action)) continue
    const value = encodeValue(one.action.value)
    const firstUse = Math.min(
      ...[...useful].filter((user) => uses(user, value)).map((user) => user.operation.invokedAt),
    )
    const gone = [...useful].some(
      ({ operation, action, optional }) =>
        !optional &&
        (action.type === 'write' || action.type === 'swap') &&
        encodeValue(action.value) !== value &&
        operation.invokedAt > one.operation.completedAt &&
        operation.completedAt < firstUse,
    )
    if (gone) useful.delete(one)
  }
  return useful
}

function uses({ action }: CellOperation, value: string): boolean {
  if (action.type === 'read') return encodeValue(action.value) === value
  return action.type === 'swap' && encodeValue(action.expected) === value
}

function mayShow(action: Action, texts: CellStates, growth: AppendType): boolean {
  if (action.type === 'append') {
    const piece = encodeAppendedValue(action.value, growth)
    return piece !== null && texts.showsPiece(piece)
  }
  return 'value' in action && texts.idOf(encodeCellValue(action.value, growth)) !== UNOBSERVED_STATE
}
