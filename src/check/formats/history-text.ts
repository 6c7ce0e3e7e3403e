/**
 * Reads histories from text: JSON objects or EDN maps, in sequence or in a list, or Jepsen's log.
 */
import { HistoryError, type HistoryEvent } from '../history.js'
import { isList } from '../value.js'
import { skipEdn } from './edn.js'
import { eventOf, type Fields, moveErrorOutOfValue } from './event.js'
import { isJepsenLog, readJepsenLog } from './jepsen-log.js'
import { lineAt, recordsOf } from './records.js'

/** How a history is written: as JSON objects, as Jepsen's log, or as EDN maps. */
export type Format = 'json' | 'jepsen' | 'edn'

export const FORMATS: readonly Format[] = ['json', 'jepsen', 'edn']

/** The options of `readHistory`. */
export interface ReadOptions {
  /** By default detected from the start of the text. */
  readonly format?: Format
  /** Whether values are `[key value]`. By default detected from the invocations of the reads. */
  readonly keyed?: boolean
}

/**
 * Reads a history. Nemesis events are skipped, and any other non-event is an error.
 * Throws a HistoryError that names the line.
 *
 * @example
 * readHistory('{:process 0, :type :invoke, :f :read} {:process 0, :type :ok, :f :read, :value 1}')
 */
export function readHistory(text: string, options: ReadOptions = {}): HistoryEvent[] {
  const source = text.replace(/^\uFEFF/gm, '').replace(/\r\n?/g, '\n')
  const format = options.format ?? formatOf(source)
  const events = format === 'jepsen' ? readJepsenLog(source) : readRecords(source, format)
  checkTimes(events)
  return (options.keyed ?? looksKeyed(events)) ? events.map(splitKey) : events
}

/** Detects the format of a history. Throws HistoryError if it has none of them. */
export function formatOf(text: string): Format {
  const start = text.slice(skipEdn(text.slice(0, 1 << 16), 0)).replace(/^[[(\s,]+/, '')
  if (/^\{\s*"/.test(start)) return 'json'
  if (/^(#[^\s{"]+\s*)?\{/.test(start) || /^[\])]/.test(start)) return 'edn'
  if (isJepsenLog(text)) return 'jepsen'
  throw new HistoryError(
    'expected JSON objects, EDN maps, or a Jepsen log with lines such as ' +
      '"INFO  jepsen.util - 3 :invoke :read nil"; name the format if it is one of these',
    lineAt(text, text.search(/\S/)),
  )
}

function readRecords(text: string, format: 'json' | 'edn'): HistoryEvent[] {
  const fieldsOf = format === 'json' ? (fields: Fields) => fields : moveErrorOutOfValue
  return recordsOf(text, format)
    .map(({ fields, line }, index) => eventOf(fieldsOf(fields), line, index))
    .filter((event) => event !== null)
}

/**
 * Checks that each process's times do not decrease. Between processes they may, because a process
 * takes the time before its event is written; the order of the events is what counts.
 */
function checkTimes(events: readonly HistoryEvent[]): void {
  const latest = new Map<HistoryEvent['process'], number>()
  for (const { process, time, line } of events) {
    if (time === undefined) continue
    const before = latest.get(process) ?? time
    if (time < before)
      throw new HistoryError(
        `time of process ${process} goes back from ${before} to ${time}: events have to be in the order in which they happened`,
        line ?? null,
      )
    latest.set(process, time)
  }
}

/** Detects Jepsen's `[key value]` pairs, with which reads are invoked as `[key nil]`. */
function looksKeyed(events: readonly HistoryEvent[]): boolean {
  const reads = events.filter(({ type, f }) => type === 'invoke' && (f === 'read' || f === 'get'))
  return (
    reads.length > 0 &&
    reads.every(
      ({ key, value }) =>
        key === undefined && isList(value) && value.length === 2 && value[1] === null,
    )
  )
}

function splitKey(event: HistoryEvent): HistoryEvent {
  const { value, line } = event
  if (event.type !== 'invoke' && !isList(value)) return event
  if (!isList(value) || value.length !== 2)
    throw new HistoryError('expected a value of the form [key value]', line ?? null)
  return { ...event, key: value[0] ?? null, value: value[1] ?? null }
}
