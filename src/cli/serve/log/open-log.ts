/** Opens the log of a process that runs until it is stopped. */
import { openSync } from 'node:fs'
import { pino } from 'pino'
import { messageOf } from '../../../base/error-code.js'
import type { Log } from '../../../base/log.js'
import { usageError } from '../../errors.js'
import { escapeJsonControls } from '../../format/visible.js'
import { formatLine } from './etcd-line.js'
import { toEtcdWording } from './etcd-words.js'
import { RotatingFile } from './rotating-file.js'
import { JOURNAL, LEVELS, type Level, type LogSettings } from './settings.js'

export interface ProcessLog extends Log {
  /** Logs an error after which the caller exits the process. */
  fatal(fields: object, message: string): void
}

type Output = (line: string, level: Level) => void
type Write = (level: keyof ProcessLog) => (fields: object, message: string) => void

const DEFAULTS: LogSettings = {
  format: 'quorate',
  level: 'info',
  outputs: ['stderr'],
  rotation: null,
}

/** The maximum size of buffered log lines that could not be written. Further lines are dropped. */
const UNWRITTEN_BYTES_MAX = 1024 * 1024

/** Priorities of syslog, which the journal takes from the start of a line: sd-daemon(3). */
const PRIORITIES: Readonly<Record<Level, number>> = {
  ...{ debug: 7, info: 6, warn: 4, error: 3 },
  ...{ dpanic: 2, panic: 2, fatal: 2 },
}

/** Opens the log. In Quorate's format every line contains the `base` fields. Throws CliError. */
export function openLog(
  base: Readonly<Record<string, string>>,
  settings: LogSettings = DEFAULTS,
): ProcessLog {
  const outputs = settings.outputs.map((name) => outputOf(name, settings))
  const output: Output = (line, level) => {
    if (LEVELS.indexOf(level) >= LEVELS.indexOf(settings.level))
      // Escape control characters in files too, since they are read in a terminal later.
      for (const one of outputs) one(escapeJsonControls(line), level)
  }
  const { format } = settings
  const write = format === 'quorate' ? ownLines(base, output) : etcdLines(format, output)
  return { info: write('info'), warn: write('warn'), error: write('error'), fatal: write('fatal') }
}

function ownLines(base: Readonly<Record<string, string>>, output: Output): Write {
  return (level) => {
    const options = { base, timestamp: pino.stdTimeFunctions.isoTime }
    const log = pino(options, { write: (line) => output(line, level) })
    return (fields, message) => log[level](fields, message)
  }
}

function etcdLines(format: 'json' | 'console', output: Output): Write {
  return (level) =>
    function write(fields, message) {
      const line = toEtcdWording({ level, fields, message })
      output(formatLine(format, line, { at: Date.now(), caller: callerOf(write) }), line.level)
    }
}

/** Returns `folder/file:line` of the code that called the log function `called`. */
function callerOf(called: (fields: object, message: string) => void): string {
  const trace = { stack: '' }
  Error.captureStackTrace(trace, called)
  const [, place = 'unknown:0'] = /([^/\\\s(]+[/\\][^/\\\s]+:\d+):\d+\)?$/m.exec(trace.stack) ?? []
  return place.replace('\\', '/')
}

function outputOf(name: string, { rotation }: LogSettings): Output {
  if (name === 'stdout') return writerTo(1)
  if (name === 'stderr') return writerTo(2)
  if (name === JOURNAL) {
    const write = writerTo(2)
    // Add priorities only if stderr goes to the journal, in which case systemd sets JOURNAL_STREAM.
    if (process.env.JOURNAL_STREAM === undefined) return write
    return (line, level) => write(`<${PRIORITIES[level]}>${line}`)
  }
  try {
    if (rotation === null) return writerTo(openSync(name, 'a'))
    const file = new RotatingFile(name, rotation)
    return (line) => file.write(line)
  } catch (error) {
    throw usageError(`--log-outputs: ${messageOf(error)}`)
  }
}

function writerTo(fd: number): (line: string) => void {
  const destination = pino.destination({ fd, sync: true, maxLength: UNWRITTEN_BYTES_MAX })
  // Ignore write errors; the lines stay buffered until there is space. Otherwise:
  // 1. A node's log is on a disk that fills up.
  // 2. The node can continue on its reserved space, and logs that it accepts no more writes.
  // 3. The failed log write would crash the process, and with it every node whose disk is full.
  destination.on('error', () => {})
  return (line) => void destination.write(line)
}
