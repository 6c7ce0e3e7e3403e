/** Shared helpers of the Tables tab: links, escaping, times, failures and paging. */
import type { Failure } from '../../src/diagnostics/dashboard-tables.js'
import { escapeInvisible } from './bytes.js'

/** Stands for the list of cron jobs in links. No table can have this name. */
export const CRONS = '~crons'
export const DEFAULT_PREFIX = '/tables/'

/** Returns the link to a table, a queue or the cron jobs. */
export function linkTo(prefix: string, name = '', state = ''): string {
  const fields = { name, state, prefix: prefix === DEFAULT_PREFIX ? '' : prefix }
  const given = Object.entries(fields).filter(([, value]) => value !== '')
  return given.length === 0 ? '#tables' : `#tables?${new URLSearchParams(given)}`
}

/** Escapes invisible characters as JSON would, but keeps line ends. */
export function escapeMultiline(text: string): string {
  return escapeInvisible(text).replace(/[^\P{Cc}\n]|\p{Surrogate}/gu, (one) =>
    one === '\t' ? '\\t' : `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

export function escapeSingleLine(text: string): string {
  return escapeMultiline(text).replaceAll('\n', '\\n')
}

export function formatCount(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`
}

export function formatDuration(seconds: number): string {
  if (seconds < 120) return `${seconds} s`
  const minutes = Math.floor(seconds / 60)
  if (minutes < 120) return `${minutes} min`
  const hours = Math.floor(minutes / 60)
  return hours < 48 ? `${hours} h` : `${Math.floor(hours / 24).toLocaleString('en')} days`
}

/** `now` is the server's time, since the browser's clock may differ. */
export function Time({ at, now }: { at: number | null; now: number }) {
  if (at === null) return null
  const distance = formatDuration(Math.round(Math.abs(at - now) / 1_000))
  const date = new Date(at).toISOString()
  return (
    <time dateTime={date} title={date}>
      {at > now ? `in ${distance}` : `${distance} ago`}
    </time>
  )
}

export function FailureView({ failure: { error, stack } }: { failure: Failure }) {
  if (stack === '') return <span class="error">{escapeSingleLine(error)}</span>
  return (
    <details>
      <summary class="error">{escapeSingleLine(error)}</summary>
      <pre class="value">{escapeMultiline(stack)}</pre>
    </details>
  )
}

/** Shows why a view has no data. The outcome of an action is a `Notice` instead. */
export function Problem({ text }: { text: string }) {
  if (text === '') return null
  return (
    <p class="notice bad" role="alert">
      {escapeSingleLine(text)}
    </p>
  )
}

/** `cursors` has the start of each page after the first, up to the one that is shown. */
export function Pager<Cursor>(props: {
  cursors: readonly Cursor[]
  next: Cursor | null
  onChange: (cursors: readonly Cursor[]) => void
}) {
  const { cursors, next, onChange } = props
  if (cursors.length === 0 && next === null) return null
  const turnTo = (to: readonly Cursor[], panel: Element | null) => {
    onChange(to)
    // Start the new page at its first entry.
    panel?.querySelector('.grid')?.scrollTo({ top: 0 })
    if (panel !== null && panel.getBoundingClientRect().top < 0) panel.scrollIntoView()
  }
  // Use aria-disabled, because a disabled button would lose the keyboard focus.
  const button = (title: string, to: readonly Cursor[] | null) => (
    <button
      type="button"
      aria-disabled={to === null}
      onClick={(event) => to && turnTo(to, event.currentTarget.closest('.panel'))}
    >
      {title}
    </button>
  )
  return (
    <nav class="pager" aria-label="Pages">
      {button('Previous', cursors.length === 0 ? null : cursors.slice(0, -1))}
      <span class="muted">Page {cursors.length + 1}</span>
      {button('Next', next === null ? null : [...cursors, next])}
    </nav>
  )
}
