/** Shows one key: its value, its history, and an editor that detects concurrent changes. */
import { useCallback, useEffect, useRef, useState } from 'preact/hooks'
import type { Change } from '../../src/replica/dashboard-answers.js'
import { Badge, Panel } from '../shared/components.js'
import { saveErrorMessage } from './api.js'
import {
  escapeInvisible,
  formatBytes,
  formatSize,
  fromBase64,
  hexDump,
  indentJson,
  textOf,
  toEditableText,
} from './bytes.js'
import { Difference } from './difference.js'
import { KeyHistory } from './key-history.js'
import { readKey, type Version, writeKey } from './store.js'

/** The number of bytes to show. More would make the page slow. */
const SHOWN_BYTES_MAX = 100_000
const FORMATS = ['Text', 'JSON', 'Hex'] as const
type Format = (typeof FORMATS)[number]
const NOTHING = new Uint8Array()

/** `name`: the key in base64. */
export function KeyView(props: { name: string; changes: readonly Change[]; mayWrite: boolean }) {
  const { name, changes, mayWrite } = props
  const [version, setVersion] = useState<Version | null | undefined>(undefined)
  /** The last version of a deleted key. */
  const [last, setLast] = useState<Version | null>(null)
  const [isEditing, setIsEditing] = useState(false)
  const [problem, setProblem] = useState('')
  const box = useRef<HTMLDivElement>(null)
  const change = changes.find(({ key }) => key === name)
  const changedAt = change?.modRevision
  const deletedAt = change?.isDeleted === true ? change.modRevision : null
  const load = useCallback(async () => {
    try {
      const found = await readKey(name)
      // Read the version before the deletion, unless it has been compacted.
      const before =
        found === null && deletedAt !== null
          ? await readKey(name, deletedAt - 1).catch(() => null)
          : null
      setVersion(found)
      setLast(before)
      setProblem('')
    } catch (error) {
      setProblem(error instanceof Error ? error.message : String(error))
    }
  }, [name, deletedAt])
  // Scroll the key into view, because on a phone the list of keys above it fills the screen.
  useEffect(() => {
    const top = box.current?.getBoundingClientRect().top ?? 0
    if (top < 0 || top > innerHeight / 2) box.current?.scrollIntoView()
  }, [])
  // Reload when the key changes.
  useEffect(() => {
    load()
  }, [load, changedAt])
  if (version === undefined)
    return (
      <div ref={box}>
        <Panel title="Value">{problem === '' ? 'Loading …' : <p role="alert">{problem}</p>}</Panel>
      </div>
    )
  const canEdit = mayWrite && !isEditing
  const newest = version ?? last
  return (
    <>
      <div ref={box}>
        <Panel
          title="Value"
          aside={
            canEdit && (
              <button type="button" onClick={() => setIsEditing(true)}>
                {version === null ? 'Create' : 'Edit'}
              </button>
            )
          }
        >
          <h3 class="mono key-name">{formatBytes(fromBase64(name))}</h3>
          {problem !== '' && <p role="alert">{problem}</p>}
          {isEditing ? (
            <Editor
              {...{ name, version }}
              onEnd={() => {
                setIsEditing(false)
                load()
              }}
            />
          ) : version === null ? (
            <>
              <p class="muted">
                {deletedAt === null
                  ? 'This key does not exist.'
                  : `This key was deleted in revision ${deletedAt}.`}
                {last !== null && ' Its last value was:'}
              </p>
              {last !== null && <Shown version={last} />}
            </>
          ) : (
            <Shown version={version} />
          )}
        </Panel>
      </div>
      {newest !== null && <KeyHistory newest={newest} />}
    </>
  )
}

function Shown({ version }: { version: Version }) {
  const { value, modRevision, createRevision, lease } = version
  const text = textOf(value)
  const json = text === null ? null : indentJson(text)
  const [chosen, setChosen] = useState<Format | null>(null)
  const format = chosen ?? (json !== null ? 'JSON' : text !== null ? 'Text' : 'Hex')
  const whole = (format === 'JSON' ? json : text) ?? ''
  const shown =
    format === 'Hex'
      ? hexDump(value.subarray(0, SHOWN_BYTES_MAX / 4))
      : escapeInvisible(whole.slice(0, SHOWN_BYTES_MAX))
  const isPossible = { Text: text !== null, JSON: json !== null, Hex: true }
  const isCut = (format === 'Hex' ? 4 * value.length : whole.length) > SHOWN_BYTES_MAX
  return (
    <>
      <div class="facts">
        <fieldset class="formats">
          <legend class="unseen">Show as</legend>
          {FORMATS.map((one) => (
            <button
              key={one}
              type="button"
              aria-pressed={one === format}
              disabled={!isPossible[one]}
              onClick={() => setChosen(one)}
            >
              {one}
            </button>
          ))}
        </fieldset>
        <span class="muted">
          {formatSize(value.length)}, created in revision {createRevision}, changed in {modRevision}
        </span>
        {lease !== '0' && (
          <Badge tone="plain">deleted when lease {BigInt(lease).toString(16)} expires</Badge>
        )}
      </div>
      <pre class="value">{shown === '' ? <span class="muted">(empty)</span> : shown}</pre>
      {isCut && (
        <p class="muted">
          Only the beginning is shown: <code>quorate get</code> prints all of it.
        </p>
      )}
    </>
  )
}

/** Saves only if nobody else has changed the key since it was read here. */
function Editor(props: { name: string; version: Version | null; onEnd: () => void }) {
  const { name, onEnd } = props
  const [base, setBase] = useState(props.version)
  const [form] = useState(() => toEditableText(props.version?.value ?? NOTHING))
  const [text, setText] = useState(form.text)
  const [problem, setProblem] = useState('')
  /** The value from before another client changed it. */
  const [replaced, setReplaced] = useState<Uint8Array | null>(null)
  const [isSaving, setIsSaving] = useState(false)
  const write = async (value: Uint8Array | null) => {
    setIsSaving(true)
    try {
      const written = await writeKey(name, value, base?.modRevision ?? 0)
      if (written === 'done') return onEnd()
      const now = await readKey(name)
      setReplaced(base?.value ?? NOTHING)
      setBase(now)
      const others = now === null ? 'deleted it' : 'changed it'
      setProblem(
        `Nothing was saved: another client ${others} in the meantime. Save again to replace that.`,
      )
    } catch (error) {
      setProblem(saveErrorMessage(error))
    }
    setIsSaving(false)
  }
  const remove = () => {
    if (confirm(`Delete ${formatBytes(fromBase64(name))}?`)) write(null)
  }
  return (
    <form
      class="editor"
      onSubmit={(event) => {
        event.preventDefault()
        write(form.bytesOf(text))
      }}
    >
      {form.hasEscapes && (
        <p>
          This value is not plain text. Here <code>\x0d</code> is one byte in hex, and{' '}
          <code>\\</code> is a backslash.
        </p>
      )}
      <label for="value" class="unseen">
        New value
      </label>
      <textarea
        id="value"
        class="mono"
        rows={10}
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      {problem !== '' && <p role="alert">{problem}</p>}
      {replaced !== null && base !== null && <Difference before={replaced} after={base.value} />}
      <div class="facts">
        <button type="submit" class="primary" disabled={isSaving}>
          {isSaving ? 'Saving …' : 'Save'}
        </button>
        <button type="button" onClick={onEnd}>
          Cancel
        </button>
        {base !== null && (
          <button type="button" class="danger" onClick={remove}>
            Delete
          </button>
        )}
      </div>
    </form>
  )
}
