/** Polls once per second while the page is visible, and immediately after the page has written. */
import { useEffect, useState } from 'preact/hooks'
import { isOutcomeUnknown, post } from './api.js'
import { CLUSTER_CHANGED_EVENT } from './faults.js'

const EVERY_MS = 1_000
/** The interval after a rejected request. It is long because the node logs each rejection. */
const REFUSED_MS = 15_000

export interface PollState<Answer> {
  /** The latest response, or null before the first. */
  readonly answer: Answer | null
  /** Whether the response is for the current `fields`, not for earlier ones. */
  readonly isCurrent: boolean
  /** The last request's error, or '' if it succeeded. */
  readonly problem: string
}

export function usePolled<Answer>(
  path: string,
  fields: Readonly<Record<string, unknown>>,
): PollState<Answer> {
  const asked = JSON.stringify(fields)
  const [seen, setSeen] = useState({ answer: null as Answer | null, asked: '', problem: '' })
  useEffect(() => {
    let running = new AbortController()
    let timer = 0
    const stop = () => {
      running.abort()
      clearTimeout(timer)
    }
    const ask = async () => {
      stop()
      running = new AbortController()
      const { signal } = running
      let pauseMs = EVERY_MS
      try {
        const answer = await post<Answer>(path, JSON.parse(asked), signal)
        if (!signal.aborted) setSeen({ answer, asked, problem: '' })
      } catch (error) {
        if (!isOutcomeUnknown(error)) pauseMs = REFUSED_MS
        const problem = error instanceof Error ? error.message : String(error)
        if (!signal.aborted) setSeen((last) => ({ ...last, problem }))
      }
      if (!signal.aborted && !document.hidden) timer = setTimeout(ask, pauseMs)
    }
    document.addEventListener('visibilitychange', ask)
    addEventListener(CLUSTER_CHANGED_EVENT, ask)
    ask()
    return () => {
      stop()
      document.removeEventListener('visibilitychange', ask)
      removeEventListener(CLUSTER_CHANGED_EVENT, ask)
    }
  }, [path, asked])
  return { answer: seen.answer, isCurrent: seen.asked === asked, problem: seen.problem }
}
