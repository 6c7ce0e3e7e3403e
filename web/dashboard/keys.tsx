/** The Keys tab: the tree of keys, the selected key, and live changes. */
import { useCallback, useEffect, useState } from 'preact/hooks'
import type { Change, ChangesAnswer } from '../../src/replica/dashboard-answers.js'
import { Panel } from '../shared/components.js'
import { post } from './api.js'
import { encode, formatBytes, formatSize, fromBase64, toBase64 } from './bytes.js'
import { KeyTree } from './key-tree.js'
import { KeyView } from './key-view.js'

const CHANGES_EVERY_MS = 1_000
const CHANGES_MAX = 50

export function Keys({ mayWrite }: { mayWrite: boolean }) {
  const [search, setSearch] = useState('')
  const [open, setOpen] = useState<string | null>(null)
  const prefix = toBase64(encode(search))
  const { changes, isComplete } = useChanges(prefix)
  const isNew = search !== '' && mayWrite
  return (
    <div class="keys">
      <Panel title="Keys">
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
          {isNew && (
            <button type="button" onClick={() => setOpen(prefix)}>
              Open or create
            </button>
          )}
        </div>
        <div class="tree-box">
          <KeyTree
            key={prefix}
            prefix={prefix}
            isFlat={search !== ''}
            changes={changes}
            open={open}
            onOpen={setOpen}
          />
        </div>
      </Panel>
      <div class="beside">
        {open === null ? (
          <Panel title="Value">
            <p class="muted">Choose a key to see its value and its history.</p>
          </Panel>
        ) : (
          <KeyView key={open} name={open} changes={changes} mayWrite={mayWrite} />
        )}
        <Changes changes={changes} isComplete={isComplete} onOpen={setOpen} />
      </div>
    </div>
  )
}

function Changes(props: {
  changes: readonly Change[]
  isComplete: boolean
  onOpen: (key: string) => void
}) {
  const { changes, isComplete, onOpen } = props
  return (
    <Panel
      title="Changes"
      aside={!isComplete && <span class="muted">only the newest are shown</span>}
    >
      {changes.length === 0 && (
        <p class="muted">Nothing has changed yet. New changes appear here.</p>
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
  const [seen, setSeen] = useState({ changes: [] as readonly Change[], isComplete: true })
  const ask = useCallback(
    async (since: number, known: readonly Change[]) => {
      const answer = await post<ChangesAnswer>('changes', { prefix, since })
      const changes = [...answer.changes, ...known].slice(0, CHANGES_MAX)
      if (answer.changes.length > 0 || since === 0)
        setSeen({ changes, isComplete: answer.isComplete })
      return { revision: answer.revision, changes }
    },
    [prefix],
  )
  useEffect(() => {
    let isEnded = false
    let timer = 0
    let last: { revision: number; changes: readonly Change[] } = { revision: 0, changes: [] }
    const again = async () => {
      if (!document.hidden) last = await ask(last.revision, last.changes).catch(() => last)
      if (!isEnded) timer = setTimeout(again, CHANGES_EVERY_MS)
    }
    again()
    return () => {
      isEnded = true
      clearTimeout(timer)
    }
  }, [ask])
  return seen
}
