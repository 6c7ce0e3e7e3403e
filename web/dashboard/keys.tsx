/** The Keys tab: the tree of keys, the selected key, and live changes. */
import { useState } from 'preact/hooks'
import type { Change, ChangesAnswer } from '../../src/diagnostics/dashboard-answers.js'
import { Panel } from '../shared/components.js'
import { mayLeave } from './actions.js'
import { post } from './api.js'
import { formatBytes, formatSize, fromBase64, parseBytes, toBase64 } from './bytes.js'
import { KeyEditor } from './key-editor.js'
import { KeyTree } from './key-tree.js'
import { KeyView } from './key-view.js'
import { usePolledRead } from './use-polled.js'

const CHANGES_MAX = 50

export function Keys({ mayWrite }: { mayWrite: boolean }) {
  const [search, setSearch] = useState('')
  /** The open key in base64, and how it was saved if it is new. */
  const [opened, setOpened] = useState<{ name: string; outcome: string } | 'new' | null>(null)
  const open = opened === 'new' ? null : (opened?.name ?? null)
  const onOpen = (name: string) => name !== open && mayLeave() && setOpened({ name, outcome: '' })
  const prefix = toBase64(parseBytes(search))
  const { changes, isComplete, problem } = useChanges(prefix)
  const newKey = (
    <button type="button" onClick={() => opened !== 'new' && mayLeave() && setOpened('new')}>
      New key
    </button>
  )
  return (
    <div class="keys">
      <Panel title="Keys" aside={mayWrite && newKey}>
        <div class="search">
          <label for="prefix" class="unseen">
            Keys that begin with
          </label>
          <input
            id="prefix"
            type="search"
            placeholder="Keys that begin with …"
            value={search}
            onInput={(event) => setSearch(event.currentTarget.value)}
          />
          {search !== '' && (
            <button type="button" onClick={() => onOpen(prefix)}>
              Open
            </button>
          )}
        </div>
        <div class="tree-box">
          <KeyTree
            key={prefix}
            prefix={prefix}
            isFlat={search !== ''}
            open={open}
            onOpen={onOpen}
          />
        </div>
      </Panel>
      <div class="beside">
        {opened === 'new' ? (
          <Panel title="New key">
            <KeyEditor
              name={null}
              version={null}
              suggestion={search}
              onDone={(name, outcome) => setOpened({ name, outcome })}
              onCancel={() => setOpened(null)}
            />
          </Panel>
        ) : opened === null ? (
          <Panel title="Value">
            <p class="muted">Choose a key to see its value and its history.</p>
          </Panel>
        ) : (
          <KeyView key={open} {...opened} changes={changes} mayWrite={mayWrite} />
        )}
        <Changes {...{ changes, isComplete, problem, onOpen }} />
      </div>
    </div>
  )
}

function Changes(props: {
  changes: readonly Change[]
  isComplete: boolean
  problem: string
  onOpen: (key: string) => void
}) {
  const { changes, isComplete, problem, onOpen } = props
  return (
    <Panel
      title="Changes"
      aside={!isComplete && <span class="muted">only the newest are shown</span>}
    >
      {changes.length === 0 && (
        <p class="muted">
          {problem === ''
            ? 'Nothing has changed yet. New changes appear here.'
            : `No changes can be shown: ${problem}.`}
        </p>
      )}
      <ol class="changes">
        {changes.map((change) => (
          <li key={`${change.modRevision} ${change.key}`}>
            <span class="muted number">{change.modRevision}</span>
            <button type="button" class="plain mono" onClick={() => onOpen(change.key)}>
              {formatBytes(fromBase64(change.key))}
            </button>
            <span class="muted mono cut">
              {change.isDeleted ? 'deleted' : `${formatBytes(fromBase64(change.value))}`}
            </span>
            {!change.isDeleted && <span class="muted">{formatSize(change.bytes)}</span>}
          </li>
        ))}
      </ol>
    </Panel>
  )
}

/** Polls the changes under a prefix once per second, and returns them newest first. */
function useChanges(prefix: string) {
  const read = async (signal: AbortSignal, last: ChangesAnswer | null): Promise<ChangesAnswer> => {
    const since = last?.revision ?? 0
    const answer = await post<ChangesAnswer>('changes', { prefix, since }, { signal })
    if (last !== null && answer.changes.length === 0) return { ...last, revision: answer.revision }
    const changes = [...answer.changes, ...(last?.changes ?? [])].slice(0, CHANGES_MAX)
    return { ...answer, changes }
  }
  const { answer, problem } = usePolledRead(prefix, read)
  return { changes: answer?.changes ?? [], isComplete: answer?.isComplete ?? true, problem }
}
