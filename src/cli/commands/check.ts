/**
 * `check`: checks whether a history is linearizable. The time limit is measured here, as the
 * checker has no clock.
 */
import { readFile, writeFile } from 'node:fs/promises'
import { buffer } from 'node:stream/consumers'
import { gunzipSync } from 'node:zlib'
import { messageOf } from '../../base/error-code.js'
import { type AnyModelName, detectAnyModel, MODEL_OPERATIONS } from '../../check/detect.js'
import { FORMATS } from '../../check/formats/history-text.js'
import {
  type CheckResult,
  casRegister,
  checkLinearizable,
  checkWatches,
  fifoQueue,
  formatOf,
  growingSet,
  HistoryError,
  type HistoryEvent,
  keyValue,
  listAppend,
  lock,
  type Model,
  multiRegister,
  multiVersion,
  pictureOf,
  queue,
  readHistory,
  readWatchHistory,
  register,
  type Value,
} from '../../check/index.js'
import { counterexampleRows, counterexampleWords } from '../../check/report.js'
import { decodeText } from '../../os/text-file.js'
import { EXIT, usageError } from '../errors.js'
import { printTable } from '../format/table.js'
import { note, print, printJson } from '../output.js'

const MODELS = Object.keys(MODEL_OPERATIONS) as AnyModelName[]

/** The maximum number of violations that `check --watch` prints. */
const BROKEN_SHOWN_MAX = 20
/** The limit for gzip files. The checker could not decide longer histories anyway. */
const UNPACKED_BYTES_MAX = 1 << 30

export interface CheckFlags {
  readonly model?: string
  readonly format?: string
  readonly keyed?: boolean
  readonly failedCas?: string
  readonly initial?: string
  readonly revision?: number
  readonly timeout: number
  readonly html?: string
  readonly json?: boolean
  readonly watch?: boolean
}

export async function check(file: string, flags: CheckFlags): Promise<number> {
  const source = await readSource(file)
  try {
    if (flags.watch === true) return checkWatch(source, file, flags)
    return await checkHistory(source, file, flags)
  } catch (error) {
    if (error instanceof HistoryError) throw usageError(`${nameOf(file)}: ${error.message}`)
    throw error
  }
}

async function checkHistory(source: string, file: string, flags: CheckFlags): Promise<number> {
  const format = oneOf('--format', flags.format, FORMATS)
  const events = readHistory(source, {
    ...(format === undefined ? {} : { format }),
    ...(flags.keyed === undefined ? {} : { keyed: flags.keyed }),
  })
  if (events.length === 0) throw usageError(`${nameOf(file)}: it contains no operations`)
  const plain = (format ?? formatOf(source)) === 'jepsen'
  const model = modelOf(events, plain, flags)
  const started = performance.now()
  const elapsed = () => performance.now() - started
  const result = checkLinearizable(events, model, {
    stepsMax: Number.MAX_SAFE_INTEGER,
    shouldStop: () => elapsed() >= flags.timeout,
    shouldStopShrinking: () => elapsed() >= 2 * flags.timeout,
  })
  report(result, elapsed(), flags)
  if (plain && flags.failedCas === undefined && hasFailedCas(result))
    note('each failed cas counts as a read of another value; --failed-cas ignored counts none')
  if (flags.html !== undefined) await draw(result, file, flags.html)
  return { ok: EXIT.ok, violation: EXIT.generic, unknown: EXIT.unknown }[result.verdict]
}

function checkWatch(source: string, file: string, flags: CheckFlags): number {
  const result = checkWatches(readWatchHistory(source))
  if (result.watches === 0) throw usageError(`${nameOf(file)}: it contains no watch`)
  const { watches, events, violations, verdict } = result
  if (flags.json === true) printJson(result)
  else {
    print(
      verdict === 'ok'
        ? `ok: ordered, unique, atomic, reliable, resumable (${watches} watches, ${events} events)`
        : `violation: ${violations.length} violations (${watches} watches, ${events} events)`,
    )
    for (const { rule, watch, line, message } of violations.slice(0, BROKEN_SHOWN_MAX))
      print(`${rule}: ${watch}${line === null ? '' : `, line ${line}`}: ${message}`)
    if (violations.length > BROKEN_SHOWN_MAX)
      print(`and ${violations.length - BROKEN_SHOWN_MAX} more`)
  }
  return verdict === 'ok' ? EXIT.ok : EXIT.generic
}

function report(result: CheckResult, ms: number, flags: CheckFlags): void {
  if (flags.json === true) {
    const { counterexample, ...rest } = result
    // Omit the key's other operations, which only the HTML diagram needs.
    const small = counterexample === null ? null : { ...counterexample, surroundings: undefined }
    printJson({ ...rest, counterexample: small, ms: Math.round(ms) })
    return
  }
  const { operations, partitions, model, counterexample } = result
  const parts = partitions === 1 ? '' : ` in ${partitions} partitions`
  const what = `${operations} operations${parts}, model ${model}, ${(ms / 1000).toFixed(2)} s`
  switch (result.verdict) {
    case 'ok':
      print(`ok: linearizable (${what})`)
      return
    case 'unknown':
      print(`unknown: not decided within ${flags.timeout / 1000} s; this is not a pass (${what})`)
      print(`undecided: ${result.undecided.slice(0, 10).join(', ')}; try a longer --timeout`)
      return
    case 'violation':
      print(`violation: not linearizable (${what})`)
  }
  if (counterexample === null) return
  print('')
  for (const line of counterexampleWords(counterexample)) print(line)
  print('')
  const [head = [], ...rows] = counterexampleRows(counterexample)
  printTable(head, rows)
}

async function draw(result: CheckResult, file: string, to: string): Promise<void> {
  const { counterexample, operations, model } = result
  if (counterexample === null) {
    note(`nothing to draw: ${to} is not written`)
    return
  }
  const html = pictureOf(counterexample, {
    title: `${nameOf(file)} is not linearizable`,
    subtitle: `${operations} operations, model ${model}`,
  })
  try {
    await writeFile(to, html)
  } catch (error) {
    throw usageError(`cannot write ${to}: ${messageOf(error)}`)
  }
  note(`drawn in ${to}`)
}

function modelOf(events: readonly HistoryEvent[], plain: boolean, flags: CheckFlags): Model {
  const name = oneOf('--model', flags.model, MODELS) ?? detectAnyModel(events)
  if (name === null)
    throw usageError(
      `no model supports all of ${[...new Set(events.map((event) => event.f))].join(', ')}. The models and their operations: ${MODELS.map((one) => `${one} (${MODEL_OPERATIONS[one]})`).join('; ')}`,
    )
  const failedCas =
    oneOf('--failed-cas', flags.failedCas, ['ignored', 'observed'] as const) ??
    (plain ? 'observed' : 'ignored')
  const initial = flags.initial === undefined ? null : jsonOf('--initial', flags.initial)
  const models: { readonly [N in AnyModelName]: () => Model } = {
    register: () => register({ initial }),
    'cas-register': () => casRegister({ failedCas, initial }),
    'multi-register': () => multiRegister({ initial }),
    kv: () => keyValue({ failedCas }),
    mvcc: () => multiVersion(flags.revision === undefined ? {} : { revision: flags.revision }),
    'list-append': listAppend,
    set: growingSet,
    queue,
    'fifo-queue': fifoQueue,
    lock,
  }
  return models[name]()
}

function hasFailedCas({ counterexample }: CheckResult): boolean {
  const operations = counterexample?.operations ?? []
  return operations.some(({ f, outcome }) => f === 'cas' && outcome === 'fail')
}

async function readSource(file: string): Promise<string> {
  try {
    const bytes = file === '-' ? await buffer(process.stdin) : await readFile(file)
    const isGzip = bytes[0] === 0x1f && bytes[1] === 0x8b
    return decodeText(isGzip ? gunzipSync(bytes, { maxOutputLength: UNPACKED_BYTES_MAX }) : bytes)
  } catch (error) {
    throw usageError(`cannot read ${nameOf(file)}: ${messageOf(error)}`)
  }
}

function nameOf(file: string): string {
  return file === '-' ? 'stdin' : file
}

function jsonOf(flag: string, given: string): Value {
  try {
    return JSON.parse(given)
  } catch {
    throw usageError(`${flag}: expected JSON, such as 0 or '"a"', got ${JSON.stringify(given)}`)
  }
}

function oneOf<T extends string>(
  flag: string,
  given: string | undefined,
  known: readonly T[],
): T | undefined {
  if (given === undefined) return undefined
  const found = known.find((name) => name === given)
  if (found === undefined)
    throw usageError(`${flag}: expected ${known.join(', ')}, got ${JSON.stringify(given)}`)
  return found
}
