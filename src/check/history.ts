/**
 * Histories of what clients requested and received, in Jepsen's terms. An event is one line of a
 * history; an operation is an invocation together with its completion.
 */
import { encodeValue, type Value } from './value.js'

/**
 * Whether an event starts an operation, or how it ends it. `info`: the outcome is unknown. The
 * operation may take effect at any later time, or never.
 */
export type EventType = 'invoke' | 'ok' | 'fail' | 'info'

/** Names a client in a history. */
export type ProcessId = number | string

/** The invocation or completion of an operation: one line of a history. */
export interface HistoryEvent {
  /** The client that runs the operation. It runs one at a time. */
  readonly process: ProcessId
  /**
   * `invoke` starts the operation. `ok` ends it with an effect, `fail` without one, and `info` with
   * an unknown outcome.
   */
  readonly type: EventType
  /** The name of the operation in the model, such as `read` or `write`. */
  readonly f: string
  /** The key that the operation is about, if the model has keys. */
  readonly key?: Value
  /** The argument in an invocation, and the result in a completion. */
  readonly value?: Value
  /** The event's time, in any unit. It is only displayed: the checker uses the events' order. */
  readonly time?: number
  /** Why the operation failed or its outcome is unknown. */
  readonly error?: Value
  /** Additional fields of the request or response, such as `revision`. */
  readonly more?: { readonly [name: string]: Value }
  /** Line number in the input, starting at 1. */
  readonly line?: number
  /** Position in the input, starting at 0. As in Jepsen, it counts the nemesis's events too. */
  readonly index?: number
}

/**
 * An operation. `a` happened before `b` exactly if `a.completedAt < b.invokedAt`; otherwise they
 * were concurrent. Invariants:
 *
 * 1. `completedAt >= invokedAt`.
 * 2. `output` and `answer` are only valid if `outcome` is `ok`.
 */
export interface Operation {
  /** Position in the history. */
  readonly id: number
  /** The client that ran the operation. */
  readonly process: ProcessId
  /** The operation's name in the model, such as `read` or `write`. */
  readonly f: string
  /** The operation's key, or null. */
  readonly key: Value
  /** The `value` of the invocation, or null. */
  readonly input: Value
  /** `ok`: it took effect. `fail`: it did not. `info`: that is unknown. */
  readonly outcome: 'ok' | 'fail' | 'info'
  /** The `value` of the completion, or null. */
  readonly output: Value
  /** Why it failed or its outcome is unknown, or null. */
  readonly error: Value
  /** The further fields of the invocation. */
  readonly asked: { readonly [name: string]: Value }
  /** The further fields of the completion, such as `revision`. */
  readonly answer: { readonly [name: string]: Value }
  /** The index or the time of the invocation. A history uses only one of the two. */
  readonly invokedAt: number
  /** The index or the time of the completion. Infinity if the outcome is `info`. */
  readonly completedAt: number
  /** The `time` of both events, or null. It is only displayed. */
  readonly time: { readonly invoked: number | null; readonly completed: number | null }
}

/**
 * An error in the history itself, with its line. This is a mistake of the caller, not a violation.
 */
export class HistoryError extends Error {
  /** The class name, as shown in a stack trace. */
  override readonly name = 'HistoryError'
  /** The line of the input that is wrong, counted from 1, or null if the error has none. */
  readonly line: number | null

  /** A custom model should throw this error for an operation that it does not support. */
  constructor(message: string, line: number | null = null) {
    super(line === null ? message : `line ${line}: ${message}`)
    this.line = line
  }
}

const NOTHING = {}

/**
 * Joins invocations and completions to operations. Each process runs one operation at a time. An
 * operation has the outcome `info` if it never completes, or if its process continues after an
 * `info`, because the first operation may still be in progress.
 */
export function pairEvents(events: readonly HistoryEvent[]): Operation[] {
  const open = new Map<string, { event: HistoryEvent; at: number }>()
  const operations: Operation[] = []
  const close = (
    { event, at }: { event: HistoryEvent; at: number },
    end: HistoryEvent | null,
    endAt: number,
  ) => {
    const outcome = end === null || end.type === 'invoke' ? 'info' : end.type
    operations.push({
      id: operations.length,
      process: event.process,
      f: event.f,
      key: event.key ?? end?.key ?? null,
      input: event.value ?? null,
      outcome,
      output: end?.value ?? null,
      error: end?.error ?? null,
      asked: event.more ?? NOTHING,
      answer: end?.more ?? NOTHING,
      invokedAt: at,
      completedAt: outcome === 'info' ? Number.POSITIVE_INFINITY : endAt,
      time: { invoked: event.time ?? null, completed: end?.time ?? null },
    })
  }
  let at = -1
  for (const event of events) {
    at = Math.max(at + 1, event.index ?? 0)
    const line = event.line ?? at + 1
    const process = encodeValue(event.process)
    const begun = open.get(process)
    if (event.type === 'invoke') {
      if (begun !== undefined)
        throw new HistoryError(
          `process ${event.process} invokes ${event.f} while its ${begun.event.f} is still open`,
          line,
        )
      open.set(process, { event, at })
      continue
    }
    if (begun === undefined)
      throw new HistoryError(
        `process ${event.process} completes ${event.f}, but it has nothing open`,
        line,
      )
    if (begun.event.f !== event.f)
      throw new HistoryError(
        `process ${event.process} completes ${event.f}, but what it invoked was ${begun.event.f}`,
        line,
      )
    open.delete(process)
    close(begun, event, at)
  }
  for (const begun of open.values()) close(begun, null, Number.POSITIVE_INFINITY)
  operations.sort((a, b) => a.invokedAt - b.invokedAt)
  return operations.map((operation, id) => ({ ...operation, id }))
}
