/** Fits `status` into the width of a terminal. */

export interface Grid {
  readonly head: readonly string[]
  readonly rows: readonly (readonly string[])[]
}

/** The columns of `status` that a narrow terminal keeps if they fit, the most important first. */
const KEPT = [
  'name',
  'role',
  'term',
  'view',
  'applied',
  'lag',
  'state hash',
  'endpoint',
  'commit',
  'last',
  'store',
]
const HASH_LENGTH = 8
const GAP = 2

/** Returns the output's width: unlimited for a pipe or file, 80 for a terminal without a size. */
export function columnsOf(stream: NodeJS.WriteStream): number {
  return stream.isTTY ? stream.columns || 80 : Number.POSITIVE_INFINITY
}

/** Wraps a text between words. A command in backticks stays on one line if it fits, for copying. */
export function wrapText(text: string, columns: number, indent = '  '): string {
  if (text.length <= columns) return text
  const words = (text.match(/ *(?:`[^`]*`|[^ ])+/g) ?? []).flatMap((word) =>
    indent.length + word.length > columns ? word.split(/(?<! )(?= )/) : word,
  )
  const lines = [words.shift() ?? '']
  for (const word of words) {
    if (`${lines.at(-1)}${word}`.length <= columns) lines.push(`${lines.pop()}${word}`)
    else lines.push(indent + word.trimStart())
  }
  return lines.join('\n')
}

/** Returns the columns that fit, and text lines with the contents of the others. */
export function fitToWidth(grid: Grid, columns: number): Grid & { readonly lines: string[] } {
  const widthOf = ({ head, rows }: Grid, at: number): number =>
    GAP + Math.max(...[head, ...rows].map((row) => row[at]?.length ?? 0))
  if (grid.head.reduce((sum, _, at) => sum + widthOf(grid, at), -GAP) <= columns)
    return { ...grid, lines: [] }
  const head = grid.head.map((name) => (name.startsWith('trails') ? 'lag' : name))
  const lines: string[] = []
  const rows = grid.rows.map((row) => {
    const [name = '', endpoint = '', reason, ...rest] = row
    if (rest.some(Boolean))
      return row.map((cell, at) => (head[at] === 'state hash' ? cell.slice(0, HASH_LENGTH) : cell))
    lines.push(`${endpoint}: ${reason}`)
    return [name, endpoint, 'no status', ...rest]
  })
  const kept = new Set<number>()
  let left = columns + GAP
  for (const at of KEPT.map((name) => head.indexOf(name))) {
    const width = widthOf({ head, rows }, at)
    if (at < 0 || width > left) continue
    kept.add(at)
    left -= width
  }
  for (const [at, name] of head.entries()) if (!kept.has(at)) lines.push(...linesOf(name, rows, at))
  const cut = (row: readonly string[]): string[] => row.filter((_, at) => kept.has(at))
  return { head: cut(head), rows: rows.map(cut), lines }
}

/** Returns a line for each value in a column, with the nodes that have it. */
function linesOf(heading: string, rows: Grid['rows'], at: number): string[] {
  const known = rows.filter((row) => row[0] !== '-' && row[at] !== '')
  const values = new Set(known.map((row) => row[at]))
  return [...values]
    .filter((value) => value !== '-')
    .map((value) => {
      const names = known.filter((row) => row[at] === value).map(([name]) => name)
      return `${names.join(', ')} ${heading}: ${value}`
    })
}
