/** The Tables tab: a prefix's tables, queues and cron jobs, and the one that the URL selects. */
import type { ComponentChildren } from 'preact'
import { useRef } from 'preact/hooks'
import type { ClusterAnswer } from '../../src/diagnostics/dashboard-answers.js'
import type { TablesAnswer } from '../../src/diagnostics/dashboard-tables.js'
import { Badge, Panel } from '../shared/components.js'
import { Crons } from './crons.js'
import { Jobs } from './jobs.js'
import { Rows } from './rows.js'
import { CRONS, DEFAULT_PREFIX, escapeSingleLine, linkTo, Problem } from './table-parts.js'
import { usePolled } from './use-polled.js'

const NO_JOBS = { waiting: 0, delayed: 0, running: 0, dead: 0, oldestDueAt: null } as const

export function Tables({ cluster, address }: { cluster: ClusterAnswer; address: URLSearchParams }) {
  const known = cluster.tables.map(({ prefix }) => prefix)
  const first = useRef(known[0] ?? DEFAULT_PREFIX)
  const isBare = address.size === 0 || cluster.place !== undefined
  const prefix = isBare ? first.current : (address.get('prefix') ?? DEFAULT_PREFIX)
  return <OfPrefix key={prefix} {...{ cluster, address, prefix }} />
}

function OfPrefix(props: { cluster: ClusterAnswer; address: URLSearchParams; prefix: string }) {
  const { cluster, address, prefix } = props
  const { mayWrite } = cluster
  const { answer, problem } = usePolled<TablesAnswer>('tables', { prefix })
  const { tables, queues, empty } = useKinds(answer)
  const { crons = [], now = 0, revision = 0 } = answer ?? {}
  // Remember the default selection, so that it does not change when another table appears.
  const first = useRef('')
  const best = tables.find(({ rows }) => rows > 0) ?? queues[0] ?? tables[0]
  first.current ||= best?.name ?? (crons[0] ? CRONS : (empty[0] ?? ''))
  const name = address.get('name') ?? first.current
  const queue = queues.find((one) => one.name === name)
  const table = tables.find((one) => one.name === name)
  const entry = (to: string, title: string, aside: ComponentChildren) => (
    <li key={to}>
      <a class="entry" href={linkTo(prefix, to)} aria-current={to === name ? 'true' : undefined}>
        <span class="cut">{title}</span> {aside}
      </a>
    </li>
  )
  const count = (number: number) => <span class="count">{number.toLocaleString('en')}</span>
  const failed = crons.filter(({ failure, lastAt }) => (failure?.at ?? -1) >= (lastAt ?? 0)).length
  return (
    <div class="tables">
      <nav class="panel" aria-label="Tables, queues and cron jobs">
        <Group title="Tables">
          {tables.map((one) => entry(one.name, one.name, count(one.rows)))}
        </Group>
        <Group title="Queues">
          {queues.map((one) =>
            entry(
              one.name,
              one.name,
              <>
                {one.dead > 0 && <Badge tone="bad">{one.dead.toLocaleString('en')} dead</Badge>}{' '}
                {count(one.waiting + one.delayed + one.running)}
              </>,
            ),
          )}
        </Group>
        <Group title="Empty">{empty.map((one) => entry(one, one, count(0)))}</Group>
        <Group title="Schedule">
          {crons.slice(0, 1).map(() =>
            entry(
              CRONS,
              'Cron jobs',
              <>
                {failed > 0 && <Badge tone="bad">{failed} failed</Badge>} {count(crons.length)}
              </>,
            ),
          )}
        </Group>
        <Prefix {...{ cluster, prefix }} />
      </nav>
      <div class="beside">
        <Problem text={problem} />
        {answer === null ? (
          problem === '' && <p role="status">Loading …</p>
        ) : name === '' ? (
          <Panel title="No tables">
            <p class="muted">
              Nothing is stored below <code>{escapeSingleLine(prefix)}</code>. A table or queue
              appears here when an application first writes to it with <code>quorate/tables</code>.
            </p>
          </Panel>
        ) : name === CRONS ? (
          <Crons {...{ crons, now }} />
        ) : queue !== undefined ? (
          <Jobs
            key={name}
            {...{ prefix, queue, now, revision, mayWrite }}
            state={address.get('state')}
          />
        ) : table === undefined && !empty.includes(name) ? (
          <Panel title="No such table">
            <p class="muted key-name">
              No table or queue <code>{escapeSingleLine(name)}</code> was ever written below{' '}
              <code>{escapeSingleLine(prefix)}</code>. Choose one from the list.
            </p>
          </Panel>
        ) : (
          <Rows
            key={name}
            {...{ prefix, now, mayWrite }}
            table={table ?? { name, rows: 0, indexes: [] }}
          />
        )}
      </div>
    </div>
  )
}

/** Remembers each name's kind, since the store cannot tell an empty table from an empty queue. */
function useKinds(answer: TablesAnswer | null) {
  const { current: kinds } = useRef(new Map<string, 'table' | 'queue'>())
  const { tables = [], queues = [], empty = [] } = answer ?? {}
  for (const { name } of tables) kinds.set(name, 'table')
  for (const { name } of queues) kinds.set(name, 'queue')
  const were = (kind?: string) => empty.filter((name) => kinds.get(name) === kind)
  const byName = (a: { name: string }, b: { name: string }) => (a.name < b.name ? -1 : 1)
  return {
    tables: [...tables, ...were('table').map((name) => ({ name, rows: 0, indexes: [] }))].sort(
      byName,
    ),
    queues: [...queues, ...were('queue').map((name) => ({ name, ...NO_JOBS }))].sort(byName),
    empty: were(),
  }
}

function Group({ title, children }: { title: string; children: readonly ComponentChildren[] }) {
  if (children.length === 0) return null
  return (
    <div>
      <h2>{title}</h2>
      <ul>{children}</ul>
    </div>
  )
}

function Prefix({ cluster, prefix }: { cluster: ClusterAnswer; prefix: string }) {
  if (cluster.place !== undefined)
    return <p class="muted mono prefix">{escapeSingleLine(prefix)}</p>
  return (
    <form
      class="prefix"
      onSubmit={(event) => {
        event.preventDefault()
        const typed = String(new FormData(event.currentTarget).get('prefix'))
        const fields = { prefix: typed.endsWith('/') ? typed : `${typed}/` }
        location.hash = `#tables?${new URLSearchParams(fields)}`
      }}
    >
      <label for="tables-prefix">Prefix</label>
      <input id="tables-prefix" name="prefix" class="mono" defaultValue={prefix} />
      {cluster.tables
        .filter((one) => one.prefix !== prefix)
        .map((one) => (
          <a
            key={one.prefix}
            class="mono"
            href={`#tables?${new URLSearchParams({ prefix: one.prefix })}`}
          >
            {escapeSingleLine(one.prefix)}
          </a>
        ))}
    </form>
  )
}
