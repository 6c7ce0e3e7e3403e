/** Shows one key: its value, its history, and an editor that detects concurrent changes. */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { Change } from '../../src/diagnostics/dashboard-answers.js'
import { Badge, Panel } from '../shared/components.js'
import { Notice } from './actions.js'
import {
  escapeInvisible,
  formatBytes,
  formatSize,
  fromBase64,
  hexDump,
  indentJson,
  textOf,
} from './bytes.js'
import { KeyEditor } from './key-editor.js'
import { KeyHistory } from './key-history.js'
import { readKey, refreshKey, type Version } from './store.js'
import { Problem } from './table-parts.js'
import { usePolledRead } from './use-polled.js'

/** The number of bytes to show. More would make the page slow. */
const SHOWN_BYTES_MAX = 100_000
const FORMATS = ['Text', 'JSON', 'Hex'] as const
type Format = (typeof FORMATS)[number]

interface KeyState {
  readonly version: Version | null
  /** The newest known version, even if the key has been deleted since. */
  readonly newest: Version | null
  /** The revision of the deletion, if the list of changes has it. */
  readonly deletedAt: number | null
}

/** `name`: the key in base64. `outcome` explains how a new key was saved. */
export function KeyView(props: {
  name: string
  changes: readonly Change[]
  mayWrite: boolean
  outcome: string
}) {
  const { name, changes, mayWrite } = props
  const { answer, problem } = usePolledRead<KeyState>(name, (signal, last) =>
    readState(name, changes, signal, last),
  )
  const [isEditing, setIsEditing] = useState(false)
  const [outcome, setOutcome] = useState(props.outcome)
  const box = useRef<HTMLDivElement>(null)
  // Scroll the key into view, because on a phone the list of keys above it fills the screen.
  useEffect(() => {
    const top = box.current?.getBoundingClientRect().top ?? 0
    if (top < 0 || top > innerHeight / 2) box.current?.scrollIntoView()
  }, [])
  if (answer === null)
    return (
      <div ref={box}>
        <Panel title="Value">{problem === '' ? 'Loading …' : <Problem text={problem} />}</Panel>
      </div>
    )
  const { version, newest, deletedAt } = answer
  const setEditing = (isOn: boolean, text = '') => {
    setIsEditing(isOn)
    setOutcome(text)
  }
  return (
    <>
      <div ref={box}>
        <Panel
          title="Value"
          aside={
            mayWrite &&
            !isEditing && (
              <button type="button" onClick={() => setEditing(true)}>
                {version === null ? 'Create' : 'Edit'}
              </button>
            )
          }
        >
          <h3 class="mono key-name">{formatBytes(fromBase64(name))}</h3>
          <Notice text={outcome} tone="good" />
          {isEditing ? (
            <KeyEditor
              {...{ name, version }}
              onDone={(_name, text) => setEditing(false, text)}
              onCancel={() => setEditing(false)}
            />
          ) : version !== null ? (
            <Shown version={version} />
          ) : (
            <>
              <p class="muted">{absenceOf(deletedAt, newest)}</p>
              {newest !== null && <Shown version={newest} />}
            </>
          )}
        </Panel>
      </div>
      {newest !== null && <KeyHistory newest={newest} />}
    </>
  )
}

/** Reads the key itself, because the list of changes follows the search and is limited. */
async function readState(
  name: string,
  changes: readonly Change[],
  signal: AbortSignal,
  last: KeyState | null,
): Promise<KeyState> {
  const version = await refreshKey(name, last?.version ?? null, signal)
  if (version !== null) return { version, newest: version, deletedAt: null }
  const { newest = null, deletedAt = null } = last ?? {}
  const change = changes.find(({ key }) => key === name)
  if (change?.isDeleted !== true || change.modRevision <= (deletedAt ?? newest?.modRevision ?? 0))
    return { version, newest, deletedAt }
  // Read the version before the deletion, unless it has been compacted.
  const before = await readKey(name, change.modRevision - 1, signal).catch(() => null)
  return { version, newest: before, deletedAt: change.modRevision }
}

function absenceOf(deletedAt: number | null, newest: Version | null): string {
  if (deletedAt !== null)
    return `This key was deleted in revision ${deletedAt}.${newest === null ? '' : ' Its last value was:'}`
  return newest === null
    ? 'This key does not exist.'
    : 'This key was deleted. The last value that this page saw was:'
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
