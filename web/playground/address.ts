/** Keeps the URL in sync with what the page shows. */
import { useEffect, useRef } from 'preact/hooks'
import type { View } from './messages.js'

/** Throttles URL updates, which browsers reject if they are as frequent as key repeats. */
const INTERVAL_MS_MIN = 350

export function useUrlSync(view: View | null, isPlaying: boolean): void {
  const writtenAtMs = useRef(-INTERVAL_MS_MIN)
  // While playing, omit the position from the URL. A lesson's URL keeps its last position.
  const link = view && (isPlaying && view.lesson === null ? view.link : view.linkToMoment)
  const change = isPlaying && view !== null ? `${view.link} ${view.lesson?.part}` : link
  useEffect(() => {
    if (link === null) return
    const write = () => {
      writtenAtMs.current = performance.now()
      history.replaceState(null, '', `#${link}`)
    }
    const timer = setTimeout(write, writtenAtMs.current + INTERVAL_MS_MIN - performance.now())
    return () => clearTimeout(timer)
  }, [change])
}

export function hasPosition(link: string): boolean {
  return new URLSearchParams(link).has('at')
}

/** Call this before opening another run, so that the browser's Back button returns to this one. */
export function keepInHistory(): void {
  history.pushState(null, '', location.href)
}
