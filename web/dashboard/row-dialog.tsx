/** A dialog that shows one row, with an editor that detects concurrent changes. */
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type {
  Cell,
  RowAnswer,
  RowsAnswer,
  SavedAnswer,
  Steps,
} from '../../src/replica/dashboard-tables.js'
import { post, saveErrorMessage } from './api.js'
import { encode, indentJson } from './bytes.js'
import { Difference } from './difference.js'
import { CLUSTER_CHANGED_EVENT } from './faults.js'
import { escapeMultiline, escapeSingleLine, Problem } from './table-parts.js'

const ISO = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/
/** The most time fields that get an "is a Date" checkbox. Further ones keep their stored type. */
const DATE_BOXES_MAX = 12

/** An existing row and the field to select, or a new row modelled on the current page. */
export type RowDialogTarget =
  | { readonly key: string; readonly field?: string | null }
  | { readonly key: null; readonly like: RowsAnswer | null }

interface Props {
  prefix: string
  table: string
  opened: RowDialogTarget
  mayWrite: boolean
  onClose: () => void
}

export function RowDialog(props: Props) {
  const { prefix, table, opened, mayWrite, onClose } = props
  const dialog = useRef<HTMLDialogElement>(null)
  const [row, setRow] = useState(() => (opened.key === null ? blankRow(opened.like) : null))
  const [problem, setProblem] = useState('')
  useLayoutEffect(() => dialog.current?.showModal(), [])
  useEffect(() => {
    if (opened.key !== null)
      post<RowAnswer>('row', { prefix, table, key: opened.key }).then(setRow, (error: Error) =>
        setProblem(error.message),
      )
  }, [prefix, table, opened.key])
  // Use the dialog's own `close`, which returns the focus to the grid.
  const close = () => dialog.current?.close()
  const isEdited = useRef(false)
  const mayClose = () => !isEdited.current || confirm('Close without saving?')
  const isGone = opened.key !== null && row?.revision === 0
  return (
    <dialog
      ref={dialog}
      class="panel row"
      aria-labelledby="row-title"
      onClose={onClose}
      onCancel={(event) => mayClose() || event.preventDefault()}
      onInput={() => {
        isEdited.current = true
      }}
    >
      <header class="panel-head">
        <h2 id="row-title" class="key-name">
          {opened.key === null ? (
            `New row in ${table}`
          ) : (
            <span class="mono">{escapeSingleLine(opened.key)}</span>
          )}
        </h2>
        <button type="button" onClick={() => mayClose() && close()}>
          Close
        </button>
      </header>
      <Problem text={isGone ? 'This row no longer exists.' : problem} />
      {row === null || isGone ? null : mayWrite ? (
        <Editor {...props} row={row} onClose={close} />
      ) : (
        <>
          <pre class="value">{shown(row)}</pre>
          {row.expires !== '' && <p class="muted">It expires at {row.expires}.</p>}
        </>
      )}
    </dialog>
  )
}

function Editor({ prefix, table, opened, row, onClose }: Props & { row: RowAnswer }) {
  const area = useRef<HTMLTextAreaElement>(null)
  const keyInput = useRef<HTMLInputElement>(null)
  const [key, setKey] = useState(opened.key ?? '')
  const [text, setText] = useState(() => shown(row))
  const [expires, setExpires] = useState(row.expires)
  const [dates, setDates] = useState(() => row.dates.map((steps) => JSON.stringify(steps)))
  /** `base` is the version that a save replaces. After a conflict, `before` is the old base. */
  const [{ base, before }, setBase] = useState({ base: row, before: null as RowAnswer | null })
  const [problem, setProblem] = useState('')
  const [isSaving, setIsSaving] = useState(false)
  useLayoutEffect(() => {
    if (opened.key === null) keyInput.current?.focus()
    else if (area.current !== null) selectField(area.current, opened.field ?? null)
  }, [opened])
  const places = placesIn(text, row.dates)
  /** The text of the last save that conflicted. The node has already validated it as JSON. */
  const [refused, setRefused] = useState<string | null>(null)
  const write = async (value: string | null, isOnlyFields = false) => {
    const isPast = value !== null && Date.parse(expires) <= Date.now()
    if (isSaving || (isPast && !confirm('This expiry is in the past. Delete the row?'))) return
    setIsSaving(true)
    const place = { prefix, table, key }
    const mine = {
      ...{ revision: base.revision, text, expires: expires.trim() },
      dates: places.filter((steps) => dates.includes(JSON.stringify(steps))),
    }
    try {
      const edit = isOnlyFields
        ? onto(await post<RowAnswer>('row', place), row, mine)
        : { ...mine, text: value }
      const { isSaved } =
        edit === null
          ? { isSaved: false }
          : await post<SavedAnswer>('save-row', { ...place, ...edit })
      setRefused(value)
      dispatchEvent(new Event(CLUSTER_CHANGED_EVENT))
      if (isSaved) return onClose()
      if (opened.key === null) setProblem('Nothing was saved: a row with this key exists.')
      else {
        const now = await post<RowAnswer>('row', place)
        setBase({ base: now, before: base })
        const [what, again] = value === null ? ['deleted', 'Delete'] : ['saved', 'Save']
        setProblem(
          now.revision === 0
            ? `Nothing was ${what}: the row was deleted in the meantime. Save to create it again.`
            : `Nothing was ${what}: the row was changed in the meantime. ${again} again to replace this change:`,
        )
      }
    } catch (error) {
      setProblem(saveErrorMessage(error))
    }
    setIsSaving(false)
  }
  return (
    <form
      class="editor"
      onSubmit={(event) => {
        event.preventDefault()
        write(text)
      }}
      onKeyDown={(event) => {
        if (event.key === 'Enter' && (event.ctrlKey || event.metaKey))
          event.currentTarget.requestSubmit()
      }}
    >
      {opened.key === null && (
        <label>
          Key
          <input
            ref={keyInput}
            class="mono"
            required
            placeholder={'text, 42, "42" or ["a",1]'}
            value={key}
            onInput={(event) => setKey(event.currentTarget.value)}
          />
        </label>
      )}
      {opened.key === null && /^(0|-?[1-9]\d{0,14})$/.test(key) && (
        <p class="muted">This key is a number. For a string, type "{key}".</p>
      )}
      <label for="row">Row as JSON</label>
      <textarea
        id="row"
        ref={area}
        class="mono"
        rows={Math.min(18, Math.max(6, text.split('\n').length + 1))}
        spellcheck={false}
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      {places.slice(0, DATE_BOXES_MAX).map((steps) => {
        const place = JSON.stringify(steps)
        const others = dates.filter((one) => one !== place)
        return (
          <label key={place} class="choice">
            <input
              type="checkbox"
              checked={others.length < dates.length}
              onChange={(event) =>
                setDates(event.currentTarget.checked ? [...others, place] : others)
              }
            />
            <span>
              <code>{escapeSingleLine(steps.join('.') || 'The row')}</code> is a Date
            </span>
          </label>
        )
      })}
      <label>
        Expires
        <input
          class="mono"
          placeholder="never, or a time like 2030-01-01T00:00:00Z"
          value={expires}
          onInput={(event) => setExpires(event.currentTarget.value)}
        />
      </label>
      <p class="notice warn">
        An edit cannot be checked against your application's schema, and the application cannot read
        a row that its schema rejects. Indexes and expiry are kept consistent.
      </p>
      <Problem text={problem} />
      {before !== null && base.revision !== 0 && (
        <Difference before={compared(before)} after={compared(base)} />
      )}
      <div class="facts">
        <button type="submit" class="primary" aria-disabled={isSaving}>
          {isSaving ? 'Saving …' : 'Save'}
        </button>
        {refused === text &&
          [row, base, { text }].every((one) => fieldsOf(one.text) !== null) &&
          base !== row && (
            <button type="button" onClick={() => write(text, true)}>
              Save only my fields
            </button>
          )}
        {base.revision !== 0 && (
          <button
            type="button"
            class="danger"
            onClick={() => confirm(`Delete the row ${escapeSingleLine(key)}?`) && write(null)}
          >
            Delete
          </button>
        )}
      </div>
    </form>
  )
}

/**
 * Merges the user's edits into the newest version of the row. Returns null unless the newest, the
 * original and the edited row are all objects.
 */
function onto(newest: RowAnswer, opened: RowAnswer, edited: RowAnswer): RowAnswer | null {
  const [now, old, mine] = [newest, opened, edited].map(({ text }) => fieldsOf(text))
  if (!now || !old || !mine) return null
  const datesOf = ({ dates }: RowAnswer, name: string) => dates.filter(([first]) => first === name)
  const isChanged = (name: string) =>
    JSON.stringify([old.get(name), old.has(name), datesOf(opened, name).sort()]) !==
    JSON.stringify([mine.get(name), mine.has(name), datesOf(edited, name).sort()])
  const names = [...new Set([...now.keys(), ...mine.keys()])]
  const fields = names.map((name) => [name, (isChanged(name) ? mine : now).get(name)])
  return {
    revision: newest.revision,
    text: JSON.stringify(Object.fromEntries(fields)),
    dates: names.flatMap((name) => datesOf(isChanged(name) ? edited : newest, name)),
    expires: edited.expires === opened.expires ? newest.expires : edited.expires,
  }
}

function fieldsOf(text: string): ReadonlyMap<string, unknown> | null {
  try {
    return /^\s*\{/.test(text) ? new Map(Object.entries(JSON.parse(text))) : null
  } catch {
    return null
  }
}

/** Formats a row. Escaping invisible characters is safe, as JSON has them only inside strings. */
function shown({ text }: RowAnswer): string {
  return escapeMultiline(indentJson(text) ?? text)
}

function compared(row: RowAnswer): Uint8Array {
  return encode(`${shown(row)}\n${row.expires && `expires ${row.expires}\n`}`)
}

function selectField(area: HTMLTextAreaElement, field: string | null): void {
  const name = `\n  ${escapeSingleLine(JSON.stringify(field))}: `
  const found = area.value.indexOf(name)
  const from = found < 0 ? 0 : found + name.length
  const [value = ''] = found < 0 ? [] : (/^.*?(?=,?$)/m.exec(area.value.slice(from)) ?? [])
  const quote = Number(value.startsWith('"'))
  area.focus()
  area.setSelectionRange(from + quote, from + value.length - quote)
}

/** Returns the paths of the strings that are ISO times, or that were Dates. */
function placesIn(text: string, were: readonly Steps[]): Steps[] {
  const known = new Set(were.map((steps) => JSON.stringify(steps)))
  const places: Steps[] = []
  const visit = (value: unknown, steps: Steps): void => {
    if (typeof value === 'string') {
      if (ISO.test(value) || known.has(JSON.stringify(steps))) places.push(steps)
    } else if (typeof value === 'object' && value !== null)
      for (const [name, one] of Object.entries(value))
        visit(one, [...steps, Array.isArray(value) ? Number(name) : name])
  }
  try {
    visit(JSON.parse(text), [])
  } catch {
    // The node reports the syntax error when the row is saved.
    return [...were]
  }
  return places
}

/** Returns an empty row with the same fields as the page's first row. */
function blankRow(like: RowsAnswer | null): RowAnswer {
  const cells = (like?.rows[0]?.cells ?? []).flatMap((cell, at) =>
    cell === null ? [] : [{ name: like?.columns[at] ?? null, type: cell.type }],
  )
  const blanks: Partial<Record<Cell['type'], unknown>> = {
    ...{ text: '', number: 0, boolean: false, date: new Date() },
  }
  const fields = cells.map(({ name, type }) => [name, blanks[type] ?? null] as const)
  const value = fields[0]?.[0] === null ? fields[0][1] : Object.fromEntries(fields)
  const dates = cells.flatMap(({ name, type }) =>
    type === 'date' ? [name === null ? [] : [name]] : [],
  )
  return { revision: 0, text: JSON.stringify(value), dates, expires: '' }
}
