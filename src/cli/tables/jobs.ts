/** `tables jobs`, `retry` and `cancel`. */
import type { JobState, ListedJob } from '../../tables/api/job-api.js'
import { JOB_STATES } from '../../tables/format/job-states.js'
import { CliError, EXIT, usageError } from '../errors.js'
import { escapeJsonControls } from '../format/visible.js'
import { note, print } from '../output.js'
import { workProgress } from '../progress.js'
import {
  columnPrinter,
  counted,
  escapeLine,
  json,
  requireKnown,
  type Session,
  type TablesFlags,
  withTables,
  write,
} from './session.js'

const PAGE_LENGTH = 200
const STILL_RUNNING = 'a running handler is signalled to abort, but may still run to its end'

interface JobFlags extends TablesFlags, Partial<Record<JobState, boolean>> {
  /** The maximum number of jobs to list for each state. 0 lists all. */
  readonly limit: number
  readonly all?: boolean
}

const statesIn = (flags: JobFlags): JobState[] =>
  JOB_STATES.filter((state) => flags[state] === true)

function countIn({ overview }: Session, queue: string, states: readonly JobState[]): number {
  const counts = overview.queues.find(({ name }) => name === queue)
  return states.reduce((sum, state) => sum + (counts?.[state] ?? 0), 0)
}

export function jobs(flags: JobFlags, queue: string): Promise<void> {
  return withTables(flags, async (session) => {
    requireKnown(session, queue, 'queue')
    const show = columnPrinter(['STATE', 'ID', 'TIME', 'ATTEMPTS', 'DATA', 'ERROR'])
    const cut: string[] = []
    const states = statesIn(flags).length > 0 ? statesIn(flags) : JOB_STATES
    for (const state of states) {
      let after: ListedJob | undefined
      for (let left = flags.limit || Number.POSITIVE_INFINITY; left > 0;) {
        const limit = Math.min(left, PAGE_LENGTH)
        const page = await session.tables.jobs(queue, { ...session.call, state, after, limit })
        if (flags.json === true)
          await write(page.map((job) => `${json({ state, ...job })}\n`).join(''))
        else await show(page.map((job) => cellsOf(state, job)))
        ;[after, left] = [page.at(-1), page.length < limit ? 0 : left - limit]
      }
      const count = countIn(session, queue, [state])
      if (flags.limit > 0 && count > flags.limit)
        cut.push(`${flags.limit} of ${counted(count, `${state} job`)}`)
    }
    if (countIn(session, queue, states) === 0 && flags.json !== true) note('no jobs')
    if (cut.length > 0) note(`${cut.join(', ')}; see all with --limit 0`)
  })
}

function cellsOf(
  state: JobState,
  { id, dueAt, failedAt, attempts, data, error }: ListedJob,
): string[] {
  const time = (dueAt ?? failedAt)?.toJSON() ?? '-'
  return [state, shownId(id), time, String(attempts), json(data), escapeLine(String(error ?? ''))]
}

/** Formats a job id. Ids are always strings, so it quotes only those that are hard to type. */
const shownId = (id: string): string =>
  /^[^\s\p{C}"][^\s\p{C}]*$/u.test(id) ? id : escapeJsonControls(JSON.stringify(id))

function idOf(text: string): string {
  try {
    return text.startsWith('"') ? JSON.parse(text) : text
  } catch {
    return text
  }
}

export function retry(flags: JobFlags, queue: string, ids: readonly string[]): Promise<void> {
  requireChoice(flags, ids)
  return withTables(flags, async (session) => {
    const { tables, call } = session
    requireKnown(session, queue, 'queue')
    if (flags.all !== true)
      return forEach(
        flags,
        'Retried',
        ids,
        (id) => tables.retry(queue, id, call),
        `${queue} has no such dead job, or a newer job has its id`,
      )
    const progress = workProgress('jobs', countIn(session, queue, ['dead']))
    const count = await tables
      .retryAll(queue, { ...call, onProgress: progress.update })
      .finally(progress.stop)
    report(flags, 'Retried', count)
    const left = countIn({ ...session, overview: await tables.overview(call) }, queue, ['dead'])
    if (left > 0)
      note(
        `${counted(left, 'job')} still dead: a newer job has the same id, or it has failed again`,
      )
  })
}

export function cancel(flags: JobFlags, queue: string, ids: readonly string[]): Promise<void> {
  requireChoice(flags, ids)
  const states = statesIn(flags)
  if (flags.all === true && states.length === 0)
    throw usageError('--all needs the states to cancel: --waiting, --delayed, --running or --dead')
  if (flags.all !== true && states.some((state) => state !== 'dead'))
    throw usageError('--waiting, --delayed and --running need --all')
  return withTables(flags, async (session) => {
    const { tables, call } = session
    requireKnown(session, queue, 'queue')
    const cancelOne = async (id: string) => {
      const { existed, wasRunning } = await tables.cancel(queue, id, { ...call, state: states[0] })
      if (wasRunning) note(`${shownId(id)} had started: ${STILL_RUNNING}`)
      return existed
    }
    if (flags.all !== true)
      return forEach(flags, 'Cancelled', ids, cancelOne, `${queue} has no such job`)
    const progress = workProgress('jobs', countIn(session, queue, states))
    let [count, hadRunning] = [0, false]
    try {
      for (const state of states) {
        const before = count
        count += await tables.cancelAll(queue, state, {
          ...call,
          onProgress: (done) => progress.update(before + done),
        })
        hadRunning ||= state === 'running' && count > before
      }
    } finally {
      progress.stop()
    }
    report(flags, 'Cancelled', count)
    if (hadRunning) note(STILL_RUNNING)
  })
}

function requireChoice({ all = false }: JobFlags, ids: readonly string[]): void {
  if (all === ids.length > 0) throw usageError('expected either job ids or --all')
}

async function forEach(
  flags: JobFlags,
  verb: string,
  ids: readonly string[],
  change: (id: string) => Promise<boolean>,
  otherwise: string,
): Promise<void> {
  const missed: string[] = []
  for (const id of ids.map(idOf)) if (!(await change(id))) missed.push(shownId(id))
  report(flags, verb, ids.length - missed.length)
  if (missed.length > 0) throw new CliError(EXIT.generic, `${otherwise}: ${missed.join(', ')}`)
}

function report(flags: JobFlags, verb: string, count: number): void {
  print(
    flags.json === true
      ? json({ [verb.toLowerCase()]: count })
      : `${verb} ${counted(count, 'job')}`,
  )
}
