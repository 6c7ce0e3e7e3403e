/** What all actions share: their button, the message with their outcome, and unsaved edits. */
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { Tone } from '../shared/components.js'
import { escapeSingleLine } from './table-parts.js'

const LEAVE_EVENT = 'quorate-leave'

/**
 * A button that changes the cluster. Without `onAct` it submits its form. It ignores the second
 * click of a double click: by then the first may have put another job or button under the pointer.
 */
export function ActionButton(props: {
  class?: string
  label?: string
  isBusy?: boolean
  onAct?: () => unknown
  children: ComponentChildren
}) {
  const { isBusy = false, onAct } = props
  return (
    // Use aria-disabled, because a disabled button would lose the keyboard focus.
    <button
      type={onAct === undefined ? 'submit' : 'button'}
      class={props.class}
      aria-label={props.label}
      aria-disabled={isBusy}
      onClick={(event) => (isBusy || event.detail > 1 ? event.preventDefault() : onAct?.())}
      onKeyDown={(event) => event.repeat && event.key === 'Enter' && event.preventDefault()}
    >
      {props.children}
    </button>
  )
}

/** Shows the outcome of an action, and scrolls it into view. */
export function Notice({ text, tone = 'bad' }: { text: string; tone?: Tone }) {
  const box = useRef<HTMLParagraphElement>(null)
  useLayoutEffect(() => box.current?.scrollIntoView({ block: 'nearest' }), [text])
  if (text === '') return null
  return (
    <p ref={box} class={`notice ${tone}`} role={tone === 'bad' ? 'alert' : 'status'}>
      {escapeSingleLine(text)}
    </p>
  )
}

/** Returns false if an editor has unsaved changes, and the user wants to keep them. */
export function mayLeave(): boolean {
  return dispatchEvent(new Event(LEAVE_EVENT, { cancelable: true }))
}

/** While `isEdited` is true, `mayLeave` and the browser ask before they discard the editor. */
export function useLeaveGuard(isEdited: boolean): void {
  const latest = useRef(isEdited)
  latest.current = isEdited
  useLayoutEffect(() => {
    const onLeave = (event: Event) => {
      if (latest.current && !confirm('Close without saving?')) event.preventDefault()
    }
    const onUnload = (event: Event) => latest.current && event.preventDefault()
    addEventListener(LEAVE_EVENT, onLeave)
    addEventListener('beforeunload', onUnload)
    return () => {
      removeEventListener(LEAVE_EVENT, onLeave)
      removeEventListener('beforeunload', onUnload)
    }
  }, [])
}
