/**
 * Histories of what clients requested and received, in Jepsen's terms. An event is one line of a
 * history; an operation is an invocation together with its completion.
 */
import { encodeValue, type Value } from './value.js'

/** `info`: the outcome is unknown. The operation may take effect at any later time, or never. */
export type EventType = 'invoke' | 'ok' | 'fail' | 'info'

export type ProcessId = number | string

export interface HistoryEvent {
  readonly process: ProcessId
  readonly type: EventType
  readonly f: string
  readonly key?: Value
  readonly value?: Value
  /** In any unit, because it is only displayed. The order of the events is what counts. */
  readonly time?: number
  /** Why the operation failed or its outcome is unknown. */
  readonly error?: Value
  /** Further fields of the answer, such as `revision`. */
  readonly more?: { readonly [name: string]: Value }
  /** Line number in the input, starting at 1. */
  readonly line?: number
  /** Position in the input, starting at 0 and including what the nemesis did, as in Jepsen. */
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
  readonly process: ProcessId
  readonly f: string
  readonly key: Value
  readonly input: Value
  readonly outcome: 'ok' | 'fail' | 'info'
  readonly output: Value
  readonly error: Value
  /**
   * Fields other than `key` and `value`: `asked` from the invocation, `answer` from the completion.
   */
  readonly asked: { readonly [name: string]: Value }
  readonly answer: { readonly [name: string]: Value }
  /** Indices of events or times; the same for the whole history. */
  readonly invokedAt: number
  readonly completedAt: number
  readonly time: { readonly invoked: number | null; readonly completed: number | null }
}

/**
 * An error in the history itself, with its line. This is a mistake of the caller, not a violation.
 */
export class HistoryError extends Error {
  override readonly name = 'HistoryError'
  readonly line: number | null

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
