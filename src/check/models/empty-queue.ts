/** Finds operations that found a queue empty while a message was certainly in it. */
import type { Operation } from '../history.js'
import type { Contradiction } from '../model.js'

export interface Message {
  readonly value: string
  readonly put: Operation
  /** The operation that dequeued the message, or null if no response contains it. */
  taken: Operation | null
}

/**
 * Finds an operation that saw an empty queue although a message was in it. Each operation in
 * `unknown` may have dequeued one message, or all of them if it is a `drain`.
 */
export function contradictionOfEmptiness(
  operations: readonly Operation[],
  messages: readonly Message[],
  unknown: readonly Operation[],
): Contradiction | null {
  const empties = operations.filter(foundEmpty)
  if (empties.length === 0) return null
  const times = [...new Set(operations.flatMap((one) => [one.invokedAt, one.completedAt]))]
    .filter(Number.isFinite)
    .sort((a, b) => a - b)
  const placeOf = new Map(times.map((time, place) => [time, place]))
  const place = (time: number) => placeOf.get(time) ?? times.length
  // Difference arrays over time. `there` counts messages whose dequeue is known but has not
  // started. `left` counts those that only an operation with an unknown outcome can have taken.
  const there = new Int32Array(times.length + 1)
  const left = new Int32Array(times.length + 1)
  for (const { put, taken } of messages) {
    if (taken === null) change(left, place(put.completedAt), 1)
    else if (put.completedAt < taken.invokedAt) {
      change(there, place(put.completedAt), 1)
      change(there, place(taken.invokedAt), -1)
    }
  }
  for (const { f, invokedAt } of unknown)
    change(left, place(invokedAt), f === 'drain' ? -messages.length : -1)
  /** Prefix sums: for each time, in how many earlier intervals the queue can have been empty. */
  const possible = new Int32Array(times.length + 1)
  let [nowThere, nowLeft] = [0, 0]
  for (const at of times.keys()) {
    nowThere += there[at] ?? 0
    nowLeft += left[at] ?? 0
    possible[at + 1] = (possible[at] ?? 0) + (nowThere === 0 && nowLeft <= 0 ? 1 : 0)
  }
  for (const empty of empties) {
    const { invokedAt, completedAt } = empty
    if (possible[place(invokedAt)] !== possible[place(completedAt)]) continue
    const shown = staying(messages, empty, unknown.length > 0)
    const [one] = shown
    return {
      operations: [...shown.map(({ put }) => put), empty],
      why: `it found the queue empty, but ${shown.length === 1 ? `${one?.value} was in it` : 'at each moment one of these was in it'}`,
    }
  }
  return null
}

/** Whether the operation saw an empty queue: a `drain`, or a `dequeue` that returned nothing. */
function foundEmpty({ f, output, outcome }: Operation): boolean {
  return outcome === 'ok' && (f === 'drain' || (f === 'dequeue' && output === null))
}

/**
 * Returns messages that together kept the queue non-empty throughout the operation: as few as
 * possible, or all candidates if `all` says that operations of unknown outcome may have taken some.
 */
function staying(
  messages: readonly Message[],
  { invokedAt, completedAt }: Operation,
  all: boolean,
): readonly Message[] {
  const leavesAt = ({ taken }: Message) => taken?.invokedAt ?? Number.POSITIVE_INFINITY
  const there = messages.filter(
    (message) => message.put.completedAt < completedAt && leavesAt(message) > invokedAt,
  )
  if (all) return there
  const shown: Message[] = []
  for (let at = invokedAt; at < completedAt;) {
    const longest = there
      .filter(({ put }) => put.completedAt <= at)
      .reduce((a, b) => (leavesAt(b) > leavesAt(a) ? b : a))
    shown.push(longest)
    at = leavesAt(longest)
  }
  return shown
}

function change(changes: Int32Array, at: number, by: number): void {
  changes[at] = (changes[at] ?? 0) + by
}
