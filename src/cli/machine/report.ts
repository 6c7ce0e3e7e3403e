/** The output of `machine state` and `machine replay`: text or JSON lines, and their progress. */
import { once } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { toHex } from '../../base/bytes.js'
import type { Index } from '../../consensus/ids.js'
import { decodeCall, decodeValue, textOf } from '../../define/encoding.js'
import { note, print, printJson } from '../output.js'
import { workProgress } from '../progress.js'
import type { EntryPair, MapEntry } from './entries.js'
import type { Step } from './replay.js'

/** How long work may block the event loop, which shows the progress and handles Ctrl-C. */
const SLICE_MS = 50

export class Report {
  readonly #isJson: boolean

  constructor(isJson = false) {
    this.#isJson = isJson
  }

  /** Prints one result, as text or as a line of JSON. */
  print(text: () => string, json: () => object): void {
    // Erase the progress, which shares the terminal's line.
    if (process.stdout.isTTY && process.stderr.isTTY) process.stderr.write('\x1b[K')
    if (this.#isJson) printJson(json())
    else for (const line of text().split('\n')) print(line)
  }

  entry([map, key, text]: MapEntry): void {
    this.print(
      () => `${map} ${JSON.stringify(key)} ${jsonOf(text)}`,
      () => ({ type: 'entry', map, key, value: decodeValue(text) }),
    )
  }

  difference({ map, key, first, second }: EntryPair): void {
    // Show the paths of the dates if nothing else differs.
    const shown = first && second && jsonOf(first) === jsonOf(second) ? String : jsonOf
    const side = (sign: string, text: string | undefined): string[] =>
      text === undefined ? [] : [`${sign} ${map} ${JSON.stringify(key)} ${shown(text)}`]
    const value = (text: string | undefined): unknown => text && decodeValue(text)
    this.print(
      () => [...side('-', first), ...side('+', second)].join('\n'),
      () => ({ type: 'difference', map, key, first: value(first), second: value(second) }),
    )
  }

  /** Ends the output. As text the summary goes to stderr, so that a pipe gets only the results. */
  summary(lines: readonly string[], json: object): void {
    if (this.#isJson) printJson({ type: 'summary', ...json })
    else for (const line of lines) note(line)
  }
}

/** Visits items until `visit` returns false. Shows the progress, and waits for a slow reader. */
export async function visitAll<T>(
  what: string,
  items: Iterable<T>,
  visit: (item: T) => unknown,
): Promise<void> {
  const progress = workProgress(what, Array.isArray(items) ? items.length : undefined)
  let [count, pauseAt] = [0, performance.now() + SLICE_MS]
  try {
    for (const item of items) {
      if (visit(item) === false) return
      progress.update(++count)
      if (process.stdout.writableNeedDrain) await once(process.stdout, 'drain')
      if (performance.now() < pauseAt) continue
      await setImmediate()
      pauseAt = performance.now() + SLICE_MS
    }
  } finally {
    progress.stop()
  }
}

export function whileReading<T>(path: string, reading: Promise<T>): Promise<T> {
  return reading.finally(workProgress(`reading ${path}`).stop)
}

export function verdictOf(path: string, verifiedAt: Index | null): string {
  return verifiedAt === null
    ? `unverified: ${path} has recorded no hash for the replayed entries`
    : `verified: ${path} had the same state at index ${verifiedAt}`
}

/** Returns the name of the step's function. Raw bytes from `submit` may have none. */
export function nameOf({ command }: Step): string {
  return command === null ? '(advance)' : (decodeCall(command)?.name ?? '(malformed)')
}

export function stepLine(step: Step): string {
  const { index, version, name, args = [], status, result, error } = stepJson(step)
  const words = args.map((arg) => JSON.stringify(arg) ?? 'undefined')
  const outcome = status === undefined ? [] : ['->', status, JSON.stringify(result) ?? []]
  const cause = error === undefined ? [] : `(${error.split('\n')[0]})`
  return [index, `v${version}`, name, words, outcome, cause].flat(2).join(' ')
}

export function stepJson(step: Step) {
  const { context, command, error } = step
  const { index, version, time, principal } = context
  const [, status, text] = /^(\w+)(?: (.+))?$/s.exec(textOf(step.result)) ?? []
  const args = command === null ? undefined : decodeCall(command)?.args
  const result: unknown = text && decodeValue(text)
  const where = { index, version, time, principal: principal && toHex(principal) }
  return { ...where, name: nameOf(step), args, status, result, error }
}

/** Returns an encoded value without the paths of its dates. */
const jsonOf = (text: string): string => text.split('\t', 1)[0] ?? ''
