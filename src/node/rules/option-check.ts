/** Validates `createNode` options against the table of flags, and names options in errors. */
import type { Log } from '../../base/log.js'
import { DATA_REFUSED, NodeError, USAGE } from '../../replica/errors.js'
import { DEFAULT_LIMITS, DEFAULT_TIMING } from '../config.js'
import { SERVE_OPTIONS } from './serve-options.js'

interface Range {
  readonly min: number
  readonly max: number
}

/**
 * An option's valid values: an integer range, a set of strings, or a type. `ofFlag` is the narrower
 * range of the corresponding flag. A nonzero value outside `ofFlag` only causes a warning.
 */
export type AcceptedValues =
  | (Range & { readonly ofFlag?: Range })
  | { readonly oneOf: readonly string[] }
  | { readonly type: 'boolean' | 'list' }

export interface ServeOption {
  readonly flag: string
  /** The option's name, with a dot for a nested field. */
  readonly option: string
  readonly accepts?: AcceptedValues
}

/** The options whose values are checked. Those of custom state machines have no flag. */
const CHECKED: readonly Omit<ServeOption, 'flag'>[] = [
  ...SERVE_OPTIONS,
  { option: 'holdMachineVersion', accepts: { type: 'boolean' } },
  { option: 'acceptReplayedState', accepts: { type: 'boolean' } },
  { option: 'pbft.signRawCommands', accepts: { type: 'boolean' } },
]

const KNOWN: readonly string[] = [
  ...CHECKED.map(({ option }) => option),
  // The options that have no corresponding flag.
  ...['machine', 'log', 'forward', 'signal', 'tls.plaintext', 'archive.credentials'],
  ...Object.keys(DEFAULT_TIMING).map((field) => `timing.${field}`),
  ...Object.keys(DEFAULT_LIMITS).map((field) => `limits.${field}`),
]

export function isNodeOption(name: string): boolean {
  return KNOWN.some((known) => known.split('.')[0] === name)
}

/** These options may be numbers outside the range of their flag, which only causes a warning. */
const LENIENT = /^(timing|limits)\./

/** Logs a warning, or emits a process warning if the application has no logger. */
export function warnApplication(log: Log | undefined, text: string): void {
  if (log === undefined) process.emitWarning(`createNode: ${text}`, 'QuorateWarning')
  else log.warn({}, text)
}

/** Throws NodeError if `createNode` lacks one of these options. */
export function rejectUnknownOptions(options: object): void {
  for (const [option, value] of flattened(options)) {
    if (value === undefined) continue
    if (option === 'pbft.frontDoorKeyFile')
      throw new NodeError(USAGE, `${option}: renamed to pbft.clientKeyFile`)
    if (!KNOWN.includes(option)) throw new NodeError(USAGE, unknown(option))
  }
}

/** Checks the options of `createNode`. Returns warnings, or throws NodeError for a bad option. */
export function checkOptions(options: object): string[] {
  rejectUnknownOptions(options)
  const warnings: string[] = []
  for (const [option, value] of flattened(options)) {
    if (value === undefined) continue
    const accepts = CHECKED.find((row) => row.option === option)?.accepts
    if (accepts === undefined || value === null) continue
    const invalid = unmet(accepts, value)
    const ofFlag = 'min' in accepts && value !== 0 ? accepts.ofFlag : undefined
    const expected = invalid ?? (ofFlag === undefined ? null : unmet(ofFlag, value))
    if (expected === null) continue
    const got = typeof value === 'string' ? JSON.stringify(value) : String(value)
    const problem = `${option}: expected ${expected}, got ${got}`
    const isNumber = 'min' in accepts && typeof value === 'number' && !Number.isNaN(value)
    if (invalid !== null && !(isNumber && LENIENT.test(option))) throw new NodeError(USAGE, problem)
    warnings.push(problem)
  }
  return warnings
}

function flattened(options: object): [string, unknown][] {
  return Object.entries(options).flatMap(([name, value]): [string, unknown][] => {
    if (!KNOWN.some((known) => known.startsWith(`${name}.`))) return [[name, value]]
    if (name === 'archive' && typeof value === 'string') return []
    return Object.entries(value ?? {}).map(([field, one]) => [`${name}.${field}`, one])
  })
}

/**
 * Returns the message for an unknown option. It suggests an option of the same name in another
 * section, or the option that corresponds to a flag of that name.
 */
function unknown(option: string): string {
  const letters = (name: string) => name.replace(/^.*\.|[-_]|Ms$/g, '').toLowerCase()
  const meant =
    KNOWN.find((known) => letters(known) === letters(option)) ??
    SERVE_OPTIONS.find(({ flag }) => letters(flag) === letters(option))?.option
  const hint = meant === undefined ? '' : `; did you mean ${meant}?`
  return `the option ${option} is unknown${hint}`
}

/** Returns a description of the valid values, or null if the value is valid. */
function unmet(accepts: AcceptedValues, value: unknown): string | null {
  if ('oneOf' in accepts)
    return accepts.oneOf.some((one) => one === value) ? null : accepts.oneOf.join(' or ')
  if ('min' in accepts) {
    const { min, max } = accepts
    const fits = Number.isInteger(value) && Number(value) >= min && Number(value) <= max
    return fits ? null : `a whole number from ${min} to ${max}`
  }
  if (accepts.type === 'boolean') return typeof value === 'boolean' ? null : 'true or false'
  const isList = Array.isArray(value) && value.every((one) => typeof one === 'string')
  return isList ? null : 'a list of strings'
}

/** Replaces flag names in an error by option names, except inside quoted commands. */
export function replaceFlagNames(error: unknown): void {
  if (!(error instanceof NodeError) || ![USAGE, DATA_REFUSED].includes(error.exitCode)) return
  error.stack = withOptionNames(error.stack ?? '')
  error.message = withOptionNames(error.message)
}

export function withOptionNames(text: string): string {
  return text.replace(
    /`[^`]*`|(?<!\S)--([a-z-]+)/g,
    (found, name) => SERVE_OPTIONS.find(({ flag }) => flag === name)?.option ?? found,
  )
}
