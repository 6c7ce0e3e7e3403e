/** The rows of a table as a live grid, with a search by key or index. */
import { useState } from 'preact/hooks'
import type { Cell, RowsAnswer, TableEntry } from '../../src/diagnostics/dashboard-tables.js'
import { Panel } from '../shared/components.js'
import { Notice } from './actions.js'
import { RowDialog, type RowDialogTarget } from './row-dialog.js'
import { escapeSingleLine, formatCount, linkTo, Pager, Problem, Time } from './table-parts.js'
import { usePolled } from './use-polled.js'

const FIRST_PAGE: readonly string[] = []

export function Rows(props: { prefix: string; table: TableEntry; now: number; mayWrite: boolean }) {
  const { prefix, table, now, mayWrite } = props
  const [query, setQuery] = useState(() => {
    const address = new URLSearchParams(location.hash.slice('#tables?'.length))
    const [index, search] = [address.get('index') ?? '', address.get('search') ?? '']
    return { index, search, isReversed: address.has('descending') }
  })
  const [cursors, setCursors] = useState(FIRST_PAGE)
  const [opened, setOpened] = useState<RowDialogTarget | null>(null)
  const [outcome, setOutcome] = useState('')
  const open = (target: RowDialogTarget) => {
    setOutcome('')
    setOpened(target)
  }
  const { answer, isCurrent, problem } = usePolled<RowsAnswer>('rows', {
    ...{ prefix, table: table.name, ...query, after: cursors.at(-1) },
  })
  const change = (fields: Partial<typeof query>) => {
    const next = { ...query, ...fields }
    const order = next.isReversed ? { descending: '' } : {}
    const kept = new URLSearchParams({ index: next.index, search: next.search, ...order })
    setQuery(next)
    history.replaceState(null, '', `${linkTo(prefix, table.name)}&${kept}`)
    setCursors(FIRST_PAGE)
  }
  const [field = 'key', ...further] =
    table.indexes.find(({ name }) => name === query.index)?.on ?? []
  const tuple = further.length === 0 ? '' : `, or [${[field, ...further].join(', ')}] as JSON`
  return (
    <Panel
      title={escapeSingleLine(table.name)}
      aside={
        mayWrite && (
          <button type="button" onClick={() => open({ key: null })}>
            New row
          </button>
        )
      }
    >
      <div class="search">
        <select
          aria-label="Search and sort by"
          value={query.index}
          onChange={(event) => change({ index: event.currentTarget.value })}
        >
          <option value="">By key</option>
          {table.indexes.map(({ name, state }) => (
            <option key={name} value={name} disabled={state !== 'ready'}>
              By {escapeSingleLine(name)}
              {state !== 'ready' && ` (${state})`}
            </option>
          ))}
        </select>
        <input
          type="search"
          aria-label="Search"
          placeholder={escapeSingleLine(`${field} begins with …${tuple}`)}
          value={query.search}
          onInput={(event) => change({ search: event.currentTarget.value })}
        />
        <button
          type="button"
          aria-pressed={query.isReversed}
          onClick={() => change({ isReversed: !query.isReversed })}
        >
          Descending
        </button>
      </div>
      <Problem text={problem} />
      <Notice text={outcome} tone="good" />
      {answer !== null && (
        <div class={isCurrent ? '' : 'outdated'}>
          {answer.rows.length > 0 && <Grid {...{ answer, now }} onOpen={open} />}
          <div class="list-foot" aria-busy={!isCurrent}>
            <p class="muted">
              {formatCount(answer.count, 'row')}
              {query.search !== '' && ' found'}
              {answer.hasMoreColumns && '. Open a row to see all its fields.'}
            </p>
            <Pager cursors={cursors} next={isCurrent ? answer.next : null} onChange={setCursors} />
          </div>
        </div>
      )}
      {opened !== null && (
        <RowDialog
          {...{ prefix, opened, mayWrite }}
          table={table.name}
          onDone={setOutcome}
          onClose={() => setOpened(null)}
        />
      )}
    </Panel>
  )
}

function Grid(props: {
  answer: RowsAnswer
  now: number
  onOpen: (opened: RowDialogTarget) => void
}) {
  const { answer, now, onOpen } = props
  const { columns, rows } = answer
  const hasExpiry = rows.some(({ expiresAt }) => expiresAt !== null)
  const isNumbers = (at: number) =>
    rows.every(({ cells }) => (cells[at]?.type ?? 'number') === 'number')
  return (
    <div class="scroll grid">
      <table>
        <thead>
          <tr>
            <th scope="col">Key</th>
            {columns.map((name, at) => (
              <th key={at} scope="col" class={isNumbers(at) ? 'number' : ''}>
                {name === null ? 'Value' : escapeSingleLine(name)}
              </th>
            ))}
            {hasExpiry && <th scope="col">Expires</th>}
          </tr>
        </thead>
        <tbody>
          {rows.map(({ key, cells, expiresAt }) => (
            <tr key={key}>
              <th scope="row">
                <button type="button" class="plain mono" onClick={() => onOpen({ key })}>
                  {escapeSingleLine(key)}
                </button>
              </th>
              {cells.map((cell, at) => (
                <td
                  key={at}
                  class={classOf(cell)}
                  onDblClick={() => onOpen({ key, field: columns[at] ?? null })}
                >
                  {cell !== null && escapeSingleLine(cell.text)}
                </td>
              ))}
              {hasExpiry && (
                <td class="muted">
                  <Time at={expiresAt} now={now} />
                </td>
              )}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

function classOf(cell: Cell | null): string {
  if (cell === null || cell.type === 'text') return ''
  return cell.type === 'number'
    ? 'number mono'
    : cell.type === 'foreign'
      ? 'mono warn'
      : 'mono muted'
}
