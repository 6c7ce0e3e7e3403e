/** Serves the requests of the "Tables" tab with an Inspector. Throws RpcError. */
import type {
  CountedJobs,
  JobState,
  JobsAnswer,
  JobsChangedAnswer,
  NamedJob,
  RowAnswer,
  RowsAnswer,
  SavedAnswer,
} from '../../diagnostics/dashboard-tables.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { ReadOptions } from '../../tables/api/api.js'
import { TablesError, type TablesErrorKind } from '../../tables/api/errors.js'
import { JOB_STATES } from '../../tables/format/job-states.js'
import { type Inspector, RowChanged } from '../../tables/tools/inspector.js'
import type { DatePaths } from '../../tables/tools/inspector-api.js'
import { keyOfText } from '../../tables/tools/typed-key.js'
import { changeCountedJobs, changeNamedJobs, type JobAction } from './job-changes.js'
import { jobEntry, rowsAnswer, tablesAnswer } from './table-lists.js'
import type { TablePath } from './table-requests.js'

const ROWS_PER_PAGE = 50
const JOBS_PER_PAGE = 25
const TIMEOUT_MS = 5_000
/** gRPC codes by error kind. The default is FAILED_PRECONDITION. */
const CODES: Partial<Record<TablesErrorKind, Code>> = {
  Invalid: Code.INVALID_ARGUMENT,
  Unavailable: Code.UNAVAILABLE,
  Closed: Code.UNAVAILABLE,
  Indeterminate: Code.DEADLINE_EXCEEDED,
}

/** The fields of a dashboard request's JSON body, not validated yet. */
type Fields = Readonly<Record<string, unknown>>

interface Call {
  readonly tables: Inspector
  readonly fields: Fields
  readonly options: ReadOptions
}

const ANSWERS: Readonly<Record<TablePath, (call: Call) => Promise<unknown>>> = {
  '/dashboard/tables': async ({ tables, options }) =>
    tablesAnswer(await tables.overview(options), Date.now()),
  '/dashboard/rows': rows,
  '/dashboard/row': row,
  '/dashboard/jobs': jobs,
  '/dashboard/save-row': saveRow,
  '/dashboard/retry-jobs': (call) => changeJobs(call, 'retry', 'dead'),
  '/dashboard/cancel-jobs': (call) => changeJobs(call, 'cancel', stateOf(call.fields)),
}

export async function answerTables(
  path: TablePath,
  call: Omit<Call, 'options'>,
  reading: Pick<ReadOptions, 'consistency'> = {},
): Promise<unknown> {
  try {
    return await ANSWERS[path]({ ...call, options: { ...reading, timeoutMs: TIMEOUT_MS } })
  } catch (error) {
    throw asRpcError(error)
  }
}

export function asRpcError(error: unknown): unknown {
  if (!(error instanceof TablesError)) return error
  return new RpcError(CODES[error.kind] ?? Code.FAILED_PRECONDITION, error.message)
}

async function rows({ tables, fields, options }: Call): Promise<RowsAnswer> {
  const [search, index] = [textOf(fields, 'search', ''), textOf(fields, 'index', '')]
  const page = (prefix: unknown) =>
    tables.rows(textOf(fields, 'table'), {
      ...{ ...options, prefix, limit: ROWS_PER_PAGE, reverse: fields.isReversed === true },
      ...{ index: index || undefined, after: textOf(fields, 'after', '') || undefined },
    })
  if (search === '') return rowsAnswer(await page(undefined))
  const typed = index === '' ? keyOfText(search) : valueOfText(search)
  const found = await page(typed)
  // If the search parsed as a number or JSON and found nothing, retry it as a string.
  return rowsAnswer(found.count === 0 && typed !== search ? await page(search) : found)
}

function valueOfText(text: string): unknown {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value !== 'object' || Array.isArray(value) ? value : text
  } catch {
    return text
  }
}

async function row({ tables, fields, options }: Call): Promise<RowAnswer> {
  const found = await tables.get(textOf(fields, 'table'), keyOfText(textOf(fields, 'key')), options)
  const { revision = 0, row, text, dates = [], expires = '' } = found ?? {}
  return { revision, text: text ?? JSON.stringify(row) ?? '', dates, expires }
}

/** Saves a row if its revision is unchanged, or deletes it if `text` is null. */
async function saveRow({ tables, fields, options }: Call): Promise<SavedAnswer> {
  const [table, key] = [textOf(fields, 'table'), keyOfText(textOf(fields, 'key'))]
  const { revision: ifRevision } = fields
  if (typeof ifRevision !== 'number') throw invalid('revision: expected a number')
  try {
    if (fields.text === null) await tables.delete(table, key, { ...options, ifRevision })
    else {
      const row = parseRow(textOf(fields, 'text'))
      const expires = textOf(fields, 'expires', '') || null
      // The cast is safe because the inspector validates the dates.
      const dates = fields.dates as DatePaths | undefined
      await tables.set(table, key, { row, dates, expires }, { ...options, ifRevision })
    }
    return { isSaved: true }
  } catch (error) {
    if (error instanceof RowChanged) return { isSaved: false }
    throw error
  }
}

function parseRow(text: string): unknown {
  let row: unknown
  try {
    row = JSON.parse(text)
  } catch (error) {
    throw invalid(`the row is not valid JSON: ${Object(error).message}`)
  }
  const unquoted = text.replace(/\\./g, '').replace(/"[^"]*"/g, '')
  for (const [digits] of unquoted.matchAll(/(?<![\d.])\d{16,}(?![\d.eE])/g))
    if (String(Number(digits)) !== digits)
      throw invalid(`the number ${digits} would be rounded: put it in quotation marks`)
  return row
}

async function jobs({ tables, fields, options }: Call): Promise<JobsAnswer> {
  const { id, at } = Object(fields.after)
  const after = fields.after ? { id, dueAt: new Date(Number(at)) } : undefined
  const page = { ...options, state: stateOf(fields), after, limit: JOBS_PER_PAGE + 1 }
  const found = await tables.jobs(textOf(fields, 'queue'), page)
  return {
    jobs: found.slice(0, JOBS_PER_PAGE).map(jobEntry),
    hasMore: found.length > JOBS_PER_PAGE,
  }
}

function changeJobs(
  { tables, fields, options }: Call,
  verb: JobAction['verb'],
  state: JobState,
): Promise<JobsChangedAnswer> {
  const action = { tables, verb, state, options, queue: textOf(fields, 'queue') }
  return fields.counted === undefined
    ? changeNamedJobs(action, namedJobsOf(fields))
    : changeCountedJobs(action, countedJobsOf(fields))
}

function namedJobsOf({ jobs }: Fields): NamedJob[] {
  if (!Array.isArray(jobs) || jobs.length > JOBS_PER_PAGE)
    throw invalid(`jobs: expected a list of at most ${JOBS_PER_PAGE}`)
  return jobs.map((job) => ({
    id: textOf(Object(job), 'id'),
    fingerprint: textOf(Object(job), 'fingerprint'),
  }))
}

function countedJobsOf({ counted }: Fields): CountedJobs {
  const { now, revision, count, after = null } = Object(counted)
  if (![now, revision, count].every((one) => Number.isSafeInteger(one) && one > 0))
    throw invalid('counted: expected now, revision and count as positive integers')
  return { now, revision, count, after: after === null ? null : textOf({ after }, 'after') }
}

function stateOf(fields: Fields): JobState {
  const state = JOB_STATES.find((one) => one === fields.state)
  if (state === undefined) throw invalid(`state: expected one of ${JOB_STATES.join(', ')}`)
  return state
}

export function textOf(fields: Fields, name: string, byDefault?: string): string {
  const value = fields[name] ?? byDefault
  if (typeof value === 'string') return value
  throw invalid(`${name}: expected a string`)
}

const invalid = (message: string) => new RpcError(Code.INVALID_ARGUMENT, message)
