/**
 * Reads Jepsen's log, which has a line such as `3 :invoke :cas [1 2]`, separated by tabs, for each
 * event, among other output of the test.
 */
import { HistoryError, type HistoryEvent } from '../history.js'
import { HistorySyntaxError, readAllEdn } from './edn.js'
import { eventOf, isNemesis, moveErrorOutOfValue } from './event.js'

const EVENT = /(?:^|\s)(\S+)\s+:(invoke|ok|fail|info)\s+:(\S+)\s*(.*)$/
/** A log message starts with its level, possibly after a date. */
const MESSAGE = /^(\S*\d\S*\s+)*(TRACE|DEBUG|INFO|WARN|ERROR|FATAL)\b/
const TYPE = /\s:(invoke|ok|fail|info)(\s|$)/

export function isJepsenLog(text: string): boolean {
  const first = text.split('\n').find((line) => line.trim() !== '')
  return first === undefined || EVENT.test(first.trim()) || MESSAGE.test(first.trim())
}

export function readJepsenLog(text: string): HistoryEvent[] {
  const events: HistoryEvent[] = []
  let index = 0
  // A message can extend over several lines, such as a stack trace or the results. An event cannot.
  let inMessage = false
  for (const [i, raw] of text.split('\n').entries()) {
    const line = raw.trim()
    const startsMessage = MESSAGE.test(line)
    if (line === '' || (inMessage && !startsMessage)) continue
    const match = EVENT.exec(line)
    inMessage = startsMessage && match === null
    if (match !== null) {
      const event = readEvent(match, i + 1, index++)
      if (event !== null) events.push(event)
    } else if (!startsMessage || TYPE.test(line))
      throw new HistoryError(
        'expected a process, :invoke, :ok, :fail or :info, an operation, and a value',
        i + 1,
      )
  }
  return events
}

function readEvent(match: RegExpExecArray, line: number, index: number): HistoryEvent | null {
  const [, name = '', type = '', f = '', rest = ''] = match
  if (isNemesis(name)) return null
  const process = /^\d+$/.test(name) ? Number(name) : name
  try {
    const [value = null, error = null] = readAllEdn(rest)
    return eventOf(moveErrorOutOfValue({ process, f, type, value, error }), line, index)
  } catch (error) {
    if (error instanceof HistorySyntaxError) throw new HistoryError(error.message, line)
    throw error
  }
}
