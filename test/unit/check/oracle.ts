/** Decides linearizability by trying every order: slow, but simple enough to be correct. */
import type { Operation } from '../../../src/check/index.js'

/** Returns undefined if the operation is impossible in this state. */
export type Step<S> = (state: S, operation: Operation) => S | undefined

export function tryEveryOrder<S>(operations: readonly Operation[], initial: S, step: Step<S>) {
  const happened = operations.filter((operation) => operation.outcome !== 'fail')
  const place = (state: S, left: readonly Operation[]): boolean => {
    if (left.every((operation) => operation.outcome === 'info')) return true
    return left.some((operation) => {
      const rest = left.filter((other) => other !== operation)
      const before = rest.filter((other) => other.completedAt < operation.invokedAt)
      if (before.some((other) => other.outcome === 'ok')) return false
      const next = step(state, operation)
      // An operation that may or may not have happened within its interval, which is over.
      const after = rest.filter((other) => !before.includes(other))
      return next !== undefined && place(next, after)
    })
  }
  return place(initial, happened)
}

const same = (a: unknown, b: unknown) => JSON.stringify(a) === JSON.stringify(b)

export const stepCell: Step<unknown> = (state, { f, input, output, outcome, process }) => {
  const known = outcome === 'ok'
  switch (f) {
    case 'read':
    case 'get':
      return !known || same(state, output) ? state : undefined
    case 'write':
    case 'put':
      return input
    case 'delete':
      return null
    case 'append':
      return typeof input === 'string'
        ? ((state as string | null) ?? '') + input
        : [...((state as unknown[] | null) ?? []), input]
    case 'cas': {
      const [expected, value] = input as [unknown, unknown]
      if (same(state, expected)) return value
      return known ? undefined : state
    }
    case 'differs':
      return known && same(state, (input as unknown[])[0]) ? undefined : state
    case 'acquire':
      if (state === null) return input ?? process
      return known ? undefined : state
    case 'release':
      if (same(state, input ?? process)) return null
      return known ? undefined : state
    case 'txn': {
      const values = { ...(state as { [name: string]: unknown } | null) }
      for (const [i, [word, name, value]] of (input as [string, string, unknown][]).entries()) {
        const read = (output as unknown[][] | null)?.[i]?.[2]
        if (word === 'w') values[name] = value
        else if (known && !same(values[name] ?? null, read)) return undefined
      }
      return values
    }
    default:
      throw new Error(f)
  }
}
