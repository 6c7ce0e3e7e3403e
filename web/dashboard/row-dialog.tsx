/** A dialog that shows one row, with an editor that detects concurrent changes. */
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { RowAnswer, RowsAnswer, SavedAnswer } from '../../src/diagnostics/dashboard-tables.js'
import { mayLeave } from './actions.js'
import { post } from './api.js'
import { encode } from './bytes.js'
import {
  blankLike,
  isSameRow,
  mergeRows,
  type RowText,
  rowOfText,
  textOfRow,
  timesAsStrings,
} from './row-text.js'
import { SaveForm } from './save-form.js'
import type { SaveTarget, Stored } from './saving.js'
import { escapeMultiline, escapeSingleLine, Problem } from './table-parts.js'

/** An existing row and the field to select, or a new row if the key is null. */
export interface RowDialogTarget {
  readonly key: string | null
  readonly field?: string | null
}

interface Props {
  prefix: string
  table: string
  opened: RowDialogTarget
  mayWrite: boolean
  /** Receives the explanation of an unusual success. */
  onDone: (text: string) => void
  onClose: () => void
}

const ABSENT: Stored<RowText> = { revision: 0, value: null }

export function RowDialog(props: Props) {
  const { prefix, table, opened, mayWrite, onClose } = props
  const dialog = useRef<HTMLDialogElement>(null)
  /** The opened row. For a new row it is the table's first one, which serves as a model. */
  const [row, setRow] = useState<Stored<RowText> | null>(null)
  const [problem, setProblem] = useState('')
  useLayoutEffect(() => dialog.current?.showModal(), [])
  useEffect(() => {
    const { key } = opened
    const reading = key === null ? readFirstRow(prefix, table) : readRow({ prefix, table, key })
    reading.then(setRow, (error: Error) => setProblem(error.message))
  }, [prefix, table, opened])
  // Use the dialog's own `close`, which returns the focus to the grid.
  const close = () => dialog.current?.close()
  const onDone = (text: string) => {
    close()
    props.onDone(text)
  }
  const isGone = opened.key !== null && row?.revision === 0
  return (
    <dialog
      ref={dialog}
      class="panel row"
      aria-labelledby="row-title"
      onClose={onClose}
      onCancel={(event) => mayLeave() || event.preventDefault()}
    >
      <header class="panel-head">
        <h2 id="row-title" class="key-name">
          {opened.key === null ? (
            `New row in ${table}`
          ) : (
            <span class="mono">{escapeSingleLine(opened.key)}</span>
          )}
        </h2>
        <button type="button" onClick={() => mayLeave() && close()}>
          Close
        </button>
      </header>
      <Problem text={isGone ? 'This row no longer exists.' : problem} />
      {row === null && problem === '' && <p role="status">Loading …</p>}
      {row === null || isGone ? null : mayWrite ? (
        <Editor {...props} row={row} onDone={onDone} />
      ) : (
        <>
          <pre class="value">{row.value?.text}</pre>
          {row.value?.expires && <p class="muted">It expires at {row.value.expires}.</p>}
        </>
      )}
    </dialog>
  )
}

function Editor({ prefix, table, opened, row, onDone }: Props & { row: Stored<RowText> }) {
  const area = useRef<HTMLTextAreaElement>(null)
  const keyInput = useRef<HTMLInputElement>(null)
  const isNew = opened.key === null
  const model = row.value ?? { text: '{}', expires: '' }
  const [first] = useState(() =>
    isNew ? { text: escapeMultiline(blankLike(model.text, new Date())), expires: '' } : model,
  )
  const [key, setKey] = useState(opened.key ?? '')
  const [text, setText] = useState(first.text)
  const [expires, setExpires] = useState(first.expires)
  useLayoutEffect(() => {
    if (opened.key === null) keyInput.current?.focus()
    else if (area.current !== null) selectField(area.current, opened.field ?? null)
  }, [opened])
  const mayWrite = (edited: RowText) => {
    if (Date.parse(edited.expires) <= Date.now())
      return confirm('This expiry is in the past. Delete the row?')
    const fields = escapeSingleLine(timesAsStrings(edited.text, model.text).join(', '))
    return (
      fields === '' ||
      confirm(`A time in ${fields} is not written as Date("…"). Save it as a string?`)
    )
  }
  return (
    <SaveForm
      target={rowTarget({ prefix, table, key })}
      name={escapeSingleLine(key)}
      opened={isNew ? ABSENT : row}
      isEdited={text !== first.text || expires !== first.expires || (isNew && key !== '')}
      edited={() => ({ text, expires: expires.trim().replace(/^never$/i, '') })}
      merge={mergeRows}
      {...{ mayWrite, compared, onDone }}
    >
      {isNew && (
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
      {isNew && /^(0|-?[1-9]\d{0,14})$/.test(key) && (
        <p class="muted">This key is a number. For a string, type "{key}".</p>
      )}
      <label for="row">
        <span>
          Row as JSON
          <span class="muted">
            , with a date as <code>Date("2030-01-01T00:00:00Z")</code>
          </span>
        </span>
      </label>
      <textarea
        id="row"
        ref={area}
        class="mono"
        rows={Math.min(18, Math.max(6, text.split('\n').length + 1))}
        spellcheck={false}
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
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
    </SaveForm>
  )
}

interface RowPlace {
  readonly prefix: string
  readonly table: string
  readonly key: string
}

function rowTarget(place: RowPlace): SaveTarget<RowText> {
  return {
    noun: 'row',
    isSame: isSameRow,
    read: () => readRow(place, true),
    async write(value, revision) {
      const edit = value === null ? { text: null } : { ...value, ...rowOfText(value.text) }
      return (await post<SavedAnswer>('save-row', { ...place, ...edit, revision })).isSaved
    },
  }
}

async function readRow(place: RowPlace, isLatest = false): Promise<Stored<RowText>> {
  const row = await post<RowAnswer>('row', { ...place, isLatest })
  if (row.revision === 0) return ABSENT
  // Escaping invisible characters is safe, as JSON has them only inside strings.
  const text = escapeMultiline(textOfRow(row))
  return { revision: row.revision, value: { text, expires: row.expires } }
}

async function readFirstRow(prefix: string, table: string): Promise<Stored<RowText>> {
  const [first] = (await post<RowsAnswer>('rows', { prefix, table })).rows
  return first === undefined ? ABSENT : readRow({ prefix, table, key: first.key })
}

function compared({ text, expires }: RowText): Uint8Array {
  return encode(`${text}\n${expires && `expires ${expires}\n`}`)
}

function selectField(area: HTMLTextAreaElement, field: string | null): void {
  const name = `\n  ${escapeSingleLine(JSON.stringify(field))}: `
  const found = area.value.indexOf(name)
  const from = found < 0 ? 0 : found + name.length
  const [value = ''] = found < 0 ? [] : (/^.*?(?=,?$)/m.exec(area.value.slice(from)) ?? [])
  // Select the inside of a string or a date.
  const [, before = '', after = ''] = /^((?:Date\()?").*("\)?)$/.exec(value) ?? []
  area.focus()
  area.setSelectionRange(from + before.length, from + value.length - after.length)
}
