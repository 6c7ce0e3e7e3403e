/**
 * Queues whose messages have different values. Each one comes out at most once, after it was put in;
 * and while one is certainly in the queue, nobody finds the queue empty. For queues these rules decide
 * whether a history is linearizable (Henzinger, Sezgin, Vafeiadis: "Aspect-Oriented Linearizability
 * Proofs", 2013).
 */
import { HistoryError, type Operation } from '../history.js'
import type { Contradiction, Model } from '../model.js'
import { encodeValue, isList, showValue, type Value } from '../value.js'
import { modelWithoutSearch } from './decided.js'
import { contradictionOfEmptiness, type Message } from './empty-queue.js'

/**
 * A queue with `enqueue`, `dequeue` and `drain`, which removes everything. Messages may come out in
 * any order.
 */
export function queue(): Model {
  return modelWithoutSearch('queue', (operations) => contradictionOfQueue(operations, false))
}

/** Like `queue`, but a message comes out after all that were put in before it. */
export function fifoQueue(): Model {
  return modelWithoutSearch('fifo-queue', (operations) => contradictionOfQueue(operations, true))
}

function contradictionOfQueue(
  operations: readonly Operation[],
  isOrdered: boolean,
): Contradiction | null {
  const { messages, failed } = putsIn(operations)
  for (const taker of operations) {
    for (const value of takenBy(taker)) {
      const text = encodeValue(value)
      const message = messages.get(text)
      const failure = failed.get(text)
      if (message === undefined)
        return failure === undefined
          ? { operations: [taker], why: `it got ${text}, which nobody had enqueued` }
          : { operations: [failure, taker], why: `it got ${text}, whose enqueue had failed` }
      const { put, taken } = message
      if (taken !== null) return { operations: [put, taken, taker], why: `it got ${text} again` }
      if (taker.completedAt < put.invokedAt)
        return { operations: [put, taker], why: `it got ${text} before it was enqueued` }
      message.taken = taker
    }
  }
  const all = [...messages.values()]
  const unknown = operations.filter(({ f, outcome }) => f !== 'enqueue' && outcome === 'info')
  return (
    (isOrdered ? contradictionOfOrder(all, unknown) : null) ??
    contradictionOfEmptiness(operations, all, unknown)
  )
}

function putsIn(operations: readonly Operation[]) {
  const messages = new Map<string, Message>()
  const failed = new Map<string, Operation>()
  for (const put of operations) {
    if (put.f !== 'enqueue') continue
    const value = encodeValue(put.input)
    if (put.outcome === 'fail') {
      failed.set(value, put)
      continue
    }
    if (messages.has(value))
      throw new HistoryError(
        `the queue model needs unique messages, but ${value} was enqueued twice`,
      )
    messages.set(value, { value, put, taken: null })
  }
  return { messages, failed }
}

function takenBy({ f, output, outcome, process }: Operation): readonly Value[] {
  if (f !== 'enqueue' && f !== 'dequeue' && f !== 'drain')
    throw new HistoryError(
      `a queue supports enqueue, dequeue and drain, not ${f} (process ${process})`,
    )
  if (f === 'enqueue' || outcome !== 'ok' || output === null) return []
  if (f === 'dequeue') return [output]
  if (isList(output)) return output
  throw new HistoryError(`process ${process}: drain returns a list, not ${showValue(output)}`)
}

/** Finds a message that came out although one put in before it was still in the queue. */
function contradictionOfOrder(
  messages: readonly Message[],
  unknown: readonly Operation[],
): Contradiction | null {
  const byPut = [...messages].sort((a, b) => a.put.invokedAt - b.put.invokedAt)
  /** For each position in `byPut`: of the messages from there on, the first to be dequeued. */
  const firstTakers: (Message | null)[] = []
  for (let i = byPut.length - 1, first: Message | null = null; i >= 0; i--) {
    const message = byPut[i] as Message
    if (endOf(message) < endOf(first)) first = message
    firstTakers[i] = first
  }
  /** Messages that a dequeue of unknown outcome must have taken, each with its overtaker. */
  const gone: (readonly [Message, Message])[] = []
  let next = 0
  for (const message of [...messages].sort((a, b) => a.put.completedAt - b.put.completedAt)) {
    const { completedAt } = message.put
    while (next < byPut.length && (byPut[next] as Message).put.invokedAt <= completedAt) next++
    const later = firstTakers[next] ?? null
    if (later === null) continue
    if (message.taken === null) gone.push([message, later])
    else if (message.taken.invokedAt > endOf(later)) return overtaken([message], later)
  }
  gone.sort(([, a], [, b]) => endOf(a) - endOf(b))
  for (const [i, [, later]] of gone.entries()) {
    const takers = unknown.filter(({ invokedAt }) => invokedAt < endOf(later))
    if (takers.length > i || takers.some(({ f }) => f === 'drain')) continue
    return overtaken(
      gone.slice(0, i + 1).map(([message]) => message),
      later,
    )
  }
  return null
}

/** Returns when the dequeue of the message completed. */
function endOf(message: Message | null): number {
  return message?.taken?.completedAt ?? Number.POSITIVE_INFINITY
}

function overtaken(earlier: readonly Message[], { value, put, taken }: Message): Contradiction {
  const values = earlier.map((message) => message.value).join(', ')
  return {
    operations: [...earlier.map((message) => message.put), put, ...(taken === null ? [] : [taken])],
    why: `it got ${value}, but of what had been enqueued before, not all can have been taken: ${values}`,
  }
}
