/** A table without lines, readable for people and easy to split with `awk`. */
import Table from 'cli-table3'
import colors from 'picocolors'
import { escapedFor } from '../output.js'

const NO_LINES = {
  top: '',
  'top-mid': '',
  'top-left': '',
  'top-right': '',
  bottom: '',
  'bottom-mid': '',
  'bottom-left': '',
  'bottom-right': '',
  left: '',
  'left-mid': '',
  mid: '',
  'mid-mid': '',
  right: '',
  'right-mid': '',
  middle: '  ',
} as const

/**
 * Prints a table, with bold headings on a terminal unless NO_COLOR is set. Cells are escaped before
 * styling, because afterwards the table's own escape codes would look like those in a cell.
 */
export function printTable(head: readonly string[], rows: readonly (readonly string[])[]): void {
  const { stdout, env } = process
  const { bold } = colors.createColors(stdout.isTTY === true && !env.NO_COLOR)
  const grid = new Table({
    chars: NO_LINES,
    style: { head: [], border: [], 'padding-left': 0, 'padding-right': 0, compact: true },
  })
  grid.push(head.map((text) => bold(escapedFor(stdout, text))))
  for (const row of rows) grid.push(row.map((text) => escapedFor(stdout, text)))
  for (const line of grid.toString().split('\n')) stdout.write(`${line.trimEnd()}\n`)
}
