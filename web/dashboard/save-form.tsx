/**
 * The form in which keys and rows are edited. Save and Delete apply only to the version that was
 * opened. After a conflict, a separate button applies them to the version that is shown.
 */
import type { ComponentChildren } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { ActionButton, Notice, useLeaveGuard } from './actions.js'
import { isOutcomeUnknown, messageOf } from './api.js'
import { Difference } from './difference.js'
import { outcomeOf, type SaveTarget, type Stored, type Write } from './saving.js'
import { refreshViews } from './use-polled.js'

const CHECK_EVERY_MS = 1_000

/** The result of a three-way merge. `overlaps` names the fields that both sides have changed. */
export interface Merged<Value> {
  readonly value: Value
  readonly overlaps: readonly string[]
}

interface Props<Value> {
  target: SaveTarget<Value>
  /** The key as confirmations show it. */
  name: string
  opened: Stored<Value>
  isEdited: boolean
  /** Returns the value in the form's fields. */
  edited(): Value
  /** Asks the user about a doubtful value. */
  mayWrite?(value: Value): boolean
  /** Returns a value's bytes for the comparison of two versions. */
  compared(value: Value): Uint8Array
  /** Applies the changes from `base` to `mine` to `theirs`. Returns null if that is impossible. */
  merge?(base: Value, mine: Value, theirs: Value): Merged<Value> | null
  /** `text` explains an unusual success, and is otherwise empty. */
  onDone(text: string): void
  onCancel?(): void
  children: ComponentChildren
}

interface Status<Value> {
  readonly text: string
  /** The version that prevented the last write, and whether that was a deletion. */
  readonly conflict?: { readonly current: Stored<Value>; readonly isDelete: boolean }
  /** A write whose outcome is not known yet. */
  readonly pending?: Write<Value>
}

export function SaveForm<Value>(props: Props<Value>) {
  const { target, name, opened, edited, compared, merge, mayWrite = () => true } = props
  const { status, isBusy, act, write, setStatus, onInput } = useSaving(props)
  const footer = useRef<HTMLDivElement>(null)
  useLeaveGuard(props.isEdited)
  useLayoutEffect(() => {
    if (status.text !== '') footer.current?.scrollIntoView({ block: 'nearest' })
  }, [status.text])
  const save = (over: Stored<Value>) =>
    act(async () => {
      const value = edited()
      if (mayWrite(value)) await write(value, over.revision)
    })
  const remove = (over: Stored<Value>) =>
    confirm(`Delete the ${target.noun} ${name}?`) && act(() => write(null, over.revision))
  /** Merges again with the latest version, so that a busy row can be saved at all. */
  const saveMerged = (shown: Value, merged: Value) =>
    act(async () => {
      if (!mayWrite(edited())) return
      const current = await target.read()
      const again = current.value === null ? null : merge?.(shown, merged, current.value)
      if (again?.overlaps.length === 0) return write(again.value, current.revision)
      const change = current.value === null ? 'deleted in the meantime' : 'changed again'
      const text = `Nothing was saved: the ${target.noun} was ${change}.`
      setStatus({ text, conflict: { current, isDelete: false } })
    })
  // A new key or row replaces nothing, since its author has not seen what it would replace.
  const conflict = opened.value === null ? undefined : status.conflict
  const [base, theirs] = [opened.value, conflict?.current.value ?? null]
  const isComparable = base !== null && theirs !== null
  const merged = (isComparable && !conflict?.isDelete && merge?.(base, edited(), theirs)) || null
  return (
    <form
      class="editor"
      onInput={onInput}
      onSubmit={(event) => {
        event.preventDefault()
        save(opened)
      }}
      onKeyDown={(event) => {
        if (event.key === 'Enter' && (event.ctrlKey || event.metaKey))
          event.currentTarget.requestSubmit()
      }}
    >
      {props.children}
      <div class="editor-foot" ref={footer}>
        <Notice text={status.text} />
        {isComparable && <Difference before={compared(base)} after={compared(theirs)} />}
        {merged !== null && merged.overlaps.length > 0 && (
          <Notice
            tone="warn"
            text={`You have also changed ${merged.overlaps.join(', ')}. Your version would replace that.`}
          />
        )}
        <div class="facts">
          <ActionButton class="primary" isBusy={isBusy}>
            {isBusy ? 'Saving …' : 'Save'}
          </ActionButton>
          {props.onCancel !== undefined && (
            <button type="button" onClick={props.onCancel}>
              Cancel
            </button>
          )}
          {merged !== null && theirs !== null && (
            <ActionButton isBusy={isBusy} onAct={() => saveMerged(theirs, merged.value)}>
              Save only my fields
            </ActionButton>
          )}
          {conflict?.isDelete === false && (
            <ActionButton class="danger" isBusy={isBusy} onAct={() => save(conflict.current)}>
              {theirs === null ? 'Create again' : 'Overwrite'}
            </ActionButton>
          )}
          {base !== null && (conflict === undefined || theirs !== null) && (
            <ActionButton
              class="danger last"
              isBusy={isBusy}
              onAct={() => remove(conflict?.isDelete ? conflict.current : opened)}
            >
              {conflict?.isDelete ? 'Delete this version' : 'Delete'}
            </ActionButton>
          )}
        </div>
      </div>
    </form>
  )
}

/** Runs one action at a time, and keeps reading while a write's outcome is unknown. */
function useSaving<Value>({ target, onDone }: Props<Value>) {
  const [status, setStatus] = useState<Status<Value>>({ text: '' })
  const [isBusy, setIsBusy] = useState(false)
  // Use a ref too, because a second submit may come before the next render.
  const state = useRef({ isBusy: false, isOpen: true, hasUnsentInput: false }).current
  useEffect(
    () => () => {
      state.isOpen = false
    },
    [state],
  )
  const settle = (sent: Write<Value>, current: Stored<Value> | null) => {
    const outcome = outcomeOf(sent, current)
    const { text } = outcome
    if (outcome.type === 'Pending') return setStatus({ text, pending: sent })
    refreshViews()
    if (outcome.type === 'Conflict')
      setStatus({ text, conflict: { current: outcome.current, isDelete: sent.value === null } })
    // Closing the editor would discard what the user typed while the write was in flight.
    else if (state.hasUnsentInput && sent.value !== null)
      setStatus({ text: `The ${target.noun} was saved, but without what you have typed since.` })
    // A late response must not close an editor that the user has opened since.
    else if (state.isOpen) onDone(text)
  }
  const { pending } = status
  useEffect(() => {
    if (pending === undefined || isBusy) return
    let [timer, isEnded] = [0, false]
    const check = async () => {
      const current = await pending.target.read().catch(() => null)
      if (isEnded) return
      settle(pending, current)
      timer = setTimeout(check, CHECK_EVERY_MS)
    }
    check()
    return () => {
      isEnded = true
      clearTimeout(timer)
    }
  }, [pending, isBusy])
  const write = async (value: Value | null, revision: number) => {
    const response = await target.write(value, revision).then(
      // After a lost response, a mismatch may be due to that earlier write.
      (isWritten) => (isWritten ? 'written' : pending?.response === 'lost' ? 'lost' : 'mismatch'),
      (error: unknown) => (isOutcomeUnknown(error) ? 'lost' : Promise.reject(error)),
    )
    const current = response === 'mismatch' ? await target.read().catch(() => null) : null
    settle({ target, value, revision, response }, current)
  }
  const act = async (action: () => Promise<void>) => {
    if (state.isBusy) return
    state.isBusy = true
    state.hasUnsentInput = false
    setIsBusy(true)
    await action().catch((error: unknown) =>
      setStatus({ text: `Nothing was changed: ${messageOf(error)}.` }),
    )
    state.isBusy = false
    setIsBusy(false)
  }
  const onInput = () => {
    state.hasUnsentInput = true
  }
  return { status, isBusy, act, write, setStatus, onInput }
}
