/**
 * Gives stored fields the names under which the schema reads them. That includes one that has its default,
 * although the row reads the same without it. Its old name must not stay:
 *
 * 1. `{ plan: 'free' }` is read as `{ tier: 'free' }`, and an update stores `{ plan: 'free', tier: 'pro' }`.
 * 2. The release before prefers `plan`, so it loses that update.
 */
import { isAlike, isEqual } from '../format/equality.js'
import { fieldOf, isPlainObject } from '../format/json.js'
import { type Fields, merged, neighboursOf, type Reading } from './reading.js'

/** Each move that is tried runs the schema. */
const MOVES_MAX = 100
/** A schema rejects this value under the name to which it carries it. */
const PROBE = Symbol('probe')

interface Move {
  /** Of the object that has the field. */
  readonly path: readonly string[]
  readonly from: string
  readonly to: string
  readonly value: unknown
  /** What the update gives to the new name. */
  readonly named: unknown
}

export function withNewNames(stored: Reading, fields: Fields): Reading {
  const isRewrite = Object.keys(fields).length === 0
  let [old, tries] = [stored, 0]
  for (const move of movesIn(stored.input, stored.output, fields, [])) {
    const { path, from, to, value } = move
    if (path[0] !== undefined && !isRewrite && !Object.hasOwn(fields, path[0])) continue
    if (tries++ === MOVES_MAX) break
    const moved = mergedAt(old.input, path, { [from]: undefined, [to]: value })
    if (old.isSameWith(moved) && isCarried(old, move)) old = old.of(moved)
  }
  return old
}

/** Pairs each dropped field with those that may have its value. An edited element of an array keeps no old name. */
function* movesIn(
  stored: unknown,
  read: unknown,
  fields: unknown,
  path: Move['path'],
): Generator<Move> {
  if (!isPlainObject(stored) || !isPlainObject(read)) return
  const given = (name: string) => fieldOf(Object(fields), name)
  const targets = Object.keys(read)
    .filter((to) => !Object.hasOwn(stored, to) || given(to) !== undefined)
    .slice(0, MOVES_MAX)
  for (const [from, value] of Object.entries(stored)) {
    const result = fieldOf(read, from)
    yield* movesIn(value, result, given(from), [...path, from])
    for (const to of result === undefined ? targets : []) {
      const mayHaveIt = Object.hasOwn(stored, to)
        ? isEqual(value, stored[to])
        : isAlike(value, read[to]) || isEqual(value, read[to])
      if (mayHaveIt) yield { path, from, to, value, named: given(to) }
    }
  }
}

/** Whether a value other than the default reads the same under both names. */
function isCarried(old: Reading, { path, from, to, value, named }: Move): boolean {
  const rowWith = (fields: Fields) =>
    mergedAt(old.input, path, { [from]: undefined, [to]: undefined, ...fields })
  const other = typeof value === 'boolean' ? !value : neighboursOf(value)[0]
  const isShownBy = (sample: unknown) => {
    if (sample === undefined) return false
    const reading = old.of(rowWith({ [from]: sample }))
    return reading.isSameWith(rowWith({ [to]: sample })) && !reading.isSameWith(rowWith({}))
  }
  if ([value, named, other].some(isShownBy)) return true
  const rejects = (sample: unknown) => old.of(rowWith({ [from]: sample })).rejected.includes(to)
  return path.length === 0 && rejects(PROBE) && !rejects(value)
}

function mergedAt(row: Fields, [step, ...rest]: Move['path'], fields: Fields): Fields {
  if (step === undefined) return merged(row, fields)
  return { ...row, [step]: mergedAt(Object(fieldOf(row, step)), rest, fields) }
}
