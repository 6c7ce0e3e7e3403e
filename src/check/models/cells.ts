/** The models that consist of independent values: registers, keys of a store, and locks. */
import { HistoryError, type Operation } from '../history.js'
import type { Contradiction, Model } from '../model.js'
import { encodeValue, isList, showValue, type Value } from '../value.js'
import { cellSearchSpace, contradictionInCell } from './cell.js'
import type { Action, CellOperation } from './cell-actions.js'

/** The options of the models that have `cas`. */
export interface CellOptions {
  /**
   * The meaning of a compare-and-set that failed without an error. `ignored`: it did not take
   * effect, as in Jepsen. `observed`: it found another value, as in Porcupine.
   */
  readonly failedCas?: 'ignored' | 'observed'
}

/** The options of the models of registers. */
export interface RegisterOptions {
  /** The value of each register before the history. Default null. */
  readonly initial?: Value
}

/** A register with `read` and `write`. */
export function register(options: RegisterOptions = {}): Model {
  return cells('register', new Set(['read', 'write']), options)
}

/** A register with `read`, `write` and `cas`, whose value is `[expected, new]`. */
export function casRegister(options: CellOptions & RegisterOptions = {}): Model {
  return cells('cas-register', new Set(['read', 'write', 'cas']), options)
}

/** A key-value store with `get`, `put`, `append`, `cas` and `delete`, each for a single key. */
export function keyValue(options: CellOptions = {}): Model {
  const words = ['get', 'read', 'put', 'write', 'append', 'cas', 'delete']
  return cells('kv', new Set(words), { ...options, initial: null })
}

function cells(
  name: string,
  words: ReadonlySet<string>,
  options: CellOptions & RegisterOptions,
): Model {
  const cellOperations = (operations: readonly Operation[]) =>
    operations.map((operation) => {
      if (!words.has(operation.f))
        throw new HistoryError(
          `${name} supports ${[...words].join(', ')}, not ${operation.f} (process ${operation.process})`,
        )
      return cellOperation(operation, actionOf(operation, options))
    })
  return {
    name,
    partitionOf: (operation) => encodeValue(operation.key),
    contradictionIn: (operations) => contradictionInCell(cellOperations(operations)),
    arrange: (operations, exact = false) =>
      cellSearchSpace(cellOperations(operations), exact, options.initial),
  }
}

/**
 * A lock with `acquire` and `release`. The owner is the operation's value, or the process if there
 * is none.
 */
export function lock(): Model {
  return {
    name: 'lock',
    partitionOf: (operation) => encodeValue(operation.key),
    contradictionIn: contradictionOfOwners,
    arrange: (operations, exact = false) =>
      cellSearchSpace(
        operations.map((operation) => {
          const owner = ownerOf(operation)
          if (operation.outcome === 'fail') return cellOperation(operation, { type: 'nothing' })
          switch (operation.f) {
            case 'acquire':
              return cellOperation(operation, { type: 'swap', expected: null, value: owner })
            case 'release':
              return cellOperation(operation, { type: 'swap', expected: owner, value: null })
            default:
              throw new HistoryError(`lock supports acquire and release, not ${operation.f}`)
          }
        }),
        exact,
      ),
  }
}

function cellOperation(operation: Operation, action: Action): CellOperation {
  return { operation, action, optional: operation.outcome === 'info' }
}

function actionOf(operation: Operation, options: CellOptions): Action {
  const { f, input, output, outcome } = operation
  if (outcome === 'fail')
    return f === 'cas' && options.failedCas === 'observed' && comparedOnly(operation)
      ? { type: 'differs', value: pairOf(operation).expected }
      : { type: 'nothing' }
  switch (f) {
    case 'read':
    case 'get':
      return outcome === 'ok' ? { type: 'read', value: output } : { type: 'nothing' }
    case 'cas':
      return { type: 'swap', ...pairOf(operation) }
    case 'append':
      return { type: 'append', value: input }
    case 'delete':
      return { type: 'write', value: null }
    default:
      return { type: 'write', value: input }
  }
}

/** Whether a failed `cas` reports no error, so that its comparison must have failed. */
function comparedOnly({ input, output, error }: Operation): boolean {
  return error === null && (output === null || encodeValue(output) === encodeValue(input))
}

function pairOf({ input, process }: Operation): { expected: Value; value: Value } {
  if (!isList(input) || input.length !== 2)
    throw new HistoryError(`process ${process}: the value of cas is [expected, new]`)
  return { expected: input[0] ?? null, value: input[1] ?? null }
}

function ownerOf(operation: Operation): Value {
  return operation.input ?? operation.process
}

/** Finds two owners that acquired the lock with no possible release in between. */
function contradictionOfOwners(operations: readonly Operation[]): Contradiction | null {
  const releases = new Map<string, Operation[]>()
  for (const operation of operations) {
    if (operation.f !== 'release' || operation.outcome === 'fail') continue
    const owner = encodeValue(ownerOf(operation))
    releases.set(owner, [...(releases.get(owner) ?? []), operation])
  }
  const acquires = operations
    .filter(({ f, outcome }) => f === 'acquire' && outcome === 'ok')
    .sort((a, b) => a.invokedAt - b.invokedAt)
  for (const [i, first] of acquires.entries()) {
    const own = releases.get(encodeValue(ownerOf(first))) ?? []
    // The earliest time at which the first owner can have released the lock.
    const freedAt = Math.min(
      ...own
        .filter((release) => release.completedAt >= first.invokedAt)
        .map((release) => release.invokedAt),
    )
    for (let j = i + 1; j < acquires.length; j++) {
      const second = acquires[j] as Operation
      if (second.invokedAt >= freedAt) break
      if (second.invokedAt <= first.completedAt || second.completedAt >= freedAt) continue
      return {
        operations: [first, second],
        why: `${showValue(ownerOf(first))} had acquired it and cannot have released it by then`,
      }
    }
  }
  return null
}
