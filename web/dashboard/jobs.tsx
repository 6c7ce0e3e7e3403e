/** A queue: its counts, and the jobs of one state with Retry and Cancel. */
import { useState } from 'preact/hooks'
import type {
  JobEntry,
  JobState,
  JobsAnswer,
  QueueEntry,
} from '../../src/diagnostics/dashboard-tables.js'
import { Panel } from '../shared/components.js'
import { ActionButton, Notice } from './actions.js'
import { indentJson } from './bytes.js'
import {
  escapeMultiline,
  escapeSingleLine,
  FailureView,
  formatCount,
  formatDuration,
  linkTo,
  Pager,
  Problem,
  Time,
} from './table-parts.js'
import { type Selection, sizeOf, useJobAction } from './use-job-action.js'
import { usePolled } from './use-polled.js'

const STATES = [
  { state: 'waiting', title: 'Waiting', time: 'due' },
  { state: 'delayed', title: 'Delayed', time: 'due' },
  { state: 'running', title: 'Running', time: 'claim expires' },
  { state: 'dead', title: 'Dead', time: 'failed' },
] as const
/** Job data longer than this is collapsed. */
const DATA_LENGTH = 100

interface Props {
  prefix: string
  queue: QueueEntry
  /** The time and the revision at which the jobs of `queue` were counted. */
  now: number
  revision: number
  mayWrite: boolean
}

export function Jobs(props: Props & { state: string | null }) {
  const { prefix, queue, now } = props
  const [first] = useState(() => (queue.dead > 0 ? STATES[3] : STATES[0]))
  const chosen = STATES.find(({ state }) => state === props.state) ?? first
  const { oldestDueAt } = queue
  return (
    <Panel
      title={queue.name}
      aside={
        oldestDueAt !== null && (
          <span class="muted">
            The oldest job has waited for{' '}
            {formatDuration(Math.max(0, Math.round((now - oldestDueAt) / 1_000)))}
          </span>
        )
      }
    >
      <nav class="states" aria-label="States">
        {STATES.map(({ state, title }) => (
          <a
            key={state}
            href={linkTo(prefix, queue.name, state)}
            class={state === 'dead' && queue.dead > 0 ? 'bad' : ''}
            aria-current={state === chosen.state ? 'true' : undefined}
          >
            <strong>{queue[state].toLocaleString('en')}</strong> {title}
          </a>
        ))}
      </nav>
      <JobList key={chosen.state} {...props} state={chosen.state} time={chosen.time} />
    </Panel>
  )
}

function JobList(props: Props & { state: JobState; time: string }) {
  const { prefix, queue, state, time, now, revision, mayWrite } = props
  const [cursors, setCursors] = useState<readonly Pick<JobEntry, 'id' | 'at'>[]>([])
  const place = { prefix, queue: queue.name, state }
  const polled = usePolled<JobsAnswer>('jobs', { ...place, after: cursors.at(-1) })
  const { jobs = [], hasMore = false } = polled.answer ?? {}
  const { run, stop, isBusy, outcome, bar } = useJobAction(place)
  const all = formatCount(queue[state], `${state} job`)
  // A running job is rewritten whenever its claim is renewed, so only a list can identify it.
  const isListed = state === 'running'
  const every: Selection = isListed ? jobs : { now, revision, count: queue[state], after: null }
  const everyText = isListed ? formatCount(jobs.length, 'running job') : all
  const warning = isListed ? ' A handler that has started may still run to its end.' : ''
  const cancel = (what: string, selection: Selection) =>
    confirm(`Cancel ${what}? That cannot be undone.${warning}`) && run('cancel', selection)
  const last = jobs.at(-1)
  return (
    <>
      <div class="list-foot job-actions" tabIndex={-1} ref={bar}>
        <Notice {...outcome} />
        {stop !== null ? (
          <ActionButton onAct={stop}>Stop</ActionButton>
        ) : (
          mayWrite &&
          sizeOf(every) > 0 && (
            <div class="pager">
              {state === 'dead' && (
                <ActionButton
                  isBusy={isBusy}
                  onAct={() => confirm(`Retry ${all}?`) && run('retry', every)}
                >
                  Retry all
                </ActionButton>
              )}
              <ActionButton class="danger" isBusy={isBusy} onAct={() => cancel(everyText, every)}>
                {isListed && jobs.length < queue[state] ? 'Cancel these' : 'Cancel all'}
              </ActionButton>
            </div>
          )
        )}
      </div>
      <Problem text={polled.problem} />
      <ul class="cards">
        {jobs.map(({ id, fingerprint, data, attempts, at, failure }) => (
          <li key={id}>
            <header>
              <h3 class="mono">{escapeSingleLine(id)}</h3>
              <span class="muted">
                {formatCount(attempts, 'attempt')}
                {at !== null && `, ${time} `}
                <Time at={at} now={now} />
              </span>
              {mayWrite && (
                <span class="pager">
                  {state === 'dead' && (
                    <ActionButton isBusy={isBusy} onAct={() => run('retry', [{ id, fingerprint }])}>
                      Retry
                    </ActionButton>
                  )}
                  <ActionButton
                    class="danger"
                    isBusy={isBusy}
                    onAct={() =>
                      cancel(`the ${state} job ${escapeSingleLine(id)}`, [{ id, fingerprint }])
                    }
                  >
                    Cancel
                  </ActionButton>
                </span>
              )}
            </header>
            <Data data={data} />
            {failure !== null && <FailureView failure={failure} />}
          </li>
        ))}
      </ul>
      <div class="list-foot">
        <p class="muted">{all}</p>
        <Pager
          cursors={cursors}
          next={hasMore && polled.isCurrent && last ? { id: last.id, at: last.at } : null}
          onChange={setCursors}
        />
      </div>
    </>
  )
}

function Data({ data }: { data: string }) {
  if (data.length <= DATA_LENGTH) return <div class="mono">{escapeSingleLine(data)}</div>
  return (
    <details>
      <summary class="mono">{escapeSingleLine(data.slice(0, DATA_LENGTH))}…</summary>
      <pre class="value">{escapeMultiline(indentJson(data) ?? data)}</pre>
    </details>
  )
}
