/** Keeps the keyboard's place when the button that it has pressed disappears or is disabled, as "Kill" does. */
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks'

export function useKeptFocus(): void {
  /** The element that the keyboard has reached, and then its ancestors. */
  const path = useRef<readonly Element[]>([])
  useEffect(() => {
    const remember = (event: Event) => {
      const elements = event.composedPath().filter((one) => one instanceof Element)
      // After a click the space bar should play and pause, and not press another button.
      path.current =
        event.type === 'pointerdown' || !elements[0]?.matches(':focus-visible') ? [] : elements
    }
    const types = ['focusin', 'keydown', 'pointerdown']
    for (const type of types) addEventListener(type, remember)
    return () => {
      for (const type of types) removeEventListener(type, remember)
    }
  }, [])
  useLayoutEffect(() => {
    const [last, ...ancestors] = path.current
    if (last === undefined || (last.isConnected && !last.matches(':disabled'))) return
    for (const ancestor of ancestors) {
      const nearest = ancestor.querySelector<HTMLElement>('button:enabled, summary')
      if (nearest?.isConnected === true) return nearest.focus({ preventScroll: true })
    }
  })
}
