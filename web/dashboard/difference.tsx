/** Shows a line-by-line diff of two values. */
import { diffLines } from 'diff'
import { escapeInvisible, hexDump, indentJson, textOf } from './bytes.js'

/** The diff gives up after this many edits, since very different values take long to compare. */
const EDITS_MAX = 2_000
/** The number of characters to compare. More would make the page slow. */
const COMPARED_MAX = 100_000
/** Unchanged lines that are shown on each side of a change. */
const CONTEXT_LINES = 3

export function Difference({ before, after }: { before: Uint8Array; after: Uint8Array }) {
  const texts = linesOf(before, after)
  const [old, now] = texts.map((text) => text.slice(0, COMPARED_MAX)) as [string, string]
  const isCut = texts.some(({ length }) => length > COMPARED_MAX)
  if (old === now)
    return (
      <p class="muted">
        {isCut ? 'The beginning is the same.' : 'Written again with the same value.'}
      </p>
    )
  const found = diffLines(old, now, { maxEditLength: EDITS_MAX })
  if (found === undefined) return <p class="muted">Nearly all of it changed.</p>
  // If the values are truncated, drop trailing differences that only the truncation causes.
  const common = isCut ? found.findLastIndex((part) => !part.added && !part.removed) : -1
  const parts = common < 0 ? found : found.slice(0, common + 1)
  return (
    <>
      <pre class="difference">
        {parts.map((part, i) => {
          const sign = part.added ? '+' : part.removed ? '-' : ' '
          const all = part.value.replace(/\n$/, '').split('\n')
          const isChanged = part.added || part.removed
          const lines = isChanged
            ? all
            : shortened(all, { isFirst: i === 0, isLast: i === parts.length - 1 })
          return (
            <span key={i} class={part.added ? 'good' : part.removed ? 'bad' : ''}>
              {lines
                .map((line) => (line === null ? '  …\n' : `${sign} ${escapeInvisible(line)}\n`))
                .join('')}
            </span>
          )
        })}
      </pre>
      {isCut && <p class="muted">Only the beginning is compared.</p>}
    </>
  )
}

/** Replaces the unchanged lines that are far from any change with a single null. */
function shortened(
  lines: readonly string[],
  { isFirst, isLast }: { readonly isFirst: boolean; readonly isLast: boolean },
): readonly (string | null)[] {
  const head = isFirst ? 0 : CONTEXT_LINES
  const tail = isLast ? 0 : CONTEXT_LINES
  if (lines.length <= head + tail + 1) return lines
  return [...lines.slice(0, head), null, ...lines.slice(lines.length - tail)]
}

/** Formats both values in the same way, or every line would differ. */
function linesOf(old: Uint8Array, now: Uint8Array): readonly [string, string] {
  const [oldText, nowText] = [textOf(old), textOf(now)]
  if (oldText === null || nowText === null) return [dumpOf(old), dumpOf(now)]
  const [oldJson, nowJson] = [formatted(oldText), formatted(nowText)]
  return oldJson === null || nowJson === null || oldJson === nowJson
    ? [oldText, nowText]
    : [oldJson, nowJson]
}

/** Dumps only the start of the value, because a hex dump takes over four characters per byte. */
function dumpOf(bytes: Uint8Array): string {
  return hexDump(bytes.subarray(0, COMPARED_MAX / 4))
}

/** Indents JSON, or returns null for other text. An absent key's empty value stays empty. */
function formatted(text: string): string | null {
  return text === '' ? '' : indentJson(text)
}
