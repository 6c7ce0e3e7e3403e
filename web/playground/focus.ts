/** Manages the keyboard focus after a control was used. */
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks'

/** Blurs a clicked control, which would otherwise capture the keys that play and step. */
export function useBlurAfterClick(): void {
  useEffect(() => {
    let pointed: HTMLElement | SVGElement | null = null
    const follow = ({ type, target }: Event) => {
      if (!(target instanceof Element)) return
      if (type === 'pointerdown')
        pointed = target.closest('button, [role=button], [type=checkbox], select, summary')
      else if (type === 'focusout' && target === pointed) pointed = null
      // Blur a `select` only after its value changes, because blurring at the click would close it.
      else if (type === (pointed instanceof HTMLSelectElement ? 'change' : 'click')) pointed?.blur()
    }
    const types = ['pointerdown', 'focusout', 'click', 'change']
    for (const type of types) addEventListener(type, follow, true)
    return () => {
      for (const type of types) removeEventListener(type, follow, true)
    }
  }, [])
}

/** Moves the focus to a nearby button if the focused one disappears, as "Kill" does. */
export function useFocusRecovery(): void {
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
