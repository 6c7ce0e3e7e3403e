/**
 * Keeps every view current. It polls while the page is visible, and immediately after the page has
 * written. If a view shows data that it cannot refresh, it reports that to the whole page.
 */
import { createContext } from 'preact'
import { useContext, useEffect, useRef, useState } from 'preact/hooks'
import { ApiError, messageOf, NO_RESPONSE, post } from './api.js'

const EVERY_MS = 1_000
/** A poll counts as failed after this time. It continues, since a slow link may still deliver. */
const LATE_MS = 3_000
/** The interval after a rejected request. It is long because the node logs each rejection. */
const REJECTED_MS = 15_000
/** INVALID_ARGUMENT, PERMISSION_DENIED and UNAUTHENTICATED. */
const REJECTED_CODES = [3, 7, 16]
const CHANGED_EVENT = 'quorate-changed'

/** Refreshes all views. Call it after the page has changed something. */
export function refreshViews(): void {
  dispatchEvent(new Event(CHANGED_EVENT))
}

/** Reports why a view's data is stale. The returned function withdraws the report. */
export const StaleReports = createContext<(problem: string) => () => void>(() => () => {})

export interface PollState<Answer> {
  /** The latest response. Null before the first, or if a new query has failed. */
  readonly answer: Answer | null
  /** Whether the response is for the current query, not for an earlier one. */
  readonly isCurrent: boolean
  /** Why the last poll has failed, or null. */
  readonly error: Error | null
  /** Why there is no `answer` to show, or ''. The page itself reports a stale answer. */
  readonly problem: string
}

interface Seen<Answer> {
  readonly query: string
  readonly answer: Answer | null
  readonly error: Error | null
}

/** Polls one request. */
export function usePolled<Answer>(
  path: string,
  fields: Readonly<Record<string, unknown>> = {},
): PollState<Answer> {
  const query = JSON.stringify([path, fields])
  return usePolledRead(query, (signal) => post<Answer>(path, fields, { signal }))
}

/** Polls `read`, and starts again when `query` changes. `last` is that query's previous result. */
export function usePolledRead<Answer>(
  query: string,
  read: (signal: AbortSignal, last: Answer | null) => Promise<Answer>,
  everyMs = EVERY_MS,
): PollState<Answer> {
  const [seen, setSeen] = useState<Seen<Answer>>({ query, answer: null, error: null })
  const latestRead = useRef(read)
  latestRead.current = read
  useEffect(() => {
    let running = new AbortController()
    let last: Answer | null = null
    let timer = 0
    const stop = () => {
      running.abort()
      clearTimeout(timer)
    }
    const onLate = () => setSeen((was) => ({ ...was, error: was.error ?? new Error(NO_RESPONSE) }))
    const poll = async () => {
      stop()
      running = new AbortController()
      const { signal } = running
      timer = setTimeout(onLate, LATE_MS)
      let pauseMs = everyMs
      try {
        const answer = await latestRead.current(signal, last)
        if (signal.aborted) return
        last = answer
        setSeen({ query, answer, error: null })
      } catch (cause) {
        if (signal.aborted) return
        const error = cause instanceof Error ? cause : new Error(messageOf(cause))
        if (error instanceof ApiError && REJECTED_CODES.includes(error.code)) pauseMs = REJECTED_MS
        setSeen((was) => ({ ...was, error }))
      }
      clearTimeout(timer)
      if (!document.hidden) timer = setTimeout(poll, pauseMs)
    }
    document.addEventListener('visibilitychange', poll)
    addEventListener(CHANGED_EVENT, poll)
    poll()
    return () => {
      stop()
      document.removeEventListener('visibilitychange', poll)
      removeEventListener(CHANGED_EVENT, poll)
    }
  }, [query, everyMs])
  const { error } = seen
  const isCurrent = seen.query === query
  // An earlier query's rows may bridge a short wait, but must not pass for this query's result.
  const answer = isCurrent || error === null ? seen.answer : null
  const failure = error?.message ?? ''
  const staleness = answer === null ? '' : failure
  const report = useContext(StaleReports)
  useEffect(() => (staleness === '' ? undefined : report(staleness)), [report, staleness])
  return { answer, isCurrent, error, problem: answer === null ? failure : '' }
}
