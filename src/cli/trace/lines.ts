/** Formats a trace as text: a line for each step, then one for each node that is behind. */
import type { CommandTrace, RequestTrace, Step } from '../../diagnostics/trace/trace.js'
import { milliseconds, sectionsOf } from '../../diagnostics/trace/words.js'
import { oneLine } from '../errors.js'
import { escapeControls } from '../format/visible.js'

/** The pairs of step kinds that share a line if a node performs them within JOINED_MS. */
const CONTINUED: Partial<Record<Step['kind'], Step['kind']>> = {
  received: 'appended',
  synced: 'sent',
  committed: 'applied',
  applied: 'answered',
}
const JOINED_MS = 1
/** A clock uncertainty of at least this is mentioned in the output. */
const CLOCK_ERROR_MS = 5
const NOT_SENT = 'The command was not sent.'

type Row = [time: string, node: string, text: string]

export function traceLines(trace: CommandTrace): string[] {
  // Omit the nodes' lines if they would only repeat the error, as after a failed login.
  const isExplained = trace.nodes.every(({ unknown }) => unknown && trace.error?.includes(unknown))
  if (trace.command === null && isExplained) return [NOT_SENT]
  const sections = sectionsOf(trace)
  if (sections.length === 0) {
    const rows = trace.nodes.flatMap(({ name, unknown }): Row[] =>
      unknown === null ? [] : [['', name, `unknown: ${unknown}`]],
    )
    return [NOT_SENT, ...aligned(rows)]
  }
  const hasTitles = sections.length > 1 || trace.command === null
  const lines = sections.flatMap(([title, request]) => [
    ...(hasTitles ? [`${title}:`] : []),
    ...aligned(rowsOf(request)),
  ])
  const errorMs = Math.max(...trace.nodes.map(({ clockErrorMs }) => clockErrorMs ?? 0))
  if (errorMs < CLOCK_ERROR_MS) return lines
  return [...lines, `A node's times may be off by ${milliseconds(errorMs)}.`]
}

function rowsOf({ steps, missing }: RequestTrace): Row[] {
  const rows: Row[] = []
  const open = new Map<string, { readonly row: Row; readonly atMs: number; step: Step }>()
  for (const step of steps) {
    const { atMs, node, text } = step
    const last = open.get(node)
    if (last !== undefined && continues(step, last.step) && atMs - last.atMs < JOINED_MS) {
      // Remove the earlier step's entry label, so that the joined line names its entry once.
      last.row[2] = `${last.row[2].replace(` [entry ${step.index}]`, '')}, ${text}`
      last.step = step
      continue
    }
    const row: Row = [milliseconds(atMs), node, text]
    rows.push(row)
    open.set(node, { row, atMs, step })
  }
  return [...rows, ...missing.map(({ node, text }): Row => ['', node, text])]
}

function continues({ kind, index }: Step, last: Step): boolean {
  return CONTINUED[last.kind] === kind && (!index || !last.index || index === last.index)
}

/** Aligns the rows. Each text is kept on one line, so that a node cannot forge another's line. */
function aligned(rows: readonly Row[]): string[] {
  const width = Math.max(...rows.map(([, node]) => node.length))
  return rows.map(([time, node, text]) =>
    escapeControls(`${time.padStart(9)}  ${oneLine(node).padEnd(width)}  ${oneLine(text)}`),
  )
}
