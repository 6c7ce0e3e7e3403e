/** Shows the keys as a tree of folders, one page at a time. */
import { useCallback, useEffect, useState } from 'preact/hooks'
import type { Change, KeyEntry, KeysAnswer } from '../../src/replica/dashboard-answers.js'
import { ApiError, post } from './api.js'
import { formatBytes, formatSize, fromBase64 } from './bytes.js'

const PERMISSION_DENIED = 7

interface TreeProps {
  /** The prefix of the listed keys, in base64. */
  prefix: string
  /** Lists all keys under the prefix, instead of grouping them into folders. */
  isFlat?: boolean
  /** Recent changes. A list is reloaded if a change affects it. */
  changes: readonly Change[]
  open: string | null
  onOpen: (key: string) => void
}

export function KeyTree({ prefix, isFlat = false, changes, open, onOpen }: TreeProps) {
  const [entries, setEntries] = useState<readonly KeyEntry[] | null>(null)
  const [next, setNext] = useState<string | null>(null)
  const [problem, setProblem] = useState('')
  const load = useCallback(
    async (from?: string) => {
      try {
        const answer = await post<KeysAnswer>('keys', { prefix, isFlat, from })
        setEntries((known) =>
          from === undefined ? answer.entries : [...(known ?? []), ...answer.entries],
        )
        setNext(answer.next)
        setProblem('')
      } catch (error) {
        const isDenied = error instanceof ApiError && error.code === PERMISSION_DENIED
        setProblem(
          isDenied
            ? 'You may not read all of these keys. Enter a prefix that you may read.'
            : String(error instanceof Error ? error.message : error),
        )
      }
    },
    [prefix, isFlat],
  )
  const begin = asText(prefix)
  const changedAt = changes.find(({ key }) => asText(key).startsWith(begin))?.modRevision
  // Reload when a key under this prefix changes.
  useEffect(() => {
    load()
  }, [load, changedAt])
  if (problem !== '') return <p role="alert">{problem}</p>
  if (entries === null) return <p class="muted">Loading …</p>
  if (entries.length === 0 && next === null) return <p class="muted">No keys.</p>
  return (
    <ul class="tree">
      {entries.map((entry) =>
        entry.type === 'Folder' ? (
          <Folder
            key={entry.prefix}
            {...{ changes, open, onOpen }}
            prefix={entry.prefix}
            of={begin}
          />
        ) : (
          <li key={entry.key}>
            <button
              type="button"
              class="plain mono"
              aria-current={entry.key === open ? 'true' : undefined}
              onClick={() => onOpen(entry.key)}
            >
              {formatBytes(fromBase64(entry.key).subarray(isFlat ? 0 : begin.length))}
            </button>
            <span class="muted">{formatSize(entry.bytes)}</span>
          </li>
        ),
      )}
      {next !== null && (
        <li>
          <button type="button" onClick={() => load(next)}>
            Show more
          </button>
        </li>
      )}
    </ul>
  )
}

/** One expandable folder of the key tree. `of` is the prefix of its parent. */
function Folder({ of, ...tree }: TreeProps & { of: string }) {
  const [isOpen, setIsOpen] = useState(false)
  const name = formatBytes(fromBase64(tree.prefix).subarray(of.length))
  return (
    <li>
      <button
        type="button"
        class="plain mono folder"
        aria-expanded={isOpen}
        onClick={() => setIsOpen(!isOpen)}
      >
        <span aria-hidden="true">{isOpen ? '▾' : '▸'}</span> {name}
      </button>
      {isOpen && <KeyTree {...tree} />}
    </li>
  )
}

/** Decodes base64 into a string with one character per byte. */
function asText(base64: string): string {
  return atob(base64)
}
