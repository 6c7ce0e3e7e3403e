/** A queue: its counts, and the jobs of one state with Retry and Cancel. */
import { useEffect, useRef, useState } from 'preact/hooks'
import type {
  JobEntry,
  JobState,
  JobsAnswer,
  JobsChangedAnswer,
  QueueEntry,
} from '../../src/replica/dashboard-tables.js'
import { Panel } from '../shared/components.js'
import { post } from './api.js'
import { indentJson } from './bytes.js'
import { CLUSTER_CHANGED_EVENT } from './faults.js'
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
  now: number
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
  const { prefix, queue, state, time, now, mayWrite } = props
  const [cursors, setCursors] = useState<readonly Pick<JobEntry, 'id' | 'at'>[]>([])
  const place = { prefix, queue: queue.name, state }
  const polled = usePolled<JobsAnswer>('jobs', { ...place, after: cursors.at(-1) })
  const { jobs = [], hasMore = false } = polled.answer ?? {}
  const { mend, stop, outcome, problem, status } = useMending(place)
  const all = formatCount(queue[state], `${state} job`)
  const cancel = (what: string, id?: string) =>
    confirm(`Cancel ${what}? That cannot be undone.`) && mend('cancel', id)
  const last = jobs.at(-1)
  return (
    <>
      <div class="list-foot">
        <p role="status" tabIndex={-1} ref={status}>
          {outcome}
        </p>
        {stop !== null ? (
          <button type="button" onClick={stop}>
            Stop
          </button>
        ) : (
          mayWrite &&
          queue[state] > 0 && (
            <div class="pager">
              {state === 'dead' && (
                <button type="button" onClick={() => confirm(`Retry ${all}?`) && mend('retry')}>
                  Retry all
                </button>
              )}
              <button type="button" class="danger" onClick={() => cancel(all)}>
                Cancel all
              </button>
            </div>
          )
        )}
      </div>
      <Problem text={problem || polled.problem} />
      <ul class="cards">
        {jobs.map(({ id, data, attempts, at, failure }) => (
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
                    <button type="button" onClick={() => mend('retry', id)}>
                      Retry
                    </button>
                  )}
                  <button
                    type="button"
                    class="danger"
                    onClick={() => cancel(`the job ${escapeSingleLine(id)}`, id)}
                  >
                    Cancel
                  </button>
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

/** Retries or cancels one job, or all jobs in this state if no id is given. */
function useMending(place: { prefix: string; queue: string; state: JobState }) {
  const [outcome, setOutcome] = useState('')
  const [problem, setProblem] = useState('')
  const [running, setRunning] = useState<AbortController | null>(null)
  const status = useRef<HTMLParagraphElement>(null)
  // Abort a bulk operation on unmount, because no other view has a button to stop it.
  useEffect(() => () => running?.abort(), [running])
  const mend = async (verb: 'retry' | 'cancel', id?: string) => {
    const done = verb === 'retry' ? 'Retried' : 'Cancelled'
    const batches = id === undefined ? new AbortController() : null
    setProblem('')
    if (batches !== null) {
      setRunning(batches)
      setOutcome(verb === 'retry' ? 'Retrying …' : 'Cancelling …')
    }
    // Move the focus, because the clicked button disappears with its job.
    status.current?.focus({ preventScroll: true })
    try {
      const fields = { ...place, id, isAll: id === undefined }
      const { count } = await post<JobsChangedAnswer>(`${verb}-jobs`, fields, batches?.signal)
      const busy = verb === 'retry' ? ', or a newer job has its id' : ''
      if (id === undefined) setOutcome(`${done} ${formatCount(count, 'job')}.`)
      else if (count > 0) setOutcome(`${done} ${escapeSingleLine(id)}.`)
      else
        setOutcome(
          `Nothing has changed: ${escapeSingleLine(id)} is no longer ${place.state}${busy}.`,
        )
    } catch (error) {
      const isStopped = batches?.signal.aborted === true
      setOutcome(isStopped ? 'Stopped. Completed changes are kept.' : '')
      if (!isStopped) setProblem(error instanceof Error ? error.message : String(error))
    }
    if (batches !== null) setRunning(null)
    dispatchEvent(new Event(CLUSTER_CHANGED_EVENT))
  }
  return { mend, stop: running && (() => running.abort()), outcome, problem, status }
}
