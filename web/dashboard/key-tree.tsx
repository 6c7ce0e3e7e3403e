/** Shows the keys as a tree of folders, one page at a time. */
import { useState } from 'preact/hooks'
import type { KeysAnswer } from '../../src/diagnostics/dashboard-answers.js'
import { ApiError, post } from './api.js'
import { formatBytes, formatSize, fromBase64 } from './bytes.js'
import { usePolledRead } from './use-polled.js'

const PERMISSION_DENIED = 7

interface TreeProps {
  /** The prefix of the listed keys, in base64. */
  prefix: string
  /** Lists all keys under the prefix, instead of grouping them into folders. */
  isFlat?: boolean
  open: string | null
  onOpen: (key: string) => void
}

export function KeyTree({ prefix, isFlat = false, open, onOpen }: TreeProps) {
  const [pages, setPages] = useState(1)
  const read = async (signal: AbortSignal) => {
    const readPage = (from?: string) =>
      post<KeysAnswer>('keys', { prefix, isFlat, from }, { signal })
    let { entries, next } = await readPage()
    for (let page = 1; page < pages && next !== null; page++) {
      const more = await readPage(next)
      entries = [...entries, ...more.entries]
      next = more.next
    }
    return { entries, next }
  }
  const { answer, error, problem } = usePolledRead(`${prefix} ${pages}`, read)
  if (error instanceof ApiError && error.code === PERMISSION_DENIED)
    return <p role="alert">You may not read all of these keys. Enter a prefix that you may read.</p>
  if (problem !== '') return <p role="alert">{problem}</p>
  if (answer === null) return <p class="muted">Loading …</p>
  const { entries, next } = answer
  const begin = asText(prefix)
  if (entries.length === 0 && next === null) return <p class="muted">No keys.</p>
  return (
    <ul class="tree">
      {entries.map((entry) =>
        entry.type === 'Folder' ? (
          <Folder key={entry.prefix} {...{ open, onOpen }} prefix={entry.prefix} of={begin} />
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
          <button type="button" onClick={() => setPages(pages + 1)}>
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
