/** Keeps the browser's address equal to what the page shows. */
import { useEffect, useRef } from 'preact/hooks'
import type { View } from './messages.js'

/** Browsers reject frequent changes of the address, as a held arrow key would make them (ms). */
const INTERVAL_MS_MIN = 350

export function useAddress(view: View | null, isPlaying: boolean): void {
  const writtenAtMs = useRef(-INTERVAL_MS_MIN)
  // A run that plays has no moment. The text of a lesson needs one, and keeps that of its last change.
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

export function hasMoment(link: string): boolean {
  return new URLSearchParams(link).has('at')
}

/** Call it before another run is opened: the browser's Back then returns to this one. */
export function keepInHistory(): void {
  history.pushState(null, '', location.href)
}
